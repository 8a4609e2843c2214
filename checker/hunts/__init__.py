"""Look for bugs in networks that are too large to search exhaustively, by making random runs.

`networks/` hunts a user's `Network`, and `checker/papers/hunts/` the papers' protocols. Both
implement `interface.py`, which `search.py` drives.

A *finding* is a failing run that was shrunk to a small counterexample, and confirmed. A *burst*
repeats one kind of move, such as publishing, up to or past a *limit*: a constant in the user's
code, such as the size of a buffer. A *long burst* repeats a few moves about a thousand times. A
run's *mix* is a list of digits, each of which selects a setting, such as how often links fail.
"""
