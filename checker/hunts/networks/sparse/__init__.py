"""Generate the states of a large network on the fly, for random runs that do not compile it.

The compiler lists every slot and step in advance. Here a state is *sparse*: a dict of only the
slots that are in use. `layout.py` builds a step when a run first needs it, and `transitions.py`
applies the step to a state.
"""
