"""Start Spark sessions, ship code to their executors, and explain their errors.

Sweeps and the distributed search use this package. It packs files and objects, but loads no model:
`checker/shipping.py` packs a whole model with it. pyspark is optional, and is imported only on use.
"""
