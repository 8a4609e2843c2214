"""The parts of a checked model that are specific to asyncio programs.

They build the programs as nodes, model their TCP connections and timeouts, and list the assumptions
that a verdict states.
"""
