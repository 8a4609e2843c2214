"""Summarizes the stored results of a sweep (many independent checks or random runs).

Spark aggregates the rows, or Arrow does if Java is missing. SQLite then queries the aggregates.
"""
