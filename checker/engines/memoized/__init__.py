"""Search breadth first in pure Python, caching each step's result by the values that it reads."""
