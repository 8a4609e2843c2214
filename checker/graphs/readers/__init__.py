"""Read a user's own graph from a file; begin with `reading.py`.

A reader never guesses in silence. It refuses an ambiguous file, or says what it has assumed.
"""
