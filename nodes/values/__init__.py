"""Decide when two values are the same model state, and explore the iteration orders of sets.

A *view* is a subclass of set or frozenset whose order of iteration the checker controls.
"""
