"""Semantics that the server and the simulator share with the checker.

`node` executes one node's steps, `moves` plays the environment, and `log` and `codec` define how
steps and messages are written as JSON.
"""
