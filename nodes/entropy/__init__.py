"""Replace a checked node's random numbers and UUIDs with values that the checker controls.

Read `draws.py` first, which decides what values are tried. `generators.py` and `identifiers.py`
build `random` and `uuid` on it, and `serving.py` redirects a class node's calls to them.
`decisions.py` finds the values of a wide range at which the user's code decides differently.
`timer_lengths.py` finds the range of a timer whose length is drawn.

A *choice* makes the checker run the step once for each option. A *fresh* value is the next in the
node's own repeatable sequence.
"""
