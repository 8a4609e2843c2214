"""Turn a failure on live objects into a trace, by taking the same steps on the guarded model.

A *lead* is a failure that awaits this. A *suspicion* is a liveness property that has not settled,
although no cycle shows that it never will.
"""
