"""Make the search of the papers' protocols finite, by merging states that behave alike.

If nodes may move any number of times, sequence numbers and the lists of past events grow for ever.
But the protocols use only the order of their numbers, and never need an event again once it has
arrived. So the search rewrites each state to a *normal form*: the numbers 7 and 9 become 2 and 3,
for example. Each such way to merge states is a `Reduction`.

A reduction is sound only under an assumption about the handlers, its *premise*. A user's variant of
a protocol may break a premise, so each is tested on every distinct handler call of the search. That
suffices, by induction on a real run. Suppose that the search has seen the run's current state, in
normal form. The run's next call then differs from a tested call only in details that do not matter.
So the search has seen the next state too.

Counters that a variant adds need no test, since the search treats them symbolically
(`counters.py`).

Read `numbers.py` and `names.py` first, which replace the numbers and names in a value. Then read
`form.py` for the rules, and `premises.py` and `observers.py` for the tests.
"""
