"""Render the report of a sweep (a batch of many checks or random runs) as an HTML page.

`page.py` has the layout that the pages of all kinds of sweep share.
"""
