"""Transition caching: the results of a model's steps and predicates, for the compiled engine.

As in LTSmin, a step's result is cached by the few slots that the step reads. The results are kept
both as Python objects and as arrays that the native code reads.
"""
