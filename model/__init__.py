"""Turn a protocol and its network into a transition system: states, and the steps between them.

The checker, the simulator and the server all execute these steps. The input is a network or a
scenario.

* `interface.py` defines the transition system, which is all that a search engine sees.
* `network.py` is what a user declares, and `worlds.py` has the assumptions about links.
  `acyclic.py` and `history.py` check loop freedom and linearizability.
* `compiler/` translates a network into steps, and `classes/` adapts mutable node classes for it.
* `papers/` translates a scenario into steps. `scenarios/` has the bundled TOML files.
* `counters/` renumbers counters that grow without bound, such as sequence numbers.
* `runtime/` has the semantics that the server and the simulator share with the checker.
* `support/` has helpers that know no model.

This package does not depend on engines, Spark, Z3 or the terminal.
"""
