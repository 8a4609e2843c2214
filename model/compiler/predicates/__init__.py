"""Compile the properties of a network into predicates over its slots."""
