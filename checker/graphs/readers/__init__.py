"""Read a user's own graph from a file; begin with `reading.py`.

A reader never guesses. If a file can mean two graphs, the reader raises ValueError, and says how to
settle which one is meant.
"""
