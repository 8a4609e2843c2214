"""Find out what the user's code does, mostly from its source and bytecode, and who wrote it.

This is static analysis. `node_flow.py` is an abstract interpreter, whose abstract values are
shapes. A *shape* says where a value holds protocol nodes, as in "a list of nodes".
"""
