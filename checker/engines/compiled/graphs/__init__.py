"""Find the fair cycles and quiescent states of a large state graph, by SCC decomposition.

The graph is stored in NumPy arrays, as compressed sparse rows. Its strongly connected components
(SCCs) are found by trimming, and then by Tarjan's algorithm. The rules of fairness are those of
`liveness/graph.py`, but are applied to all SCCs at once.

The compiled engine and the Spark engine use this to check liveness and termination.
"""
