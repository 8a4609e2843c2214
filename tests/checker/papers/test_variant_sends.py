"""A variant's message never vanishes without a word."""

from dataclasses import dataclass

import pytest

import roamcheck
from roamcheck import ModelError, variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg5_migrate, clients
from roamcheck.spec.messages import Mig
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Send
from support.open_variants import AWAY, check, scenario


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


def strays(result):
    return [text for text in result.warnings if "never arrives" in text]


@pytest.fixture
def away(tmp_path):
    return scenario(tmp_path, AWAY)


@pytest.mark.parametrize(
    ("receivers", "count"),
    [(lambda i: [i.me], 1), (lambda i: ["b9"], 1), (lambda i: i.neighbours, 0)],
)
def test_only_a_message_without_a_link_is_warned_of(away, receivers, count):
    assert len(strays(check(away, protocol=pinging(receivers)))) == count


def test_a_farewell_to_the_former_parent_is_no_answer():
    def migrate(i, b_o, b_n, rules):
        i, sends = alg5_migrate.migrate(i, b_o, b_n, rules)
        return Reaction(i, (*sends, Send(b_o, Ping())))

    protocol = variant("mft-pubsub", {alg5_migrate.migrate: migrate}, handlers={Ping: ignore})
    assert strays(check("broker-migration", protocol=protocol))


def test_hunts_and_scopes_warn_too():
    options = {"protocol": pinging(lambda i: [i.me]), "brokers": 1, "kinds": ["client-move"]}
    assert strays(roamcheck.search(**options, examples=3))
    assert strays(roamcheck.check(**options))


def test_the_trace_shows_a_stray(away):
    def has_not_moved(broker: Broker):
        return all(stamp.t < 2 for _, stamp in broker.timestamps)

    result = check(away, protocol=pinging(lambda i: [i.me], always=[has_not_moved]))
    assert "to itself without a link, so it is lost" in str(result.traces["has_not_moved"])


@dataclass(frozen=True)
class Talkative(Broker):
    def unlinked(self, z):
        return Reaction(super().unlinked(z), ())


@pytest.mark.parametrize(
    "hook",
    [
        {"on_link_down": lambda i, z, rules: (i, [])},
        {"replace": {clients.detach: lambda s: clients.ClientReaction(s)}},
        {"broker": Talkative},
    ],
)
def test_a_hook_says_that_it_cannot_send(away, hook):
    with pytest.raises(ModelError, match="cannot send; return only the new state"):
        check(away, protocol=variant("mft-pubsub", **hook))
