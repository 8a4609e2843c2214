"""Represent ever-growing numbers, such as sequence numbers, so that a search can end.

A protocol uses little of such a *counter*: its order, small gaps, perhaps its parity. So a search
keeps only that much, its *resolution*, and replaces each counter by a symbolic `Number`.

A Number is a known least value plus an unknown offset, its *slack*. Numbers on one *level* share a
slack, so their differences are exact. Level 0 has no slack, and a higher level never has less than
a lower one. If residues such as parity are kept, slacks are multiples of the modulus. Each *family*
of comparable counters has its own slacks.

A check that passes with Numbers also holds for ints, because of three rules:

1. An operation's answer counts only if it is the same for every slack (`number.py`). Otherwise the
   `Ledger` records that a finer resolution is needed, or that the use is unsupported. Nothing is
   raised, so the protocol cannot catch an error.
2. What Python does without asking the Number, such as `type(n)`, is watched (`watching.py`).
3. After each step, the counters are renumbered to small values, a *normal form* (`forms.py`). If
   the form depends on the slacks, every possible form is explored.

By induction, the search visits the normal form of every real state. It may visit others too, so a
failure counts only once it is reproduced with ints.
"""
