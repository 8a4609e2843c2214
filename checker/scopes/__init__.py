"""Check a protocol exhaustively on all networks of one small size, which are called a *scope*.

Events such as link changes may happen any number of times, but only a few may overlap.

`networks/` checks a user's protocol, and `checker/papers/scopes/` checks the bundled protocols.
They share `verdict.py` and `ladder.py`.
"""
