"""Render the report of a sweep as an HTML page.

`page.py` has the layout that the pages of all kinds of sweep share.

Similar violations form one *cause*.
"""
