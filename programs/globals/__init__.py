"""Gives each program its own copy of the globals that it changes, as a process has.

Read `ownership.py` first, which finds those globals, and then `variables.py`, which swaps them.
`properties.py` decides whose copy a property sees. `guards.py` connects all this to the checker.
"""
