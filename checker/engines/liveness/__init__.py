"""Liveness checking under fairness, for every model and engine.

Fairness is defined by enabled steps (`fairness.py`). A liveness property is violated by an
execution that ends, or that stays in a fair strongly connected component (SCC) forever.
`properties.py` reduces each property kind to that question, and `lasso.py` builds the shortest
counterexample. The SCCs are found in Python (`graph.py`), or in the compiled engine's arrays.
`early_cycles.py` runs the check on a part of the graph, while a search goes on or once it is
stopped.
"""
