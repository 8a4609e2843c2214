"""Unpickle a variant as a Spark executor does."""

import pickle

from roamcheck.checker.papers.variants.variant import _sent


def unpickled_elsewhere(content):
    """Rebuild a variant from its pickle alone, although this process has the original."""
    _sent.clear()
    return pickle.loads(content)
