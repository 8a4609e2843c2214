"""Algorithms 1–7 of the technical report TR19, transcribed line by line as pure functions.

`spec/README.md` says which file is which.

`clients.py` and `returns.py` add what the papers describe only in prose: the behaviour of clients,
and the handling of undelivered events.

Functions follow the paper's order and notation: broker `i` handles message `m` from interface `z`.
Each guard and effect ends in a tag with its line number in the paper (`# l.16`), and `NOT_MODELLED`
lists the remaining lines. Each ambiguous passage is a named reading (`spec/readings.py`).

`checker/papers/coverage/` parses the tags and the first paragraph of each module docstring, and its
mutants quote source text and function names from these modules.
"""
