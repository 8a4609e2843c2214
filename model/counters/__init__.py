"""Let a search end although a protocol's counters, such as sequence numbers, grow without bound.

`marking.py` makes the initial counters symbolic, and `renumbering.py` changes the counters in a
state. `growing_cycles.py` proves that a cycle of steps can repeat forever while its numbers grow.
"""
