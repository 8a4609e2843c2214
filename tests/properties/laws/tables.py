"""Any state of the broker b1, as a table with a row for each subscriber.

A law builds a broker from a table, calls a handler, and says which cells change and what is sent.
Every other cell must stay as it was.
"""

from itertools import product
from operator import itemgetter
from typing import NamedTuple

from hypothesis import strategies as st

from roamcheck.spec.messages import Entry, Rep, Timestamp
from roamcheck.spec.readings import Readings
from roamcheck.spec.rules import Rules
from roamcheck.spec.state import Broker

from ..networks import examples

SUBSCRIBERS = ("s1", "s2", "s3")
NEIGHBOURS, ATTACHED = ("b2", "b3", "b4"), ("s1", "s2")
UP = {*NEIGHBOURS, *ATTACHED}  # the links to b9 and s3 are down
MATCHING = {"e1": frozenset({"f1"}), "e2": frozenset({"f1", "f2"}), "e3": frozenset({"f2"})}
FILTER_SETS = [("f1",), ("f2",), ("f1", "f2"), ()]
QUEUES = [(), ("e1",), ("e2", "e1"), ("e1", "e3", "e2")]
UNKNOWN = Timestamp(0, 1_000_000_000)

S, F, E = map(st.sampled_from, (SUBSCRIBERS, ("f1", "f2"), tuple(MATCHING)))
T, H = st.integers(1, 3), st.integers(0, 3)  # sequence numbers and hop counts
FILTERS = st.sampled_from(FILTER_SETS)
GROUPS = st.sets(S).map(lambda group: tuple(sorted(group)))
law = examples(200)


class Row(NamedTuple):
    hop: str | None  # the next hop towards the subscriber
    filters: tuple[str, ...]
    stamp: Timestamp
    queue: tuple[str, ...]


def rows(s):
    stamps = [*map(Timestamp._make, product((1, 2, 3), (1, 2, 3))), UNKNOWN]
    cells = product((*NEIGHBOURS, "b9", s), FILTER_SETS, stamps, QUEUES)
    return st.sampled_from([Row(hop if fs else None, fs, *rest) for hop, fs, *rest in cells])


TABLES = st.fixed_dictionaries({s: rows(s) for s in SUBSCRIBERS}).map(
    lambda table: dict(sorted(table.items()))
)


def broker(table):
    routing = sorted(Entry(f, row.hop, s) for s, row in table.items() for f in row.filters)
    stamps = [(s, row.stamp) for s, row in table.items() if row.stamp != UNKNOWN]
    queues = [(s, row.queue) for s, row in table.items() if row.queue]
    return Broker("b1", NEIGHBOURS, ATTACHED, ("p1",), *map(tuple, (routing, stamps, queues)))


def changed(table, *subscribers, **cells):
    return table | {s: table[s]._replace(**cells) for s in subscribers}


def rules(**readings):
    """Return the rules as printed, except for these readings."""
    return Rules(Readings(**readings), MATCHING)


def senders(s):
    """Draw where a message about s comes from: a neighbour, or s itself if it is attached."""
    return st.sampled_from([z for z in ("b2", "b4", s) if z in UP])


def flood(message, sender):
    return [(b, message) for b in NEIGHBOURS if b != sender]


def replay(table, subscribers, hop):
    return [(hop, Rep(e, s)) for s in subscribers for e in table[s].queue]


def is_newer(stamp, other):
    """§6: the higher sequence number wins, and then the lower hop count."""
    return stamp[0] > other[0] or (stamp[0] == other[0] and stamp[1] < other[1])


def assert_reaction(reaction, expected_broker, expected_sends=()):
    """Compare a handler's result. The order of messages matters only within a link."""
    after, sends = reaction
    assert after == expected_broker
    assert sorted(sends, key=itemgetter(0)) == sorted(expected_sends, key=itemgetter(0))
