"""Decide when two values are the same model state, and explore the iteration orders of sets."""
