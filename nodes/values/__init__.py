"""Decide when two values are the same model state, and explore the iteration orders of sets.

`identity.py` compares values, and `set_slots.py` observes each read of a set's order.

A *view* is a subclass of set or frozenset whose order of iteration the checker controls.
"""
