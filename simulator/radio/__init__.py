"""The papers' evaluation: mobile nodes on a shared radio channel. Start at `experiment.py`."""
