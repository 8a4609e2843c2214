"""Explore all states of one model on a Spark cluster, by a breadth-first search (BFS).

This is distributed explicit-state search with hash partitioning (Stern and Dill's parallel Murphi),
which stores fingerprints of the visited states, as TLC does. Ours is level-synchronous: workers
exchange states through Spark's shuffle instead of messages, and keep them in files.

Each state belongs to one partition, which is chosen by its *fingerprint*, a 64-bit hash. Each level
of the BFS is one Spark job. The executors compute the successors of the newest states (the
*frontier*), and the shuffle sends each successor to its partition. The partition then drops the
states that it has seen before, by looking in sorted files of fingerprints (delayed duplicate
detection).

A state is a vector with one value ID for each slot. Each process has its own *local IDs*, and the
driver assigns the *shared IDs* on which all processes agree. A value travels as a *term*: nested
tuples in the format of `nodes/objects/forms.py`.

`engine` is the entry point, `frontier` runs on the driver, and `tasks` runs on the executors.
"""
