"""The optional parts of a network's semantics, one module each, behind the interface in `base.py`.

A part that a network does not use adds no slot and no step.
"""
