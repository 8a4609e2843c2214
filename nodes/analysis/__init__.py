"""Find out what the user's code does, mostly from its source and bytecode, and who wrote it.

A *shape* says where a value holds protocol nodes, as in "a list of nodes".
"""
