"""Gives each program its own copy of the globals that it changes, as a process has.

Read `ownership.py` first, which finds those globals, and then `variables.py`, which swaps them.
`properties.py` decides whose copy a property sees. `guards.py` connects all this to the checker.

A global is *owned* once a program has changed it. Each program then has its own *version*, which
states hold under the global's *label*: a name that every process gives alike.
"""
