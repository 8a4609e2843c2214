"""A variant with its own messages, fields and properties is checked like a bundled protocol."""

from __future__ import annotations

import json
import pickle
import random
import subprocess
import sys
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import pytest

import roamcheck
from roamcheck import Link, ModelError, SequenceNumber, UsageError, variant
from roamcheck.spec.algorithms import alg1_mobile_clients
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import EventId, Pub, SubscriberId
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Publisher, Send, Subscriber
from support.commands import roamcheck as run
from support.open_variants import AWAY, CUT, PUBLISH, check, scenario, violated

BASE = "mft-pubsub"


@dataclass(frozen=True)
class Parcel:
    event: EventId


@dataclass(frozen=True)
class Hello:
    pair: tuple[SubscriberId, int] = ("s1", 0)


@dataclass(frozen=True)
class Store(Broker):
    stored: tuple[EventId, ...] = ()

    def held(self, s):
        return self.stored


def ignore(i, z, m, rules):
    return Reaction(i)


def on_pub(i, z, m, rules):
    i, sends = alg1_mobile_clients.on_pub(i, z, Pub(m.event), rules)
    wrapped = (Send(to, Parcel(m.event) if to in i.neighbours else sent) for to, sent in sends)
    return Reaction(i, tuple(wrapped))


def store(i, y, m, rules):
    return Reaction(replace(i, stored=(*i.stored, m.event)))


def parcels(on_return=store, broker=Store, **more):
    handlers = {Pub: on_pub, Parcel: on_pub}
    return variant(BASE, handlers=handlers, returned={Parcel: on_return}, broker=broker, **more)


def sending(message, to="b1", **more):
    def send(i, z, m, rules):
        i, sends = alg1_mobile_clients.on_pub(i, z, m, rules)
        return Reaction(i, (*sends, Send(to, message)) if i.is_up(to) else sends)

    return variant(BASE, handlers={Pub: send, **more.pop("handlers", {})}, **more)


def nothing_stored(broker: Store):
    """No broker stores an event."""
    return f"{broker.me} has\n{broker.stored[0]}" if broker.stored else True


# ---- messages ------------------------------------------------------------------------------------


def test_a_new_carrier_returns_from_a_failed_link_and_waits_in_a_new_field(tmp_path):
    cut = scenario(tmp_path, CUT)
    result = check(cut, protocol=parcels(always=[nothing_stored]))
    assert violated(result) == {"nothing_stored"}
    assert "delivered" in violated(check(cut, protocol=parcels(on_return=None)))


def test_a_new_carrier_can_be_in_doubt(tmp_path):
    cut = scenario(tmp_path, CUT)
    system = roamcheck.load(cut, protocol=parcels(), assumptions={"in-flight": "doubtful"})
    model = system.builder().compiled[0]
    slot = next(slot for slot in model.layout.slots if slot.name == "in doubt b2→b1")
    assert [slot.append((), (m,)) for m in (Parcel("e1"), Hello())] == [(Parcel("e1"),), ()]


def test_a_graceful_close_keeps_a_new_carrier(tmp_path):
    loaded = roamcheck.load(scenario(tmp_path, CUT), protocol=parcels())
    config = loaded.config
    layout = replace(
        config, readings=config.readings.with_values({"old-link": "numbered"})
    ).layout()
    assert layout.after_graceful_close(Parcel("e1")) == Parcel("e1")
    assert layout.after_graceful_close(Hello()) != Hello()


def test_a_radio_that_loses_pub_loses_a_new_carrier(tmp_path):
    lossy = 'free = { losses = 1 }\nassume = { radio = "silent", lossy = ["PUB"] }\n'
    path = scenario(tmp_path, PUBLISH + lossy)
    result = check(path, protocol=parcels(), assumptions={"client-links": "instant"})
    assert "delivered" in violated(result)


def test_an_event_that_waits_in_a_new_field_can_be_stranded_in_a_hunt():
    protocol = variant(BASE, handlers={Pub: store}, broker=Store)
    options = {"properties": ["no-stranded-event"], "examples": 5, "first": True}
    assert violated(roamcheck.hunt(protocol=protocol, brokers=1, **options))


