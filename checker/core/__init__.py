"""Run one check: build a model, search its states and confirm the result. Start at `check.py`."""
