"""SQLite on the disk of a program, directly or through aiosqlite and SQLAlchemy."""
