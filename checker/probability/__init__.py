"""Compute the probability that a property is violated, if messages are lost at random.

This is probabilistic model checking of reachability, as in PRISM and Storm, solved by interval
iteration (Haddad and Monmege). Ours also gives bounds from a partly explored graph, so the model
may be infinite. Where iteration is too slow, it turns to bisection and policy iteration.

The model's state graph becomes a Markov decision process (`mdp.py`). Chance decides whether a
step's message is lost. `reachability.py` bounds the probability under the best and the worst
scheduler.

In each state, the *scheduler* picks a *choice*, which is usually one step of the model. An *end
component* is a set of states in which a scheduler can stay forever.
"""
