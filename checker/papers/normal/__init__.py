"""The normal form of the papers' states, and the tests that a protocol allows it.

Under any number of moves, sequence numbers and the lists of past events grow for ever. But the
protocols only compare their numbers, and are done with an event once it has arrived. So finitely
many states stand for all. Each `Reduction` is one such identification.

A reduction rests on a *premise* about the handlers, which a variant may break. It is tested on each
distinct handler call of the search, and that is enough by induction: a real run starts in a state
that the search has seen; each of its calls differs from a tested one only in what the test has
shown not to matter; so its next state has been seen too.

A variant's counters need no such test, since the search itself runs on Numbers (`counters.py`).

Read `numbers.py` and `names.py`, which rewrite values by the types of `spec/declared.py`; then
`form.py`, which has the rules; then `premises.py`, and `observers.py` for a variant's properties.
"""
