"""Turns summaries and verdicts into sentences and table cells, without reading a store.

The terminal, the figures and the HTML page share them. `endings.py` makes the closing block.
"""
