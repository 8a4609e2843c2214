"""Represent ever-growing numbers, such as sequence numbers, so that a search can end.

This is data abstraction with refinement. Unlike counterexample-guided refinement (CEGAR), it needs
no solver: the user's code runs on the abstract values, and they report which facts were missing.

A protocol rarely needs the exact value of such a *counter*. It needs to know which of two is
larger, and perhaps a small difference or the parity. So the search replaces each counter by a
symbolic `Number` that keeps only those facts. One Number stands for many ints, such as "7 or more".

A check that passes with Numbers also holds for ints, because of three rules:

1. An operation must give the same answer for every int that the Number stands for (`number.py`).
   Otherwise the `Ledger` records that more precision is needed, or that the use is unsupported.
   Nothing is raised, since the protocol might catch it.

2. Uses that bypass the Number's methods, such as `type(n)`, are detected (`watching.py`).

3. After each step, the counters are renumbered to small values (`forms.py`). If several
   renumberings are possible, all are explored.

So the search visits every real state, in renumbered form. It may also visit states that cannot
occur, so a failure counts only once it is reproduced with ints.

The facts that a Number keeps are the search's *resolution*. A Number or a distance is *open* if
only its least value is known.
"""
