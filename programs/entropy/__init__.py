"""A program's own randomness and identifiers, however it has reached the functions.

Read `draws.py` first, which decides what values are tried. `generators.py` and `identifiers.py`
build `random` and `uuid` on it. `serving.py` sends a program's calls there.
"""
