"""Hunts: random runs on networks that are too large to search, with a new network for each seed.

`scenarios/` hunts the papers' protocols and their variants, and `networks/` a user's `Network`.
Neither imports the other. Both implement `interface.py`, which `search.py` drives.
"""
