"""Search breadth first in pure Python, caching each step's result by the values that it reads.

A state is stored as a *row*, with one value id per slot.
"""
