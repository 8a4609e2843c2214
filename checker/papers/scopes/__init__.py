"""Scopes: check all networks of some small sizes, under any number of moves.

A scenario bounds the number of moves, but deep bugs need many, of which only a few overlap. So a
*scope* bounds the sizes of the network and the overlap of moves, and not their number. With the
normal form of `papers/normal/`, a scope has finitely many states. It is *closed* once a search has
found them all, and the premises of that form have passed their tests.

Read `scopes.py`, then `model.py` for the steps, and `search.py` for the search of one scope.
`check.py` closes the scopes that a user names, and `rungs.py` picks scopes for a hunt. A failure
becomes a run of a hunt (`replay.py`), and is shrunk and confirmed like one.
"""
