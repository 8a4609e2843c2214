"""Store a state graph in NumPy arrays, and find its cycles and quiescent states.

The compiled engine and the Spark engine use this to check liveness and termination.
"""
