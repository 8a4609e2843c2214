"""Simulate mobile nodes on a shared radio channel, to measure a protocol's delivery rate.

This reproduces the evaluation in the papers on the bundled protocols. Start at `experiment.py`.
"""
