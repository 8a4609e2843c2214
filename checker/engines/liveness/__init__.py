"""Check liveness properties ("eventually ...") on the state graph, for every model and engine.

Only fair executions count, and `fairness.py` defines those. A liveness property is violated by an
execution that ends, or that stays forever in a fair strongly connected component (SCC), without
meeting the property.

* `properties.py` reduces each kind of property to a search for such an execution.
* `graph.py` finds the SCCs in Python. The compiled engine finds them in its own arrays.
* `lasso.py` builds the shortest counterexample.
* `early_cycles.py` checks a part of the graph, while a search runs or after it was stopped.

Steps are grouped into *fairness classes*, such as the deliveries on one channel. A *lasso* is a
path followed by a cycle that repeats forever.
"""
