"""Guided exploration, for what is too large or too open-ended to search exhaustively.

`sampling/` draws executions, at random or guided by Hypothesis.
"""
