"""Compute the probability that a property is violated, if messages are lost at random.

The model's state graph becomes a Markov decision process (`mdp.py`). In each state a scheduler
chooses a step, and chance decides whether that step's message is lost. `reachability.py` bounds the
probability under the best and the worst scheduler.
"""
