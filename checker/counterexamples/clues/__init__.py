"""Fault localization: explain a counterexample with a few *clues*, each a step and a source line.

As in dynamic slicing, the clues follow dependences backwards from the data that the property read.
But they are a few chosen statements, and not a whole slice. Counterfactual runs show which lost
messages are causes of the violation.

`finder.py` chooses the clues. They come from the values in the trace (`values.py`), and from
running its steps again (`recording.py`):

* `fates.py` tells what became of a missing event, or of a lost message.
* `writes.py` finds the last write to the data that the violated property read.
* `timers.py` tells why a timer has fired.
* `reruns.py` tells whether a lost message matters, by letting it arrive.
* `losses.py` uses such runs to find the losses that the violation needs, which come first.

No verdict depends on a clue, and a check that passes never imports this package.

An access path, such as `.routes['a']`, names a place within a node.
"""