@pytest.mark.parametrize(
    ("protocol", "advice"),
    [
        (sending(Hello(("e1", 0)), handlers={Hello: ignore}), "add returned={Hello: function}"),
        (sending(Hello(("s1", 0.5)), handlers={Hello: ignore}), "Hello holds a float"),
    ],
)
def test_an_undeclared_message_is_an_error_with_the_line_to_add(tmp_path, protocol, advice):
    with pytest.raises(ModelError) as error:
        check(scenario(tmp_path, PUBLISH), protocol=protocol)
    assert advice in str(error.value)


@pytest.mark.parametrize(
    ("protocol", "advice"),
    [
        (sending(Hello()), "add handlers={Hello: function}"),
        (sending(Hello(), to="s1"), "add subscriber_handlers={Hello: function}"),
        (sending(Hello(), to="s1", handlers={Hello: ignore}), "add subscriber_handlers={Hello"),
    ],
)
def test_a_message_without_a_handler_is_a_counterexample_with_advice(tmp_path, protocol, advice):
    result = check(scenario(tmp_path, PUBLISH), protocol=protocol)
    assert advice in " ".join(str(result.traces["no_exception"]).split())


def test_each_position_of_a_tuple_has_its_own_type(tmp_path):
    path = scenario(tmp_path, PUBLISH)
    for name, expected in (("s1", set()), ("s9", {"well-formed"})):
        protocol = sending(Hello((name, 7)), handlers={Hello: ignore})
        assert violated(check(path, protocol=protocol)) == expected


def test_a_subscriber_handles_a_new_message(tmp_path):
    def on_parcel(s, m, rules):
        return ClientReaction(s.accepted(m.event))

    protocol = sending(
        Parcel("e1"), to="s1", subscriber_handlers={Parcel: on_parcel}, returned={Parcel: None}
    )
    result = check(scenario(tmp_path, PUBLISH), protocol=protocol)
    assert violated(result) == {"no-duplicate"}


# ---- classes -------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Listed(Broker):
    seen: list[str] = ()


@dataclass(frozen=True)
class Uncompared(Broker):
    seen: int = field(default=0, compare=False)


@dataclass(frozen=True)
class Amnesiac(Subscriber):
    def __post_init__(self):
        object.__setattr__(self, "owed", ())


@dataclass(frozen=True)
class Hiding(Subscriber):
    owed = property(lambda self: ())


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"handlers": {Parcel: ignore}}, "returned={Parcel: function}"),
        ({"returned": {Parcel: ignore}}, "add handlers={Parcel"),
        ({"returned": {Pub: None}}, "Pub carries an event"),
        ({"handlers": {Hello: ignore}, "returned": {Hello: ignore}}, "`event: EventId`"),
        ({"handlers": {Hello: lambda i: i}}, "a plain def of (i, z, m, rules)"),
        ({"handlers": {"HELLO": ignore}}, "@dataclass(frozen=True)"),
        ({"handlers": [ignore]}, "expected handlers="),
        ({"broker": Subscriber}, "subclass of Broker"),
        ({"broker": Listed}, "Listed.seen is a list"),
        ({"broker": Uncompared}, "compare=False"),
        ({"subscriber": Amnesiac}, "its own __post_init__"),
        ({"subscriber": Hiding}, "Hiding.owed hides a field"),
        ({"hops": "no"}, "True or False"),
        ({"always": [nothing_stored]}, "annotate it with Broker"),
        ({"always": [3]}, "not a property"),
    ],
)
def test_bad_declarations_are_refused(options, problem):
    with pytest.raises(UsageError) as error:
        variant(BASE, **options)
    assert problem in str(error.value)


CALLS = []


