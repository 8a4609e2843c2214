"""Give each checked program its own copy of the globals that it changes.

Really, each program would be a separate process. In a check, all programs share one interpreter.

A global is *owned* once any program has changed it. Each program then has its own *version* of the
global. States store that version under the global's *label*, a name that is the same in every
process.

Read `ownership.py` first, which finds those globals, and then `variables.py`, which swaps the
versions. `properties.py` decides whose version a property sees. `guards.py` connects all this to
the checker.

A global's initial value is the one that it has after the model is imported.
"""
