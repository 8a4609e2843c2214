"""Check all networks of a small size exhaustively. The networks of one size are a *scope*.

The environment may make any number of moves, such as link changes, but only a few at a time.
`networks/` checks a user's protocol, and `checker/papers/scopes/` the bundled ones. Both use
`verdict.py` and `ladder.py`.
"""
