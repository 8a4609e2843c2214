"""The Numba kernels of the compiled and Spark engines.

Kernels cannot allocate, so callers pass in all output and scratch arrays. The parent package
defines the terms used here (row, candidate, reaction, check).

Apart from the cache folder in `jit.py`, nothing is imported from the rest of roamcheck. The cached
machine code therefore depends only on the sources in this folder.
"""
