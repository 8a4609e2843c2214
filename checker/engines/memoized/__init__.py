"""Breadth-first search in pure Python, with each step memoized on the slots that it reads."""
