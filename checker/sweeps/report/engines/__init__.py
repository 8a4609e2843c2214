"""Aggregates stored rows into small tables, with Arrow or Spark, and queries those in SQLite.

Nothing here knows a kind of sweep. Begin with `tables.py`.
"""
