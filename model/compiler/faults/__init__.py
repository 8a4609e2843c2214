"""Add optional behaviour to a network's model: message loss, crashes, partitions, TCP and time.

Each such feature is a subclass of `Fault` (`base.py`). A feature that a network does not use adds
no state variable and no step.
"""
