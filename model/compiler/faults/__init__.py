"""Add optional behaviour to a network's model: message loss, crashes, partitions, TCP and time.

Each such feature is a subclass of `Fault` (`base.py`). A feature that a network does not use adds
no state variable and no step.

A TCP connection is *live* until either node closes it or it breaks. A *lane* is room for one live
connection between two nodes, with a channel in each direction. Most models have only one.
"""
