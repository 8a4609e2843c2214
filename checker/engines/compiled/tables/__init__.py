"""Cached results of a model's steps and predicates, for the compiled search engine.

They are kept both as Python objects and as arrays that the native code reads.
"""
