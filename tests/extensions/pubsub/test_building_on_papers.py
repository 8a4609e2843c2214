"""Subclasses and variants of the bundled protocols, before the judge."""

import random
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

import pytest

from roamcheck import check, pubsub, variant
from roamcheck.nodes.errors import ModelError
from roamcheck.spec import state
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import clients
from roamcheck.spec.rules import Reaction

ORDERED = Path(__file__).parents[3] / "examples" / "rivals" / "ordered.py"
TINY = {"brokers": 1, "moves": 0, "events": 1, "topics": "a"}
CALLS = []


def violated(result):
    names = "no_loss", "no_duplicate", "no_phantom", "in_order"
    return {name for name in names if not result[name].ok}


def drops(i, z, m, rules):
    return Reaction(replace(i, routing=()))


def doubles(i, z, m, rules):
    i, sends = alg1.on_pub(i, z, m, rules)
    return Reaction(i, sends * 2)


def counts(i, z, m, rules):
    CALLS.append(m)
    return alg1.on_pub(i, z, m, rules)


def tosses(i, z, m, rules):
    return alg1.on_pub(i, z, m, rules) if random.random() < 2 else Reaction(i)


def silent(s, b, rules, anew=False):
    return clients.attach(s, b, rules, anew)._replace(sends=())


@dataclass(frozen=True)
class Wary(state.Subscriber):
    def accepted(self, e):
        return self if e in self.received else super().accepted(e)


class Wrapped(NamedTuple):
    event: str
    extra: object = 0


def wrapping(protocol, wrap=Wrapped):
    broker, subscriber = pubsub.bundled_classes(protocol)

    class Broker(broker):
        def on_publish(self, event):
            super().on_publish(wrap(event))

    class Subscriber(subscriber):
        def deliver(self, wrapped):
            super().deliver(wrapped.event)

    return pubsub.model(Broker, Subscriber, **TINY)


def test_the_ordered_repair_keeps_the_order_that_the_repair_does_not():
    sizes = {"brokers": 1, "kinds": "reconnect", "moves": 1, "topics": "a"}
    assert violated(check(pubsub.bundled("mft-pubsub-r", **sizes))) == {"in_order"}
    assert check(ORDERED, params=sizes).ok


@pytest.mark.parametrize(
    ("changes", "subscriber", "expected"),
    [
        ({alg1.on_pub: drops}, None, {"no_loss"}),
        ({clients.attach: silent}, None, {"no_loss"}),
        ({alg1.on_pub: doubles}, None, {"no_duplicate"}),
        ({alg1.on_pub: doubles}, Wary, set()),
    ],
)
def test_a_variant_runs_in_place_of_its_base(changes, subscriber, expected):
    protocol = variant("phoenix", changes, subscriber=subscriber)
    for model in (pubsub.bundled(protocol, **TINY), wrapping(protocol)):
        result = check(model)
        assert violated(result) == expected
        assert "`delivered`" not in str(result.warnings)


@pytest.mark.parametrize(("function", "text"), [(counts, "CALLS"), (tosses, "random")])
def test_a_variant_stays_under_its_guards(function, text):
    with pytest.raises(ModelError, match=text):
        check(pubsub.bundled(variant("phoenix", {alg1.on_pub: function}), **TINY))


def test_a_property_of_a_variant_is_not_dropped_in_silence():
    def has_no_routes(i: state.Broker):
        return not i.routing

    result = check(pubsub.bundled(variant("phoenix", always=[has_no_routes]), **TINY))
    assert "is not checked in a pubsub model" in str(result.warnings)


def test_a_trace_shows_records_in_messages_and_queues():
    result = check(wrapping("phoenix"), params={"moves": 1, "events": 2}, properties=["in_order"])
    text = str(result["in_order"].trace)
    assert "PUB((e2:a@b1, 0))" in text
    assert "from [] to [(e1:a@b1, 0)]" in text


def test_a_shipped_model_keeps_its_variant():
    pytest.importorskip("pyspark")
    from roamcheck.checker.cluster.pickling import pickle_object

    original = pubsub.bundled(variant("phoenix", {clients.attach: silent}), **TINY)
    model, project = pickle_object(original).restore()
    with project.imports():
        assert violated(check(model)) == {"no_loss"}


@pytest.mark.parametrize("wrap", [lambda e: (e, 1), lambda e: Wrapped(e, [])])
def test_a_record_must_be_immutable_and_name_its_event(wrap):
    with pytest.raises(ModelError, match="immutable record"):
        check(wrapping("phoenix", wrap))


@pytest.mark.parametrize(("typo", "meant"), [("topic", "topics"), ("mig_stp", "mig_stop")])
def test_a_misspelt_keyword_may_be_a_reading_or_a_parameter(typo, meant):
    with pytest.raises(ModelError, match=f"bundled takes no `{typo}`.*{meant}"):
        pubsub.bundled("phoenix", **{typo: "a"})
