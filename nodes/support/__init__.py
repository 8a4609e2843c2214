"""General Python helpers: fast dataclasses, caches, and inspection that runs no user code."""