@pytest.mark.parametrize("name", ["fresh", "settled", "unlinked", "joined_by", "enqueued", "held"])
def test_a_method_must_be_pure(tmp_path, name):
    original = getattr(Broker, name)

    def method(self, *arguments):
        CALLS.append(name)
        return self(*arguments[:-1]) if name == "fresh" else original(self, *arguments)

    members = {name: classmethod(method) if name == "fresh" else method, "__module__": __name__}
    impure = dataclass(frozen=True)(type("Impure", (Broker,), members))
    with pytest.raises(ModelError, match=r"Impure.*CALLS"):
        check(scenario(tmp_path, AWAY), protocol=variant(BASE, broker=impure))


def test_the_method_of_a_subscriber_must_be_pure(tmp_path):
    @dataclass(frozen=True)
    class Moody(Subscriber):
        def accepted(self, e):
            return Subscriber.accepted(self, e) if random.random() < 0.5 else self

    with pytest.raises(ModelError, match=r"Moody\.accepted"):
        check(scenario(tmp_path, PUBLISH), protocol=variant(BASE, subscriber=Moody))


def test_only_a_step_that_depends_on_the_order_of_a_new_field_gets_a_warning(tmp_path):
    @dataclass(frozen=True)
    class Knowing(Broker):
        known: frozenset[str] = frozenset("xy")
        last: str = ""

    def counts(i, z, m, rules):
        return alg1_mobile_clients.on_pub(replace(i, last=str(len([*i.known]))), z, m, rules)

    def picks(i, z, m, rules):
        return alg1_mobile_clients.on_pub(replace(i, last=[*i.known][-1]), z, m, rules)

    protocols = (variant(BASE, handlers={Pub: f}, broker=Knowing) for f in (counts, picks))
    results = (check(scenario(tmp_path, PUBLISH), protocol=each) for each in protocols)
    assert [[each.code for each in result.warnings] for result in results] == [[], ["set-order"]]


def test_the_digest_covers_methods_defaults_and_annotations():
    def design(default=0, hint=int, result=()):
        members = {"n": default, "__annotations__": {"n": hint}, "held": lambda self, s: result}
        cls = type("Mine", (Broker,), members | {"__module__": __name__})
        return variant(BASE, broker=dataclass(frozen=True)(cls)).digest()

    assert design() == design()
    assert len({design(), design(default=1), design(hint=SequenceNumber), design(result=(1,))}) == 4


# ---- properties ----------------------------------------------------------------------------------


def no_parcel_forward(link: Link):
    assert not link.forward, "something is on its way"


def at_most(subscriber: Subscriber, limit):
    return len(subscriber.received) <= limit


def has_not_published(client: Subscriber | Publisher):
    return not client.published


@pytest.mark.parametrize(
    ("function", "name"),
    [
        (no_parcel_forward, "no_parcel_forward"),  # from b2 to b1, so against the order of names
        (partial(at_most, limit=0), "at_most_limit_0"),
        (has_not_published, "has_not_published"),
        (lambda s1: not s1.received, "lambda_1"),
        (lambda net: not net.in_flight, "lambda_1"),
    ],
)
def test_a_property_has_the_signatures_of_a_network(tmp_path, function, name):
    protocol = variant(BASE, always=[function])
    assert violated(check(scenario(tmp_path, PUBLISH), protocol=protocol)) == {name}


def test_a_hunt_checks_own_properties_after_steps_and_at_the_start():
    def lonely(broker: Broker):
        return not broker.neighbours

    for options in ({"always": [no_parcel_forward]}, {"when_quiescent": [lonely]}):
        protocol = variant("mft-pubsub-r", **options)
        result = roamcheck.hunt(protocol=protocol, brokers=2, examples=3, first=True)
        assert violated(result) == {protocol.definition.properties[0].name}
    assert result.traces["lonely"].length == 0


@pytest.mark.parametrize("function", [lambda net: None, lambda net: 1, lambda net: 1 / 0])
def test_a_faulty_property_is_an_error_and_no_verdict(tmp_path, function):
    with pytest.raises(ModelError, match="the property lambda_1"):
        check(scenario(tmp_path, PUBLISH), protocol=variant(BASE, always=[function]))


