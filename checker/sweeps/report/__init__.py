"""Summaries of stored sweeps, computed in SQL on Spark or, without Java, on SQLite."""
