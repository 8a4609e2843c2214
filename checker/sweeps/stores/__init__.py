"""Stores the result rows of a sweep's jobs: in a local folder, at a URI, or in Spark's cache.

Begin with `Store` in `store.py`.
"""
