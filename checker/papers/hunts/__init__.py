"""Hunts of the papers' publish/subscribe protocols, and of their variants.

A compiled model has a step for every move that could ever happen, which is thousands at 32 brokers.
A hunt compiles none. One seed draws a network (`drawing.py`) and runs it in place (`network.py`).
Only a failing run becomes a scenario, after it has been shrunk, and `fire` then confirms it.
"""
