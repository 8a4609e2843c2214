"""The probability that a property is violated, if each message is lost with a given probability.

The state graph becomes a Markov decision process (`mdp.py`), in which the scheduler chooses a step
and a coin decides whether its message is lost. `reachability.py` bounds the optimal probabilities.
"""
