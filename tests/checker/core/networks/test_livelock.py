"""`when_quiescent` does not pass in silence if it is false in a cycle that never rests."""

from unittest.mock import Mock, create_autospec

import pytest

import roamcheck as api
from roamcheck import ALL, IN_RANGE, Heal, LinkDown, LinkUp, Network, Node, Partition, counter
from roamcheck.checker.core import check_network as check
from roamcheck.checker.core.networks import livelock
from roamcheck.model.classes import lowering
from support.lazy_names import patch_everywhere

PAIR = {"n00": ["n01"], "n01": ["n00"]}


class Radio(Node):
    def __init__(self, mode):
        self.leader, self.mode = self.name, mode
        self.number = counter() if mode == "counts" else 0

    def start(self):
        self.set_timer("beacon", 1)

    def timeout(self, name):
        self.send(IN_RANGE, self.leader)
        self.set_timer("beacon", 1)
        if self.mode == "flaps":
            self.leader = self.name

    def receive(self, sender, leader):
        if self.mode in ("listens", "flaps"):
            self.leader = min(self.leader, leader)
        if self.mode == "counts":
            self.number += 1


def agree(net):
    return all(net.nodes[a].leader == net.nodes[b].leader for a, b in net.links)


def beacons(mode, properties=(agree,), **options):
    def network(graph=PAIR):
        nodes = {name: Radio(mode) for name in graph}
        moves = {"may": [LinkUp, LinkDown], "at_most": 2}
        return Network(
            nodes, graph, transport="link", when_quiescent=properties, **moves, **options
        )

    return network


def warned(result):
    return [text.split()[0] for text in result.warnings if "is false in a cycle" in text]


COMMANDS = {
    "check": lambda *model: api.check(beacons(*model, capacity=1)),
    "scope": lambda *model: api.check(beacons(*model), nodes=2),
    "hunt": lambda *model: api.hunt(beacons(*model), nodes=2, examples=6),
    "timed hunt": lambda *model: api.hunt(
        beacons(*model, latency=0.1), nodes=2, examples=6, steps=400
    ),
}


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("mode", ["deaf", "flaps", "listens"])
def test_beacons_get_a_doubt_unless_the_property_holds_throughout(command, mode):
    result = COMMANDS[command](mode)
    assert warned(result) == ([] if mode == "listens" else ["agree"])
    doubts = {each.code for each in result.warnings if each.is_doubt}
    if mode == "listens":  # with a latency, no run of the hunt is ever quiescent
        assert doubts == ({"never-judged"} if command == "timed hunt" else set())
    assert (result.exit_code, result.accepting_all().ok) == (3 if doubts else 0, True)


@pytest.mark.parametrize("command", COMMANDS)
def test_a_property_that_raises_only_in_the_cycle_is_no_error(command):
    def raises(net):
        return {True: True}[agree(net)]

    def has_leader(radio: Radio):
        return bool(radio.leader)

    assert warned(COMMANDS[command]("deaf", [has_leader, raises])) == ["raises"]


def test_a_growing_number_hides_nothing():
    assert warned(COMMANDS["scope"]("counts")) == ["agree"]
    result = api.hunt(beacons("counts"), nodes=2, examples=4, steps=200)
    assert not result.passes_strict
    assert [each.code for each in result.warnings] == ["unfinished-run"]


def test_the_second_search_reuses_handler_calls_and_its_time_counts(monkeypatch):
    tables = Mock(wraps=lowering.class_nodes)
    second = create_autospec(
        check.NetworkCheck.search_again, side_effect=check.NetworkCheck.search_again
    )
    patch_everywhere(monkeypatch, f"{lowering.__name__}.class_nodes", tables)
    monkeypatch.setattr(check.NetworkCheck, "search_again", second)
    for module in ("check", "check_network"):
        clock = f"roamcheck.checker.core.{module}.monotonic"
        monkeypatch.setattr(clock, lambda: 100.0 * second.call_count)
    result = api.check(beacons("deaf", capacity=1), audit=0)
    assert warned(result) == ["agree"]
    assert (tables.call_count, result.stats.seconds) == (1, 100)


class Peer(Node):
    def __init__(self):
        self.has_data = self.is_retrying = self.name == "n00"

    def timers(self):
        return {"retry": (0.75, 1)} if self.is_retrying else {}

    def timeout(self, name):
        self.send("n01", "data")

    def receive(self, sender, message):
        self.has_data, self.is_retrying = True, False
        if message == "data":
            self.send(sender, "ack")


def arrived(n01):
    return n01.has_data


def arrived_or_retrying(n00, n01):
    return n00.is_retrying or n01.has_data


def transfer(prop, **options):
    def network(graph=PAIR):
        return Network({name: Peer() for name in graph}, graph, when_quiescent=[prop], **options)

    return network


@pytest.mark.parametrize(
    "run", [api.check, lambda model: api.hunt(model, nodes=2, examples=40, steps=200)]
)
def test_retries_in_a_lasting_partition_can_pass(run):
    split = Partition(["n00"], ["n01"])
    assert warned(run(transfer(arrived, may=[split], at_most=1, latency=0.25))) == ["arrived"]
    assert run(transfer(arrived_or_retrying, may=[split], at_most=1, latency=0.25)).passes_strict
    assert run(transfer(arrived, moves=[[split, Heal()]], latency=0.25)).passes_strict


@pytest.mark.parametrize("options", [{"capacity": 1}, {"latency": 0.25}])
def test_retransmission_under_fair_loss_gets_no_warning(options):
    assert api.check(transfer(arrived, losses=ALL, **options)).passes_strict


class Caller(Node):
    def __init__(self, retry):
        self.retry = retry
        self.is_done = True

    def actions(self):
        return ["call"] if self.is_done else []

    def act(self, action):
        self.is_done = False

    def timers(self):
        return [] if self.is_done else ["desk"]  # by its name, it waits for an empty link

    def timeout(self, name):
        self.send("desk", self.retry)

    def receive(self, sender, message):
        self.is_done = True


class Desk(Node):
    def receive(self, sender, message):
        if message == "heard":
            self.send(sender, "yes")


def answered(caller):
    return caller.is_done


def nagging(retry):
    nodes = {"caller": Caller(retry), "desk": Desk()}
    return Network(nodes, early_timeouts=0, when_quiescent=[answered])


@pytest.mark.parametrize(("retry", "searches"), [("heard", 0), ("ignored", 1)])
def test_only_a_cycle_without_moves_needs_the_second_search(monkeypatch, retry, searches):
    second = create_autospec(
        check.NetworkCheck.search_again, side_effect=check.NetworkCheck.search_again
    )
    monkeypatch.setattr(check.NetworkCheck, "search_again", second)
    assert warned(api.check(nagging(retry))) == ["answered"] * searches
    assert second.call_count == searches


@pytest.mark.parametrize("limit", [{"max_states": 2}, {"max_depth": 1}])
def test_a_part_of_the_states_rules_out_no_cycle(monkeypatch, limit):
    monkeypatch.setattr(livelock, "is_acyclic", Mock(side_effect=AssertionError))
    assert not api.check(nagging("ignored"), **limit).stats.complete


def test_an_interrupted_look_for_cycles_keeps_the_result(monkeypatch):
    states = api.check(nagging("heard")).stats.states
    monkeypatch.setattr(livelock, "check_time_limit", Mock(side_effect=KeyboardInterrupt))
    result = api.check(nagging("heard"))
    assert (result.stats.interrupted, result.stats.states) == (True, states)
    assert not result.passes_strict
