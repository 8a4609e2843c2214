"""Find the code that may depend on the order of a set, by reading its source.

A use of a set is *blind* if order cannot affect it: `len(s)` is blind, but `next(iter(s))` is not.
A value's *taint* is the set of paths that lead from the value to a set. A *view* is a subclass of
`set` that the checker iterates in every order.
"""
