"""Turn networks and scenarios into finite transition systems.

`interface` defines the transition system, which is all that an engine sees. `network` is the user's
vocabulary, and `compiler` translates it into steps. `papers` does the same for the published
protocols. `runtime` holds what the server and the simulator share with the checker. This package
does not depend on engines, Spark, Z3 or the terminal.
"""
