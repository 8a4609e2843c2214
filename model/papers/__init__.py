"""Turn a scenario into a model to be searched.

`layout` divides the model's state into parts, such as one per node and channel. `moves` defines the
environment's actions, such as crashes, and `rounds` the brokers' heartbeats. `properties` says what
to check, and `build` assembles the `Model`.
"""
