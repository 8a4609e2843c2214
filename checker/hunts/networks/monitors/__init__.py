"""Check the user's properties during a random run. Begin reading at `run_monitors.py`.

This is runtime verification, with incremental monitors: most properties are called again only if a
step has changed what they may read. Checking never affects the run: it changes no node
(`lending.py`), and draws no random number. In a large network it may miss a brief violation
(`invariants.py`), and the result then says so.
"""
