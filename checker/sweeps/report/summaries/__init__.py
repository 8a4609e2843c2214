"""Computes the figures and the verdict of each kind of sweep, from its rows and their aggregates.

Begin with `kinds.py` for the summaries, and with `judge_sweep` in `verdict.py`.
"""
