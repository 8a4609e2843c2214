"""A variant's message never vanishes without a word."""

from dataclasses import dataclass

import pytest

import roamcheck
from roamcheck import ModelError, variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg5_migrate, clients
from roamcheck.spec.messages import Filters, Mig, Pub
from roamcheck.spec.repaired import mftr_alg3_filters
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Send
from support.open_variants import AWAY, PUBLISH, check, scenario, violated


@dataclass(frozen=True)
class Ping:
    pass


def ignore(i, z, m, rules):
    return Reaction(i)


def pinging(receivers, **options):
    def on_mig(i, z, m, rules):
        i, sends = alg4.on_mig(i, z, m, rules)
        return Reaction(i, (*sends, *(Send(to, Ping()) for to in receivers(i))))

    return variant("mft-pubsub", handlers={Mig: on_mig, Ping: ignore}, **options)


def undeliverable(result):
    return [text for text in result.warnings if "never arrives" in text]


@pytest.fixture
def away(tmp_path):
    return scenario(tmp_path, AWAY)


@pytest.mark.parametrize(
    ("receivers", "count"),
    [(lambda i: [i.me], 1), (lambda i: ["b9"], 1), (lambda i: i.neighbours, 0)],
)
def test_only_a_message_without_a_link_is_warned_of(away, receivers, count):
    assert len(undeliverable(check(away, protocol=pinging(receivers)))) == count


def test_a_farewell_to_the_former_parent_is_no_answer():
    def migrate(i, b_o, b_n, rules):
        i, sends = alg5_migrate.migrate(i, b_o, b_n, rules)
        return Reaction(i, (*sends, Send(b_o, Ping())))

    protocol = variant("mft-pubsub", {alg5_migrate.migrate: migrate}, handlers={Ping: ignore})
    assert undeliverable(check("broker-migration", protocol=protocol))


def test_hunts_and_scopes_warn_too():
    options = {"protocol": pinging(lambda i: [i.me]), "brokers": 1, "kinds": ["client-move"]}
    assert undeliverable(roamcheck.hunt(**options, examples=3))
    assert undeliverable(roamcheck.check(**options))


def test_the_trace_shows_a_stray(away):
    def has_not_moved(broker: Broker):
        return all(stamp.t < 2 for _, stamp in broker.timestamps)

    result = check(away, protocol=pinging(lambda i: [i.me], always=[has_not_moved]))
    assert "to itself without a link, so it is lost" in str(result.traces["has_not_moved"])


def forwarding(receivers, message=None):
    """Return a variant whose brokers send each event, or `message`, to `receivers(i)`."""

    def on_pub(i, z, m, rules):
        return Reaction(i, tuple(Send(to, message or m) for to in receivers(i)))

    return variant("mft-pubsub", {alg1.on_pub: on_pub})


def next_hops(i):
    return [hop for _, hop, _ in i.routing]


SEARCHES = {
    "scenario": lambda protocol: check("client-migration-publish", protocol),
    "scope": lambda protocol: roamcheck.check(protocol=protocol, brokers=2, kinds=["client-move"]),
    "hunt": lambda protocol: roamcheck.hunt(
        protocol=protocol, brokers=2, examples=5, properties=["well-formed"]
    ),
}


@pytest.mark.parametrize("search", SEARCHES)
@pytest.mark.parametrize(
    "protocol",
    [
        forwarding(lambda i: i.publishers),
        forwarding(lambda i: i.neighbours, Filters(())),
        forwarding(lambda i: i.neighbours, Ping()),
    ],
    ids=["to a publisher", "a subscriber's message to a broker", "an undeclared message"],
)
def test_a_message_that_no_handler_takes_is_a_counterexample(search, protocol):
    text = str(SEARCHES[search](protocol).traces["no_exception"])
    assert "UnhandledMessage" in text
    assert "test_variant_sends.py:" in text


@pytest.mark.parametrize("receivers", [next_hops, lambda i: [None]], ids=["route", "None"])
def test_an_event_that_is_sent_without_a_link_can_be_lost(receivers):
    result = check("client-migration-publish", forwarding(receivers))
    assert "test_variant_sends.py:" in str(result.traces["delivered"])


@pytest.mark.parametrize("links", ["instant", "queued"])
def test_a_subscriber_may_publish_from_a_handler(tmp_path, links):
    def on_pub(s, m, rules):
        return clients.ClientReaction(s.accepted(m.event), (m,))

    protocol = variant("mft-pubsub", subscriber_handlers={Pub: on_pub})
    path = scenario(tmp_path, PUBLISH + 'subscribers.s2 = { at = "b2", filters = ["f1"] }\n')
    result = check(path, protocol, {"client-links": links}, max_states=200)
    assert "no-duplicate" in violated(result)


@pytest.mark.parametrize("links", ["instant", "queued"])
def test_a_hunt_replays_an_event_that_only_a_handler_publishes(links):
    def on_pub(s, m, rules):
        sends = () if m.event == "e3" else (Pub("e3"),)
        return clients.ClientReaction(s.accepted(m.event), sends)

    result = roamcheck.hunt(
        protocol=variant("mft-pubsub-r", subscriber_handlers={Pub: on_pub}),
        assumptions={"client-links": links},
        properties=["no-phantom"],
        brokers="1-2",
        examples=10,
    )
    assert (result.exit_code, result["no-phantom"].failed) == (1, True)


def test_a_publisher_with_an_acknowledged_link_ignores_a_message():
    def on_mig(i, z, m, rules):
        i, sends = mftr_alg3_filters.on_mig(i, z, m, rules)
        return Reaction(i, (*sends, *(Send(p, m) for p in i.publishers)))

    moves = {"brokers": 1, "kinds": ["client-move"], "max_states": 200}
    result = roamcheck.check(
        protocol=variant("mft-pubsub-r", {mftr_alg3_filters.on_mig: on_mig}),
        assumptions={"client-links": "instant"},
        reading={"acknowledged-links": "on"},
        **moves,
    )
    assert result.exit_code in (0, 3)  # it holds, or reaches `max_states`
    assert not violated(result)


@dataclass(frozen=True)
class Talkative(Broker):
    def unlinked(self, z):
        return Reaction(super().unlinked(z), ())


@pytest.mark.parametrize(
    "hook",
    [
        {"replace": {clients.detach: lambda s: clients.ClientReaction(s)}},
        {"broker": Talkative},
    ],
)
def test_a_hook_says_that_it_cannot_send(away, hook):
    with pytest.raises(ModelError, match="cannot send; return only the new state"):
        check(away, protocol=variant("mft-pubsub", **hook))
