"""Record and explain counterexamples. Each folder imports only those above it in this list.

* `wording/` makes text of a value, a change or a verdict, and knows no trace.
* `traces/` has an execution of any model: its facts, its file, and the text that all models share.
* `clues/` runs the steps of a trace again, to find the lines that led to the violation.
* `presenter/` words the steps of a user's network. The papers' protocols have their own presenter.
"""
