"""Summaries of stored sweeps. Spark or, without Java, Arrow tallies the rows for SQLite."""