def test_a_property_that_hangs_is_stopped(tmp_path, monkeypatch):
    def spins(net):
        for _ in range(10**9):
            pass

    monkeypatch.setenv("ROAMCHECK_HANDLER_TIMEOUT", "0.3")
    with pytest.raises(ModelError, match="spins did not return"):
        check(scenario(tmp_path, PUBLISH), protocol=variant(BASE, always=[spins]))


def test_a_property_must_be_pure(tmp_path):
    def writes(net):
        return (tmp_path / "log").write_text("seen") > 0

    with pytest.raises(ModelError, match="writes"):
        check(scenario(tmp_path, PUBLISH), protocol=variant(BASE, always=[writes]))
    assert not (tmp_path / "log").exists()


# ---- files and processes -------------------------------------------------------------------------

FILE = """\
from __future__ import annotations
from dataclasses import dataclass, replace
from roamcheck import SequenceNumber, variant
from roamcheck.spec.messages import Pub, SubscriberId
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Send

@dataclass(frozen=True)
class Ping:
    t: SequenceNumber

@dataclass(frozen=True, slots=True)
class Pinged(Broker):
    pings: tuple[tuple[SubscriberId, SequenceNumber], ...] = ()

def on_pub(i, z, m, rules):
    return Reaction(i, tuple(Send(b, Ping(1)) for b in i.neighbours))

def on_ping(i, z, m, rules):
    return Reaction(replace(i, pings=(("s1", m.t),)))

def unpinged(broker: Pinged):
    return not broker.pings

protocol = variant(
    "mft-pubsub", handlers={Pub: on_pub, Ping: on_ping}, broker=Pinged, always=[unpinged]
)
"""


def test_a_trace_has_the_new_messages_and_fields(tmp_path):
    path = scenario(tmp_path, PUBLISH)
    (tmp_path / "pings.py").write_text(FILE)
    assert run("check", path, "--protocol", "pings.py", cwd=tmp_path).returncode == 1
    (trace,) = tmp_path.glob("*/*.unpinged.jsonl")
    header, *steps = map(json.loads, trace.read_text().splitlines())
    assert header["format"] == "roamcheck-trace/6"
    assert steps[-1]["message"] == {"kind": "PING", "fields": {"t": 1}}
    done = run("replay", trace, "--protocol", "pings.py", cwd=tmp_path)
    assert done.returncode == 0
    assert "PING(t=1)" in done.stdout
    assert "pings(s1)" in done.stdout
    done = run("replay", trace, "--protocol", BASE, cwd=tmp_path)
    assert done.returncode == 2
    assert "no property unpinged" in " ".join(done.stderr.split())


def test_declarations_reach_a_process_without_the_file(tmp_path):
    pytest.importorskip("pyspark")
    source = tmp_path / "pings.py"
    source.write_text(FILE)
    system = roamcheck.load(scenario(tmp_path, PUBLISH), protocol=str(source))
    shipped = pickle.dumps(system.config.variant)
    source.unlink()
    script = """
import pickle, sys, roamcheck
from roamcheck.checker.papers.normal.numbers import field_walks
protocol = pickle.load(sys.stdin.buffer)
print([field_walks(cls)[-1][0] for cls in protocol.extension.classes])
result = roamcheck.check(roamcheck.load("small.toml", protocol=protocol))
print("PING(t=1)" in str(result.traces["unpinged"]))
"""
    command = [sys.executable, "-c", script]
    done = subprocess.run(
        command, input=shipped, capture_output=True, cwd=Path(tmp_path), check=False
    )
    assert done.stdout.decode().splitlines() == ["['t', 'pings']", "True"], done.stderr.decode()


def test_a_hunt_shows_the_messages_in_flight_to_a_property_of_the_net():
    def silent(net):
        return not net.in_flight

    options = {"properties": ["silent"], "examples": 3, "first": True, "strategy": "swarm"}
    result = roamcheck.hunt(protocol=variant(BASE, always=[silent]), brokers=2, **options)
    assert result["silent"].failed
