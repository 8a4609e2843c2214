"""Check liveness properties ("eventually ...") by fair cycle detection, for every model and engine.

SPIN translates an LTL formula to a Büchi automaton, and runs a nested depth-first search on the
product. Here there are only a few kinds of property, so each is checked on the state graph itself.
Fairness is part of the algorithm, as in Emerson and Lei's, and not part of a formula.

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
