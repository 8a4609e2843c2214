"""A loss is the first clue if the violation needs it, and no clue if it does not."""

import re
import shlex
from dataclasses import dataclass

import pytest

import roamcheck
from roamcheck import Inject, Network, Node
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.messages import Mig
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support.commands import roamcheck as run

REPAIR = "mft-pubsub-r"


def losses_of(trace):
    return [step.number for step in trace.steps if step.action == "lose"]


def assert_loss_comes_first(trace):
    steps = [clue.step for clue in trace.clues]
    assert steps[0] in losses_of(trace)
    assert steps[0] == min(steps) == trace.marked(None, 0, 0).marked_step
    assert re.search("is lost|radio loses", trace.clues[0].text)
    assert "route" not in {clue.kind for clue in trace.clues}


@pytest.mark.parametrize("radio", ["silent:1", "detected:1"])
@pytest.mark.parametrize(
    ("scenario", "kind"),
    [
        ("client-then-broker", "(MIG)"),
        ("client-then-broker", "(TURN)"),
        ("broker-migration-publish", "(BMIG)"),
        ("subscribe-here-then-there", "(SUB)"),
        ("unsubscribe-then-move", "(UNS)"),
    ],
)
def test_each_kind_of_lost_message_is_the_first_clue(scenario, kind, radio):
    result = roamcheck.check(scenario, protocol=REPAIR, radio=radio)
    traces = [trace for trace in result.traces.values() if losses_of(trace)]
    for trace in traces:
        assert_loss_comes_first(trace)
    assert any(kind in trace.clues[0].text for trace in traces)


@pytest.mark.parametrize(
    ("scenario", "fate"),
    [("loss-silent-event", "is lost"), ("loss-detected", "and it goes back")],
)
def test_a_lost_event_is_the_first_clue(scenario, fate):
    trace = roamcheck.check(scenario, properties="delivered").traces["delivered"]
    assert_loss_comes_first(trace)
    assert "the event" in trace.clues[0].text
    assert trace.clues[0].text.endswith(fate)


def test_a_loss_is_blamed_although_the_protocol_would_fail_in_another_way():
    result = roamcheck.check("client-then-broker", radio="silent:2", properties="delivered")
    trace = result.traces["delivered"]
    needed, needless = losses_of(trace)
    assert (trace.clues[0].step, "(MIG)" in trace.clues[0].text) == (needed, True)
    assert needless not in {clue.step for clue in trace.clues}


def test_the_findings_of_a_scope_blame_their_losses():
    result = roamcheck.check(protocol=REPAIR, radio="silent", brokers=1)
    traces = [trace for trace in result.traces.values() if losses_of(trace)]
    assert traces
    for trace in traces:
        assert_loss_comes_first(trace)


def test_the_findings_of_a_hunt_blame_their_losses():
    result = roamcheck.hunt(protocol=REPAIR, radio="detected:2", brokers=3, examples=6, seed=1)
    assert result.traces
    for trace in result.traces.values():
        assert_loss_comes_first(trace)


@dataclass(frozen=True)
class Relayed:
    news: Mig


def relay_news(i, z, m, rules):
    after, sends = alg4.on_mig(i, z, m, rules)
    wrapped = (Send(to, Relayed(each) if isinstance(each, Mig) else each) for to, each in sends)
    return Reaction(after, tuple(wrapped))


def on_relayed(i, z, m, rules):
    return relay_news(i, z, m.news, rules)


def test_a_lost_message_of_a_variant_is_the_first_clue():
    changes = {"replace": {alg4.on_mig: relay_news}, "handlers": {Relayed: on_relayed}}
    options = {"radio": "silent:1", "client_links": "instant", "properties": "routing-converged"}
    protocol = roamcheck.variant("mft-pubsub", **changes)
    [trace] = roamcheck.check("client-migration", protocol=protocol, **options).traces.values()
    assert_loss_comes_first(trace)
    assert "RELAYED" in trace.clues[0].text


class Sender(Node):
    def __init__(self):
        self.sent = []

    def receive(self, sender, order):
        self.sent.append(order)
        self.send("lift", order)


class Lift(Node):
    def __init__(self):
        self.orders = []

    def receive(self, sender, order):
        self.orders.append(order)


class Chatty(Lift):
    """It ignores "pick". To lose a ping is quicker than to handle it and its answer."""

    def receive(self, sender, order):
        self.orders.append("ping")
        self.send("log", order)


def fleet(lift, orders, condition, **options):
    nodes = {"gateway": Sender(), "lift": lift, "log": Lift()}
    links = [("gateway", "lift"), ("lift", "log")]
    moves = [[Inject("gateway", order) for order in orders]]
    network = Network(nodes, links, moves, eventually_always=[condition], **options)
    [trace] = roamcheck.check(network).traces.values()
    return trace


def picks(gateway, lift):
    return "pick" in lift.orders


@pytest.mark.parametrize("options", [{}, {"order": "any"}, {"latency": (1, 2)}])
def test_a_lost_message_of_a_network_is_the_first_clue(options):
    assert_loss_comes_first(fleet(Lift(), ["pick"], picks, losses=1, **options))


def test_only_the_needed_one_of_two_losses_is_blamed():
    trace = fleet(Lift(), ["pick", "ping"], picks, losses=2)
    assert_loss_comes_first(trace)
    assert "pick" in trace.clues[0].text
    assert not any("ping" in clue.text and "is lost" in clue.text for clue in trace.clues)


def test_two_losses_that_are_both_needed_are_both_blamed():
    trace = fleet(Lift(), ["pick", "pick"], picks, losses=2)
    assert [clue.step for clue in trace.clues] == losses_of(trace)


def test_a_loss_that_only_shortens_the_trace_is_not_blamed():
    trace = fleet(Chatty(), ["ping"], picks, losses=1)
    assert losses_of(trace)
    assert not {clue.step for clue in trace.clues} & {*losses_of(trace)}


def test_one_of_two_losses_that_each_suffice_is_blamed():
    def all_logged(log):
        return len(log.orders) == 2

    trace = fleet(Chatty(), ["pick", "drop"], all_logged, losses=2)
    assert len(losses_of(trace)) == 2
    assert_loss_comes_first(trace)


@pytest.mark.parametrize(
    "words",
    [
        "check client-then-broker --radio silent:1",
        "check client-then-broker --radio detected:1 --reading acknowledged-links=off",
        "check --brokers 1 --radio silent --first",
        "hunt --brokers 2 --radio silent:1 --seeds 20 --seed 1 --first",
    ],
)
def test_help_leads_from_a_loss_to_acknowledged_links(words):
    failed = run(*words.split(), "--protocol", REPAIR)
    assert failed.returncode == 1
    assert ".jsonl" in failed.stdout.partition("FAILED")[2]
    _, *command = shlex.split(failed.stdout.partition("help:")[2].splitlines()[-1])
    assert command[-2:] == ["--reading", "acknowledged-links=on"]
    assert run(*command).returncode == 0


def test_a_failure_without_a_loss_gets_no_advice_on_links():
    failed = run("check", "crash-volatile", "--protocol", REPAIR, "--property", "delivered")
    assert "roamcheck replay" in failed.stdout.partition("help:")[2]
