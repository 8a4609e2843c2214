"""Spark infrastructure for sweeps and the distributed engine: the JVM, sessions and errors.

pyspark is an optional dependency and is imported only on use.
"""
