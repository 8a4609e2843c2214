"""Unpickle a variant as a Spark executor does."""

import pickle

from roamcheck.checker.papers.variants.variant import _sent

# A variant in which a method and a property read the same global.
SHARED_GLOBAL = """
from dataclasses import dataclass
from roamcheck import variant
from roamcheck.spec.state import Broker

LIMITS = [5]

@dataclass(frozen=True)
class Limited(Broker):
    def has_room(self):
        return LIMITS[0] > 0

def has_room(i: Limited):
    return bool(LIMITS) and i.has_room()

protocol = variant("mft-pubsub", broker=Limited, always=[has_room])
"""


def unpickled_elsewhere(content):
    """Rebuild a variant from its pickle alone, although this process has the original."""
    _sent.clear()
    return pickle.loads(content)
