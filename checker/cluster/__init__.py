"""Spark for the sweeps and the Spark engine: the JVM, sessions, errors and the shipping of code.

pyspark is an optional dependency and is imported only on use.
"""
