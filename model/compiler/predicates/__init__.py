"""Compile a network's properties into predicates that the search evaluates on states."""
