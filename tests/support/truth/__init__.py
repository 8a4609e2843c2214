"""An oracle that checks the sentences printed about a trace of the papers' protocols.

`facts.py` reads what happened from the trace's states. `rules.py` has a rule for each kind of
sentence, and `reading.py` applies the rules to the printed text. Only `reading.py` calls the
presenter, to get that text. `blame.py` judges which losses the clues blame, and `corpus.py` finds
the traces.
"""
