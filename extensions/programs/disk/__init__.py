"""Give each checked asyncio program its own virtual disk.

The disk survives a crash, is part of the program's state, and never changes a real file.

Read `tree.py` first, which holds the data. `calls.py` and `files.py` implement `os` and `open` on
the disk, and `programs/sqlite/` implements `sqlite3`. `programs/mounting.py` redirects a program's
calls to them. An *inode* is a file, folder or symbolic link on the disk.
"""
