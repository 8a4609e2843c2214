"""Turn the outcome of a search into the `Result` that the user sees.

Each counterexample is executed again before it is reported.
"""
