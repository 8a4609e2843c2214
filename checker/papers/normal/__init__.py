"""Make the search of the papers' protocols finite, by merging states that behave alike.

This is symmetry reduction and data abstraction, by canonical representatives. Their soundness
usually follows from types, such as the scalarsets of Murphi. Here it is tested during the search.

If nodes may move any number of times, sequence numbers and the lists of past events grow for ever.
But the protocols use only the order of their numbers, and never need an event again once it has
arrived. So the search rewrites each state to a *normal form*: the numbers 7 and 9 become 2 and 3,
for example. Each such way to merge states is a `Reduction`.

A reduction assumes that the handlers ignore the details that it drops. A user's code may break this
assumption (*premise*), so it is tested on every distinct handler call of the search. That suffices,
by induction. Suppose that the search has seen a real run's current state. Then it has tested the
run's next call, apart from the dropped details. So it has seen the next state too.

Counters that a user adds need no test, since the search treats them symbolically (`counters.py`).

Read `numbers.py` and `names.py` first, which replace the numbers and names in a value. Then read
`form.py` for the rules, and `premises.py` and `observers.py` for the tests.

An event is *finished* once it remains only in the nodes' *records* of past events, such as the
field `received`. *Opaque* events are stand-ins that refuse any use which could tell two names
apart.
"""
