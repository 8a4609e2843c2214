"""What a search can conclude about each property, and how much it covered.

In the *natural run* of a model, nothing is late and nothing fails. A *deviation* is one departure
from that run, such as a late message or a crash. *Level* K consists of the executions with exactly
K deviations.
"""
