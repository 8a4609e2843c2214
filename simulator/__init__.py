"""Discrete-event simulation.

`scheduler` and `timing` run any model with random delays. The other modules reproduce the papers'
evaluation: mobile nodes that share a CSMA radio channel.
"""
