"""What a search can conclude about each property, and how much it covered.

All searches share these types. `vacuity.py` is vacuity detection, in its simplest form: it looks
for antecedent failure. `levels.py` has the results of a search that bounds deviations, as
delay-bounded scheduling bounds delays.

In the *natural run* of a model, nothing is late and nothing fails. A *deviation* is one departure
from that run, such as a late message or a crash. *Level* K consists of the executions with exactly
K deviations.
"""
