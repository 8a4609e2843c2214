"""Helpers that know no node: records, caches, and access to objects without their hooks."""
