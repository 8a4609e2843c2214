"""Prepare a user's `Network` for checking, and review the search afterwards.

`system.py` wraps the network as a `System`, the common form of the checker's inputs. `builder.py`
compiles it into a model, and `review.py` collects the warnings about a search.
"""
