"""SQLite on the disk of a program, directly or through aiosqlite and SQLAlchemy.

A connection works on a copy of its database in memory, whose bytes are its *image*. A *rival* is
another open connection to the same file.
"""
