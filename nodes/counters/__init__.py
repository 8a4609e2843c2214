"""Numbers that grow without bound, in a search that must end.

A protocol looks at little of its sequence numbers: their order, small gaps, perhaps a parity. So a
search keeps only that much, its *resolution*, and replaces each counter by a `Number`.

A Number is a least value plus the unknown *slack* of its *level*. Slacks are multiples of the
modulus, and never fall as the level rises. The slack of level 0 is 0, so that level is *exact*; the
others are *open*. Each family has its own slacks. A *point* is (family, level, least value).

A pass is true for ints because of three rules:

1. An operation answers only if every slack gives that answer (`number.py`). Otherwise the `Ledger`
   notes a need for a finer resolution, or a refusal. Nothing is raised, so nothing can be caught.
2. What Python does without asking the Number, such as `type(n)`, is watched (`watching.py`).
3. A successor gets every normal form that some slack would give it (`forms.py`).

By induction, the search visits the normal form of every real state. It may visit others too, so a
failure counts only once ints have repeated it.
"""
