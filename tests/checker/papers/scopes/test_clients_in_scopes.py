"""Publications are free, and a scope keeps what a variant can tell of its clients' whereabouts."""

from dataclasses import dataclass, replace

import numpy as np
import pytest

import roamcheck
from roamcheck.checker.papers.normal.form import SOME_BROKER, Reduction
from roamcheck.checker.papers.scopes.scopes import load_scopes
from roamcheck.checker.papers.scopes.search import ScopeSearch
from roamcheck.checker.support.options import EngineOptions
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import Mig, Pub
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Subscriber
from support.tables import sample

REPAIR = "mft-pubsub-r"


def close(brokers, moves, kinds, max_states=None, workers=1, **changes):
    return roamcheck.check(
        protocol=roamcheck.variant(REPAIR, **changes),
        brokers=brokers,
        concurrent_moves=moves,
        kinds=kinds,
        first=True,
        max_states=max_states,
        workers=workers,
    )


def searched(without=(), max_states=None, **keywords):
    class Reduced(ScopeSearch):
        def reductions(self, sizes):
            return super().reductions(sizes) - {*without}

    system = load_scopes(**keywords)
    scope_search = Reduced(system.hunt, lambda finding: None, EngineOptions(max_states=max_states))
    list(scope_search.close(system.scopes[0]))
    return scope_search.latest


def test_the_default_bound_has_a_whole_hand_over_during_a_publication():
    def always_queue(i, y, m, rules):
        return Reaction(i.enqueued(m.event, y))

    assert close(1, None, ["client-move"], replace={events.on_return: always_queue}).exit_code == 1


@dataclass(frozen=True)
class Credit:
    pass


def test_publications_are_counted_if_each_leaves_a_message_behind():
    result = close(
        1,
        1,
        ["client-move"],
        subscriber_handlers={
            Pub: lambda s, m, rules: ClientReaction(s.accepted(m.event), (Credit(),))
        },
        handlers={Credit: lambda i, s, m, rules: Reaction(i)},
    )
    assert result.passes_strict
    assert (result.scopes[0].max_publications, result.scopes[0].eventless_reply) == (1, "CREDIT")


@dataclass(frozen=True)
class Session(ArrowBroker):
    count: int = 0  # of the events since the publisher has come


def with_sessions(next_count, drops):
    def on_event(i, p, m, rules):
        i = replace(i, count=next_count(i.count))
        return Reaction(i) if i.count == drops else events.on_pub_of_publisher(i, p, m, rules)

    def on_link_down(i, z, rules):
        return turns.on_link_down(replace(i, count=0) if z == "p1" else i, z, rules)

    changes = {"replace": {events.on_pub_of_publisher: on_event}, "on_link_down": on_link_down}
    return close(
        1, 1, ["publisher-move", "crash-durable"], max_states=600, broker=Session, **changes
    )


@pytest.mark.parametrize(("drops", "exit_code"), [(2, 1), (None, 0)])
def test_the_publisher_stays_if_its_departure_changes_a_broker(drops, exit_code):
    result = with_sessions(lambda count: min(count + 1, 2), drops)
    assert (result.exit_code, result.warnings) == (exit_code, ())
    assert [*result.scopes[0].refuted] == [Reduction.VISITS]


def test_a_scope_that_closes_only_with_visits_is_doubted():
    result = with_sessions(lambda count: count + 1, drops=None)
    assert result.exit_code == 3
    assert [each.label for each in result.warnings] == ["unsafe-reduction:visits"]
    assert "publisher" in result.warnings[0]


def test_the_publisher_stays_if_a_handler_asks_for_it():
    def on_mig(i, s, m, rules):
        return Reaction(i) if i.publishers else filters.on_mig(i, s, m, rules)

    assert close(1, 1, ["publisher-move", "client-move"], handlers={Mig: on_mig}).exit_code == 1


@pytest.mark.parametrize(
    "keywords",
    [
        {"protocol": REPAIR},
        {"protocol": REPAIR, "reading": {"acknowledged-links": "on", "custody": "on"}},
        {"protocol": "mft-pubsub"},
        {"protocol": "phoenix"},
    ],
)
def test_no_bundled_broker_can_tell_a_visit(keywords):
    model, _ = searched(brokers=2, max_states=2_000, properties=["well-formed"], **keywords)
    assert not [*model.premises.failures([Reduction.VISITS])]
    assert model.premises.passed[Reduction.VISITS] > 100


@pytest.mark.parametrize(
    ("ignores", "exit_code"),
    sample(
        [
            (lambda i, m: m.previous == i.me, 1),
            (lambda i, m: m.previous not in ("b1", "b2"), 0),
            (lambda i, m: int(m.previous[1:]) > 2, 0),
            (lambda i, m: m.previous == i.me and m.t == 1000, 3),
        ],
        rows=2,
    ),
)
def test_a_variant_may_read_the_former_broker(ignores, exit_code):
    def on_mig(i, s, m, rules):
        return Reaction(i) if ignores(i, m) else filters.on_mig(i, s, m, rules)

    kinds = ["client-move", "publisher-move"]
    assert close(2, 1, kinds, max_states=1_500, handlers={Mig: on_mig}).exit_code == exit_code


def test_forgetting_the_former_broker_loses_no_other_difference():
    def forgotten(value):
        if isinstance(value, Subscriber) and value.broker and not value.attached:
            return replace(value, broker=SOME_BROKER)
        if type(value) is tuple:
            return tuple(map(forgotten, value))
        return replace(value, previous=SOME_BROKER) if isinstance(value, Mig) else value

    def states(*without):
        _, search = searched(without, protocol=REPAIR, brokers=2, kinds=["client-move"])
        return [*map(tuple, search.normal_states(np.arange(search.states)))]

    reduced, whole = states(Reduction.NAMES), states(Reduction.NAMES, Reduction.FORMER)
    assert len(reduced) < len(whole)
    assert {*reduced} == {*map(forgotten, whole)}


def test_workers_change_no_result(monkeypatch):
    def on_mig(i, s, m, rules):
        return filters.on_mig(replace(i, count=int(i.me == "b2")), s, m, rules)

    monkeypatch.setattr("roamcheck.checker.engines.compiled.workers.MIN_PARALLEL_ROWS", 8)
    one, three = (
        close(2, 1, ["client-move"], workers=n, broker=Session, handlers={Mig: on_mig})
        for n in (1, 3)
    )
    assert Reduction.NAMES in one.scopes[0].refuted
    assert replace(one.scopes[0], seconds=0) == replace(three.scopes[0], seconds=0)
