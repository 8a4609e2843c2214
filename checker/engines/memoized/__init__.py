"""Breadth-first search with transition caching: a step runs once per input that it reads.

A state is stored as a *row*, with one value id per slot, as in SPIN's collapse compression. Unlike
the compiled engine's hashes, rows cannot collide.

Begin at `engine.py`. If the extension is built, `native/memoized.pxi` replaces the inner loop.
"""
