"""Run a node's event handler once for each iteration order of its sets, and parse its result.

A *built set* is made during the call, as `set(self.peers)` is, or is a constant.
"""
