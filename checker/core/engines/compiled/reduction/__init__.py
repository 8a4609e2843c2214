"""Partial-order reduction for scenarios, with stubborn sets from static hints."""
