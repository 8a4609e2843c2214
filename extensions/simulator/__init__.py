"""Simulate protocols in time, with random delays, instead of searching all their states.

`scheduler.py` runs any model as a discrete-event simulation, with the delays of `timing.py`.
`radio/` reproduces the evaluation in the papers on the bundled protocols: mobile nodes that share a
CSMA radio channel.
"""
