"""Replace a checked program's random numbers and UUIDs with values that the checker controls.

Read `draws.py` first, which decides what values are tried. `generators.py` and `identifiers.py`
build `random` and `uuid` on it. `serving.py` redirects a program's calls to them, however the
program imported the functions.

A *choice* makes the checker run the step once for each option. A *fresh* value is the next in the
node's own repeatable sequence.
"""
