"""A clue cites a variant's line for its own write or send, and the algorithm's for the rest."""

from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import variant
from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import LOST, Turn
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send


@dataclass(frozen=True)
class Marked(ArrowBroker):
    mark: bool = False


@dataclass(frozen=True)
class Overriding(Marked):
    def with_direction(self, s, y):
        return replace(super().with_direction(s, y), mark=y == LOST)


@dataclass(frozen=True)
class Ping:
    pass


def unmarked(i: Marked):
    return not i.mark


def never_lost(i: Marked):
    return all(y != LOST for _, y in i.directions)


def marks_after_call(i, z, rules):
    return replace(turns.on_link_down(i, z, rules), mark=True)


def marks_after_test(i, z, rules):
    if turns.greeted(i):
        i = replace(i, mark=True)
    return i


def on_ping(i, z, m, rules):
    return Reaction(replace(i, mark=True))


def pings_back(i, z, m, rules):
    i, sends = turns.on_turn(i, z, m, rules)
    return Reaction(i, (*sends, Send(z, Ping())))


def pings_broker(s, b, rules, anew=False):
    s, sends = clients.attach(s, b, rules, anew)
    return clients.ClientReaction(s, (*sends, Ping()))


def cited(kind, invariant=unmarked, **changes):
    """Return the citations of the first clue of this kind."""
    protocol = variant("mft-pubsub-r", always=[invariant], **{"broker": Marked, **changes})
    system = roamcheck.load("client-migration", protocol=protocol)
    result = roamcheck.check(system, properties=[invariant.__name__])
    clues = result.properties[invariant.__name__].trace.clues
    return next(clue.lines for clue in clues if clue.kind == kind)


@pytest.mark.parametrize(
    ("kind", "changes"),
    [
        ("write", {"on_link_down": marks_after_call}),
        ("write", {"on_link_down": marks_after_test}),
        ("write", {"broker": Overriding}),
        ("write", {"replace": {turns.flush: lambda i, s: (replace(i, mark=True), [])}}),
        ("send", {"handlers": {Turn: pings_back, Ping: on_ping}}),
        ("send", {"replace": {clients.attach: pings_broker}, "handlers": {Ping: on_ping}}),
    ],
    ids=["a call", "a test", "a method", "a lambda", "a broker's send", "a subscriber's send"],
)
def test_what_the_variant_does_cites_only_its_lines(kind, changes):
    lines = cited(kind, **changes)
    assert ("mark=" if kind == "write" else "Ping()") in lines[-1].source
    assert all(line.place.startswith("test_clue_citations.py:") for line in lines)


def test_what_the_algorithm_does_for_the_variant_cites_the_algorithm():
    lines = cited("write", never_lost, on_link_down=marks_after_call)
    assert lines[-1].reference() == ("MFTR Algorithm 1", range(20, 21))
