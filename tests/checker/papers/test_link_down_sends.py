"""What a variant's `on_link_down` sends is delivered, in every kind of search."""

from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import ModelError, variant
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.compiled import reduced_search
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import Numbered, Turn
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support.open_variants import CUT, check, scenario, violated

REPAIR = "mft-pubsub-r"


@dataclass(frozen=True)
class Alarm:
    pass


@dataclass(frozen=True)
class Alarmed(ArrowBroker):
    alarms: tuple[str, ...] = ()  # the senders of the last two, in order


def is_calm(i: Alarmed):
    return not i.alarms


def alarm(i, z, rules):
    sends = tuple(Send(to, Alarm()) for to in (*i.neighbours, *i.subscribers))
    return Reaction(turns.on_link_down(i, z, rules), sends)


def on_alarm(i, z, m, rules):
    return Reaction(replace(i, alarms=(*i.alarms[-1:], z)))


def alarming(**options):
    options["subscriber_handlers"] = {Alarm: lambda s, m, rules: ClientReaction(s, (m,))}
    return variant(
        REPAIR, broker=Alarmed, on_link_down=alarm, handlers={Alarm: on_alarm}, **options
    )


def turn_wrongly(i, z, rules):
    wrong = Turn(tuple(Numbered(s, 1) for s in i.known()))
    return Reaction(turns.on_link_down(i, z, rules), tuple(Send(b, wrong) for b in i.neighbours))


@pytest.mark.parametrize(
    "options", [{}, {"world": "ideal"}, {"assumptions": {"client-links": "instant"}}]
)
@pytest.mark.parametrize("name", ["crash-durable", "blinking-link"])
def test_reduction_prunes_but_keeps_the_quiescent_states(monkeypatch, name, options):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 10)  # reduce even a small search
    monkeypatch.setattr(reduced_search, "MAX_FULLY_EXPANDED_RATIO", 2)
    system = roamcheck.load(name, protocol=alarming(when_quiescent=[is_calm]), **options)
    reduced, full = (
        roamcheck.check(system, properties=["is_calm"], reduce=reduce) for reduce in (True, False)
    )
    assert reduced.stats.states < full.stats.states
    assert reduced.stats.quiescent == full.stats.quiescent
    assert violated(reduced) == violated(full) == {"is_calm"}


def test_a_replacement_of_the_repairs_function_may_send_too():
    protocol = variant(REPAIR, {turns.on_link_down: turn_wrongly})
    assert "arrow" in violated(check("client-migration", protocol, properties=["arrow"]))


def test_a_crashing_broker_sends_nothing(tmp_path):
    path = scenario(
        tmp_path, 'moves = [{ id = "down", do = "crash", broker = "b1", state = "durable" }]\n'
    )
    assert not violated(check(path, alarming(always=[is_calm])))


def test_a_scope_delivers_what_is_sent_when_the_publisher_leaves():
    protocol = alarming(always=[is_calm])
    result = roamcheck.check(brokers=2, kinds=["publisher-move"], protocol=protocol, workers=1)
    assert violated(result) == {"is_calm"}
    assert result.scopes[0].eventless_reply == "ALARM"


def test_a_plain_pair_is_refused(tmp_path):
    protocol = variant(REPAIR, on_link_down=lambda i, z, rules: (i, []))
    with pytest.raises(ModelError, match=r"on_link_down must return Reaction\(broker, sends\)"):
        check(scenario(tmp_path, CUT), protocol)
