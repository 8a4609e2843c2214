"""Line-by-line transcriptions of the published algorithms, one module per algorithm.

Functions follow the paper's order and notation: broker `i` handles message `m` from interface `z`.
Each guard and effect ends in a tag with its line number in the paper (`# l.16`), and `NOT_MODELLED`
lists the remaining lines. Each ambiguous passage is a named reading (`readings.py`).

`checker/pubsub/coverage/` parses the tags and the first paragraph of each module docstring, and its
mutants quote source text and function names from these modules.
"""
