"""One check, from the input through an engine to a confirmed `Result`. Start at `check.py`."""
