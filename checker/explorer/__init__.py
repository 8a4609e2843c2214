"""Guided exploration, for what is too large or too open-ended to search exhaustively.

`sampling/` draws executions, at random or guided by Hypothesis. `enumeration/` has Z3 list every
scenario within given bounds, and `reach/` has it find an execution that meets a condition.
"""
