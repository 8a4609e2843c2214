"""The note on a counterexample whose timers may have fired in an order that time rules out."""

import pytest

from roamcheck import Network, Node, check
from support.sampling import search


class Route(Node):
    def __init__(self, expiry):
        self.expiry = expiry
        self.has_expired = False

    def start(self):
        self.set_timer("update", 4)
        self.set_timer("expire", self.expiry)

    def timeout(self, name):
        self.has_expired |= name == "expire"
        self.start()


def kept(a):
    return not a.has_expired


def expired(a):
    return a.has_expired


@pytest.mark.parametrize("tool", [check, search])
def test_the_note_names_latency_and_that_helps(tool):
    (note,) = tool(Network({"a": Route(14)}, always=[kept]))[kept].trace.notes
    assert "timers fire in any order" in note
    assert "latency" in note
    assert check(Network({"a": Route(14)}, always=[kept], latency=1)).ok


@pytest.mark.parametrize(
    ("expiry", "prop", "latency"),
    [(4, kept, None), (3, kept, 1), (14, expired, None)],
    ids=["one length", "timed", "no timeout"],
)
def test_there_is_no_note_where_lengths_cannot_be_the_cause(expiry, prop, latency):
    network = Network({"a": Route(expiry)}, always=[prop], latency=latency)
    assert not check(network)[prop].trace.notes
