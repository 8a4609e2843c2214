"""Reject node code that reads or changes anything but its own node and input.

The checker memoizes calls, so impure code could make a verdict wrong. The checks that prevent this
are the *purity guards*, or just "guards" in `nodes/`. (Elsewhere, a step's guard is its enabling
condition.) They are mainly a dynamic purity analysis: they observe the calls that a search makes,
and prove nothing about others.

* A *watch* is a shallow copy of one object outside the nodes, kept to detect changes.
* A *stub* replaces a function during a node's steps, and gets the node as an extra first argument.
* The *barrier* is the guard that stops a check from changing the outside world.
* Code *under test* is the user's, or a third-party library's.
* Code that looks impure but may be harmless gets a *trial* instead of an error: some of its calls
  are repeated, and must give the same results.
"""
