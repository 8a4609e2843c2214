"""Discrete-event simulation.

`scheduler.py` runs any model with the random delays of `timing.py`. `radio/` reproduces the papers'
evaluation: mobile nodes that share a CSMA radio channel.
"""
