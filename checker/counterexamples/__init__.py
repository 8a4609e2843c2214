"""Counterexample validation and explanation: replay a violation, and show what led to it.

A model checker usually prints a sequence of states. Here a trace is first confirmed by a replay,
and then told as messages and changes, with the source lines that made them.

Each folder imports only those above it in this list.

* `wording/` makes text of a value, a change or a verdict, and knows no trace.
* `traces/` has an execution of any model: its facts, its file, and the text that all models share.
* `clues/` runs the steps of a trace again, to find the lines that led to the violation.
* `presenter/` words the steps of a user's network. The papers' protocols have their own presenter.
"""
