"""A reduction is used only if it preserves a variant's own fields and properties too."""

from __future__ import annotations

from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import Link, SequenceNumber, SortedSet, variant
from roamcheck.checker.papers.normal.form import Reduction
from roamcheck.spec.messages import BrokerId, EventId, Mig, Pub, SubscriberId
from roamcheck.spec.repaired import mftr_alg3_filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Subscriber, with_row

REPAIR = "mft-pubsub-r"


def close(brokers=1, max_states=2_000, **options):
    protocol = variant(REPAIR, **options)
    sizes = {"brokers": brokers, "concurrent_moves": 1, "kinds": ["client-move"]}
    return roamcheck.check(protocol=protocol, max_states=max_states, **sizes)


def refuted(result):
    return {reduction: why for each in result.scopes for reduction, why in each.refuted.items()}


@dataclass(frozen=True)
class Declared(ArrowBroker):
    last: tuple[tuple[SubscriberId, SequenceNumber], ...] = ()


@dataclass(frozen=True)
class Undeclared(ArrowBroker):
    last: tuple[tuple[SubscriberId, int], ...] = ()


def on_mig(i, s, m, rules):
    return mftr_alg3_filters.on_mig(replace(i, last=with_row(i.last, s, m.t)), s, m, rules)


def test_a_declared_sequence_number_closes():
    def is_past(broker: Declared, subscriber: Subscriber):
        return all(t <= subscriber.sent for _, t in broker.last)

    assert close(broker=Declared, handlers={Mig: on_mig}, always=[is_past]).ok


def test_an_undeclared_sequence_number_is_named():
    result = close(broker=Undeclared, handlers={Mig: on_mig}, max_states=300)
    assert result.exit_code == 3
    assert "Undeclared.last; declare that as" in refuted(result)[Reduction.RANKS]


def test_a_first_state_may_not_have_a_future_number():
    @dataclass(frozen=True)
    class Early(ArrowBroker):
        last: tuple[tuple[SubscriberId, SequenceNumber], ...] = (("s1", 5),)

    assert "b1 starts with" in refuted(close(broker=Early, max_states=300))[Reduction.RANKS]


def few_messages(subscriber: Subscriber):
    return subscriber.sent < 6


def nothing_received_at_rest(subscriber: Subscriber):
    return not subscriber.received


@pytest.mark.parametrize(
    ("options", "reduction"),
    [
        pytest.param({"always": [few_messages]}, Reduction.RANKS, marks=pytest.mark.slow),
        ({"when_quiescent": [nothing_received_at_rest]}, Reduction.EVENTS),
    ],
)
def test_a_violation_that_the_normal_form_erases_is_found(options, reduction):
    result = close(max_states=300, **options)
    assert result.exit_code == 1
    assert reduction in refuted(result)


def test_a_property_of_the_publisher_s_visit_does_not_hold():
    def no_publisher(broker: Broker):
        return not broker.publishers

    protocol = variant(REPAIR, always=[no_publisher])
    result = roamcheck.check(protocol=protocol, brokers=1, concurrent_moves=1)
    assert result.exit_code == 3
    assert "depends on the publisher" in refuted(result)[Reduction.EVENTS]


@pytest.mark.parametrize("b", ["b1", "b2"])
def test_a_property_that_tells_brokers_apart_is_checked_for_each(b):
    def avoids(subscriber: Subscriber):
        return subscriber.broker != b

    assert close(brokers=2, always=[avoids])["avoids"].failed


@pytest.mark.parametrize("b", ["b1", "b2"])
def test_a_first_state_that_tells_brokers_apart_is_checked_for_each(b):
    @dataclass(frozen=True)
    class Marked(ArrowBroker):
        is_marked: bool = False

        @classmethod
        def fresh(cls, me, neighbours, subscribers, publishers, parent):
            i = super().fresh(me, neighbours, subscribers, publishers, parent)
            return replace(i, is_marked=me == b and parent is None)

    def unmarked(broker: Marked):
        return not broker.is_marked

    assert close(brokers=2, broker=Marked, always=[unmarked])["unmarked"].failed


def test_a_sorted_set_keeps_the_symmetry():
    @dataclass(frozen=True)
    class Knowing(ArrowBroker):
        known: SortedSet[BrokerId] = ("b1", "b2")

    def agree(link: Link):
        return link.i.known == link.j.known

    result = close(brokers=2, broker=Knowing, always=[agree])
    assert result.ok
    assert not refuted(result)


def test_an_event_that_a_subscriber_remembers_is_not_published_again():
    @dataclass(frozen=True)
    class Deduplicating(Subscriber):
        seen: frozenset[EventId] = frozenset()

        def accepted(self, e):
            return self if e in self.seen else replace(super().accepted(e), seen=self.seen | {e})

    result = close(subscriber=Deduplicating)
    assert not result["delivered"].failed
    assert any("s1 remembers an event in `seen`" in text for text in result.warnings)


def test_an_event_that_waits_in_a_new_field_is_seen():
    @dataclass(frozen=True)
    class Store(ArrowBroker):
        stored: tuple[EventId, ...] = ()

        def held(self, s):
            return self.stored

    def store(i, z, m, rules):
        return Reaction(replace(i, stored=(m.event,)))

    assert close(broker=Store, handlers={Pub: store})["no-stranded-event"].failed
