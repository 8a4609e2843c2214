"""Make the search of the papers' protocols finite, by merging states that behave alike.

If nodes may move any number of times, sequence numbers and the lists of past events grow for ever.
But the protocols only compare their numbers, and are done with an event once it has arrived. So the
search rewrites each state to a *normal form*: the numbers 7 and 9 become 2 and 3, for example. Each
such way to merge states is a `Reduction`.

A reduction is sound only under an assumption about the handlers, its *premise*. A user's variant of
a protocol may break a premise, so each is tested on every distinct handler call of the search. By
induction, that suffices. If the search has seen a real run's state, the run's next call differs
from a tested call only in details shown not to matter. So the next state has been seen too.

A variant's own counters need no test, since the search runs on symbolic values (`counters.py`).

Read `numbers.py` and `names.py` first, which rewrite values by the types of `spec/declared.py`.
Then read `form.py` for the rules, and `premises.py` and `observers.py` for the tests.
"""
