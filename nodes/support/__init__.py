"""General Python helpers: fast dataclasses, caches, and inspection that runs no user code.

`observer.py` owns `sys.monitoring`, through which the rest of roamcheck watches running code.
"""
