"""Run a model's nodes outside the checker, in the simulator or the server, with the same semantics.

`node` executes one node's steps. `moves` lists what the environment can do. `log` and `codec`
define how steps and messages are written as JSON.

The *driver* is the caller that coordinates a run, and plays its moves.
"""
