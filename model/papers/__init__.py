"""Turn a scenario into a model to be searched.

`scenario/` reads the file. `layout.py` divides the model's state into slots, such as one per node
and channel. `moves.py` defines the environment's actions, such as crashes, `radio.py` the loss of
messages, and `rounds.py` the brokers' heartbeats. `properties.py` says what to check, and
`build.py` assembles the `Model`.
"""
