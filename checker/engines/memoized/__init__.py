"""Search breadth first, caching each step's result by the values that it reads.

Begin at `engine.py`. If the extension is built, `native/memoized.pxi` replaces the inner loop.

A state is stored as a *row*, with one value id per slot.
"""
