"""Partial-order reduction with stubborn sets."""
