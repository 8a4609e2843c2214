"""Compile a `Network` into a `Model`."""
