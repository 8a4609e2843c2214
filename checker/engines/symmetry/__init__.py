"""Symmetry reduction: explore one of the states that differ only by a renaming of nodes.

A renamed value is an *image*. The set of all renamings of a state or an input is its *orbit*. Every
renaming is a sequence of swaps of adjacent names (`renaming.py`). The reduction is sound if a
renamed state behaves like the original and has the same properties. Murphi ensures that with a
type, the scalarset (Ip and Dill). Python has no such type, so here it is tested during the search:

* `structure.py` checks that each swap preserves the initial nodes, links, moves and budgets.
* `handlers.py` and `predicates.py` run user code on the whole orbit of each new input. A swapped
  input must give the swapped result (`orbits.py`).
* The built-in steps treat all names alike, except in the cases that `reduction.py` refuses.

The visited set holds one key per orbit (`canonical.py`), but each state is stored and expanded as
it was found. So traces are real executions, and breadth-first search still finds the shortest.
"""
