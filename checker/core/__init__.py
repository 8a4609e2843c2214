"""The general checker, which knows none of the features. Start at `check.py`."""
