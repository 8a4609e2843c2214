"""Let a checked program use SQLite on its simulated disk, also through aiosqlite or SQLAlchemy.

A connection works on a copy of its database in memory, whose bytes are its *image*.
"""
