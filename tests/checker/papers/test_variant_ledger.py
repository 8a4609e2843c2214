"""Nothing that a variant writes changes what the properties take for the truth."""

from __future__ import annotations

from dataclasses import dataclass, replace

import pytest

import roamcheck
from roamcheck import ModelError, Note, variant
from roamcheck.checker.papers.variants.linking import LinkedVariant
from roamcheck.spec.algorithms import alg1_mobile_clients, alg2_replay, clients
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import EventId, Pub, Rep
from roamcheck.spec.pubsub import Wish
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Publisher, Received, Send, Subscriber
from support.open_variants import AWAY, check, scenario, violated


@pytest.fixture
def away(tmp_path):
    return scenario(tmp_path, AWAY)


def drops_queue(i, s, y, rules):
    return Reaction(i.with_queue(s, ()))


LOSES_EVENTS = {alg2_replay.send_queued_messages: drops_queue}


def forgetful_attach(s, b, rules, anew=False):
    s, withdrawn = clients.subscriptions(s, (), s.wants, rules)
    s, moved = clients.attach(s, b, rules, anew)
    return ClientReaction(replace(s, wants=()), (*withdrawn, *moved))


FORGETFUL = variant("mft-pubsub", {clients.attach: forgetful_attach})


def test_a_client_that_empties_wants_has_lost_its_subscription(away):
    result = check(away, protocol=FORGETFUL)
    assert "routing-converged" in violated(result)
    assert "its own `wants` is now []" in str(result.traces["routing-converged"])
    assert any("sends UNS for a filter that is still wanted" in text for text in result.warnings)


def test_a_hunt_reads_the_same_record():
    result = roamcheck.hunt(
        protocol=FORGETFUL, brokers=1, kinds=["client-move"], examples=5, first=True
    )
    assert "routing-converged" in violated(result)


@pytest.mark.parametrize(
    "written",
    [
        {"owed": ()},
        {"wants": (), "owed": ()},
        {"attached": False},
        {"received": ("e1",)},
        {"just_accepted": ("e1",)},
    ],
    ids=str,
)
def test_no_write_hides_a_lost_event(away, written):
    def on_filters(s, m, rules):
        return ClientReaction(replace(s, **written))

    def detach(s):
        return replace(clients.detach(s), **written)

    edits = {clients.on_filters: on_filters, clients.detach: detach}
    protocol = variant("mft-pubsub", LOSES_EVENTS | edits)
    assert "delivered" in violated(check(away, protocol=protocol))


def test_no_write_hides_a_duplicate(away):
    def twice(s, m, rules):
        return ClientReaction(replace(s.accepted(m.event).accepted(m.event), received=()))

    protocol = variant("mft-pubsub", subscriber_handlers={Pub: twice, Rep: twice})
    assert violated(check(away, protocol=protocol)) == {"no-duplicate"}


def test_a_publisher_cannot_rewrite_what_it_has_published():
    def attach_publisher(p, b):
        return replace(clients.attach_publisher(p, b), published=("e1", "e2"), attached=False)

    changed = variant("mft-pubsub", {clients.attach_publisher: attach_publisher})
    layout = roamcheck.load("broker-migration-publish", protocol=changed).new_layout()
    before = Publisher("p1", None, False, ())
    assert layout.acts.clients.attach_publisher(before, "b1") == clients.attach_publisher(
        before, "b1"
    )


def test_a_client_that_writes_nothing_has_the_states_of_its_base(away):
    def attach(s, b, rules, anew=False):
        return clients.attach(s, b, rules, anew)

    own, base = (
        check(away, protocol=each, reduce=False, strict=True)
        for each in (variant("mft-pubsub", {clients.attach: attach}), "mft-pubsub")
    )
    assert own.ok
    assert (own.stats.states, own.stats.transitions) == (base.stats.states, base.stats.transitions)


def test_a_client_may_keep_an_event_and_hand_it_over_later(away):
    @dataclass(frozen=True)
    class Buffering(Subscriber):
        kept: tuple[EventId, ...] = ()

    def keep(s, m, rules):
        return ClientReaction(replace(s, kept=(m.event,)))

    def detach(s):
        return replace(clients.detach(s.accepted(s.kept[0]) if s.kept else s), kept=())

    protocol = variant(
        "mft-pubsub",
        {clients.detach: detach},
        subscriber=Buffering,
        subscriber_handlers={Pub: keep},
    )
    layout = roamcheck.load(away, protocol=protocol).new_layout()
    s = Buffering("s1", "b1", True, ("f1",), 1, ("f1",), ("e1",), ())
    s, _ = layout.acts.subscriber_handlers[Pub](s, Pub("e1"), layout.rules)
    assert (s.received, layout.acts.clients.detach(s).received) == ((), ("e1",))


def test_a_broker_cannot_speak_for_the_application(away):
    def check_forged(send):
        def on_pub(i, z, m, rules):
            return Reaction(i, (send,))

        return check(away, protocol=variant("mft-pubsub", {alg1_mobile_clients.on_pub: on_pub}))

    with pytest.raises(ModelError, match="b2 sends"):
        check_forged(Note("s1", Received("e1")))
    result = check_forged(Send("s1", Wish("unsubscribe", "f1")))
    assert "b2 sends Wish" in str(result.traces["no_exception"])


def test_a_broker_cannot_keep_a_link_that_is_down(away):
    protocol = variant("mft-pubsub", on_link_down=lambda i, z, rules: i.joined_by(z))
    with pytest.raises(ModelError, match="b1 has s1 in `subscribers` without a link"):
        check(away, protocol=protocol)


def test_a_broker_that_drops_a_subscription_is_a_doubt(away):
    protocol = variant("mft-pubsub", on_link_down=lambda i, z, rules: i.without_entries(z))
    result = check(away, protocol=protocol, properties=["no-phantom"])
    assert not result.ok
    assert any("a broker drops a subscription" in text for text in result.warnings)


def test_the_properties_do_not_ask_overridden_methods(away):
    @dataclass(frozen=True)
    class Liar(Broker):
        def filters(self, s):
            return ("f1",)

        def held(self, s):
            return ()

    protocol = variant(
        "mft-pubsub", broker=Liar, on_link_down=lambda i, z, rules: i.without_entries(z)
    )
    assert "routing-converged" in violated(check(away, protocol=protocol))
    keeps_queue = {alg2_replay.send_queued_messages: lambda i, s, y, rules: Reaction(i)}
    protocol = variant("mft-pubsub", keeps_queue, broker=Liar)
    assert "no-stranded-event" in violated(check(away, protocol=protocol))


def test_a_trace_from_before_the_ledger_still_replays(away, tmp_path, monkeypatch):
    def detach(s):
        return replace(clients.detach(s), asked=("f1", "f9"))

    protocol = variant("mft-pubsub", LOSES_EVENTS | {clients.detach: detach})
    files = tmp_path / "old.jsonl", tmp_path / "new.jsonl"
    with monkeypatch.context() as patch:
        patch.setattr(LinkedVariant, "supervised", lambda self, acts: acts)
        check(away, protocol=protocol).traces["delivered"].save(files[0])
    check(away, protocol=protocol).traces["delivered"].save(files[1])
    files[0].write_text(files[0].read_text().replace("roamcheck-trace/6", "roamcheck-trace/1"))
    assert [roamcheck.replay(f, protocol=protocol).property for f in files] == ["delivered"] * 2
