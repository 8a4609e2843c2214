"""Compile a scenario for a published protocol into a transition system.

`layout` assigns the slots, `moves` and `rounds` define the environment's actions, `properties`
binds the protocol's properties, and `build` assembles the `Model`.
"""
