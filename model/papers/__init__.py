"""Turn a scenario, a TOML file that runs a published protocol, into a model to be searched.

`layout` divides the state into slots, such as one per node and channel. `moves` and `rounds` define
the environment's actions, `properties` says what to check, and `build` assembles the `Model`.
"""
