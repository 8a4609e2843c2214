"""Each reason to search a scope again is reached, and leads to the right verdict."""

from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import counter
from roamcheck.checker.papers.scopes.search import ScopeSearch
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import Mig, Pub
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction


@dataclass(frozen=True)
class Counting(ArrowBroker):
    n: int = counter(0)


@dataclass(frozen=True)
class Credit:
    pass


def dropping_event(drops):
    def on_pub(i, p, m, rules):
        after, sends = events.on_pub_of_publisher(replace(i, n=i.n + 1), p, m, rules)
        return Reaction(after, () if drops(i.n) else sends)

    return {"broker": Counting, "replace": {events.on_pub_of_publisher: on_pub}}


def ignoring_mig(ignores):
    def on_mig(i, s, m, rules):
        return Reaction(i) if ignores(i, m) else filters.on_mig(i, s, m, rules)

    return {"handlers": {Mig: on_mig}}


def ignoring_event(ignores):
    def on_pub(s, m, rules):
        return ClientReaction(s if ignores(s) else s.accepted(m.event))

    return {"subscriber_handlers": {Pub: on_pub}}


CREDITS = {
    "subscriber_handlers": {
        Pub: lambda s, m, rules: ClientReaction(s.accepted(m.event), (Credit(),))
    },
    "handlers": {Credit: lambda i, s, m, rules: Reaction(i)},
}
# The reason, the changes to the protocol, the options of the check, and its exit code.
RETRIES = [
    (None, ignoring_event(lambda s: False), {}, 0),
    ("coarse counters", dropping_event(lambda n: n % 4 == 3), {"first": True}, 1),
    ("refused counters", dropping_event(lambda n: n == 65_535), {}, 3),
    (
        "former broker",
        ignoring_mig(
            lambda i, m: m.previous is not None and m.previous not in (i.me, *i.neighbours)
        ),
        {"brokers": 2, "max_states": 2_000},
        0,
    ),
    ("echo", CREDITS, {}, 0),
    ("false premise", ignoring_mig(lambda i, m: m.t == 800), {}, 3),
    (
        "doubtful premise",
        ignoring_event(lambda s: len(s.received) == 100),
        {"accept": "unsafe-reduction"},
        0,
    ),
    ("blocked publications", ignoring_event(lambda s: True), {}, 1),
]


@pytest.mark.parametrize(
    ("reason", "changes", "options", "exit_code"), RETRIES, ids=[row[0] for row in RETRIES]
)
def test_a_scope_is_searched_again(monkeypatch, reason, changes, options, exit_code):
    reasons = []
    decide = ScopeSearch.decide

    def recorded(*arguments):
        retry = decide(*arguments)
        reasons.append(retry and retry.reason)
        return retry

    monkeypatch.setattr(ScopeSearch, "decide", recorded)
    scope = {"brokers": 1, "concurrent_moves": 1, "kinds": ["client-move"], "max_states": 400}
    protocol = roamcheck.variant("mft-pubsub-r", **changes)
    result = roamcheck.check(protocol=protocol, **scope | options)
    assert ({*reasons}, result.exit_code) == ({reason, None}, exit_code)
    if exit_code == 0:
        assert any(each.is_doubt for each in result.warnings) == (reason == "doubtful premise")
