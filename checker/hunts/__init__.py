"""Look for bugs in networks that are too large to search exhaustively, by making random runs.

This is called a *hunt*. Each seed gives one run, on a new network. `networks/` hunts a user's
`Network`, and `checker/papers/hunts/` the papers' protocols. Both implement `interface.py`, which
`search.py` drives.
"""
