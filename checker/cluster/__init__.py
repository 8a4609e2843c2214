"""Start Spark sessions, ship code to their executors, and explain their errors.

Batches of checks (sweeps) and the distributed search use this package. pyspark is an optional
dependency and is imported only on use.
"""
