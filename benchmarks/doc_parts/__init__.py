"""Generators of the manual's transcripts and tables, called by `update_docs.py`."""
