"""Scopes: check all networks of some small sizes, under any number of moves.

`networks/` has the scopes of a user's own protocol, and `papers/scopes/` those of the papers'.
Both kinds share `verdict.py` and `ladder.py`.
"""
