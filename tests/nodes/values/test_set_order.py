"""A result that depends on the order of a set is explored in every order, or refused by name."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass, replace
from itertools import permutations
from typing import Any, NamedTuple

import pytest

import roamcheck
from roamcheck import LATER, Change, Inject, Network
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.sends import SendOrder

MANY = "bcdefghijk"


@dataclass(frozen=True)
class Node:
    peers: frozenset
    handle: Any
    result: Any = None

    def receive(self, sender, message):
        return self.handle(self, message)

    def link_up(self, other):
        return self.handle(self, other)


def outcomes(handle, peers="bcd", message=None, **keywords):
    state = NodeState(Node(frozenset(peers), handle), frozenset(MANY))
    return state.react("a", "receive", None, message, **keywords)


def results(compute, peers="bcd"):
    after = outcomes(lambda node, _: replace(node, result=compute(node.peers)), peers)
    assert {type(state.node.peers) for state, _ in after} == {frozenset}
    return [state.node.result for state, _ in after]


@pytest.mark.parametrize(
    ("compute", "expected"),
    [
        (lambda s: next(iter(s)), "bcd"),
        (lambda s: next(iter(s - {"b"})), "cd"),
        (lambda s: next(iter(frozenset("e") | s)), "bcde"),
        (lambda s: max(s, key=len), "bcd"),
        (lambda s: min(list(s)[:1]), "bcd"),
        (lambda s: min(zip(range(3), s, strict=True))[1], "bcd"),
        (lambda s: min(p for i, p in enumerate(s) if i == 1), "bcd"),
        (lambda s: [(p, 0) for p in s][1][0], "bcd"),
        (tuple, list(permutations("bcd"))),
        (lambda s: "".join(sorted(s)), ["bcd"]),
        (lambda s: list(s) == list(s), [True]),
    ],
)
def test_handler_that_iterates_over_a_set_is_explored_in_every_order(compute, expected):
    assert sorted(results(compute)) == [*expected]


def test_min_of_incomparable_set_members_is_explored_in_every_order():
    assert len(results(lambda s: min(s), [frozenset("a"), frozenset("b")])) == 2


def test_handler_that_picks_from_a_large_set_is_explored_for_every_member():
    assert results(lambda s: next(iter(s)), range(130)) == [*range(130)]


def test_set_inside_a_message_is_explored_in_every_iteration_order():
    class Offer(NamedTuple):
        options: frozenset

    after = outcomes(lambda n, m: replace(n, result=[*m.options][-1]), "", Offer(frozenset("xy")))
    assert {state.node.result for state, _ in after} == {"x", "y"}


def broadcast(node, message):
    return node, [(peer, message) for peer in node.peers]


def broadcast_twice(node, message):
    sends = []
    for peer in node.peers:
        sends += [(peer, 1), (peer, 2)]
    return node, sends


def probe(node, message):
    for peer in node.peers:
        yield node, [(peer, message)]


@pytest.mark.parametrize("handle", [broadcast, broadcast_twice])
@pytest.mark.parametrize("peers", ["bcd", MANY])
def test_broadcast_to_a_set_of_peers_does_not_branch_on_iteration_order(handle, peers):
    ((_, sends),) = outcomes(handle, peers)
    assert [*dict(sends)] == [*peers]


def test_handler_outcomes_yielded_from_a_set_come_in_sorted_order():
    assert [sends[0][0] for _, sends in outcomes(probe, MANY)] == [*MANY]


def test_sending_from_a_set_branches_only_if_the_send_order_is_observable():
    def flush(node, _):
        return node, [("b", item) for item in node.peers]

    assert len(outcomes(flush)) == 6
    assert len(outcomes(flush, order=SendOrder(is_fifo=False))) == 1
    assert len(outcomes(broadcast, order=SendOrder(observed="bc"))) == 2


def test_set_iteration_orders_that_cannot_be_explored_raise_model_error():
    with pytest.raises(ModelError, match=r"a\.receive.*more than 120 orders"):
        results(tuple, MANY)
    with pytest.raises(ModelError, match=r"a\.receive.*LATER"):
        outcomes(lambda node, _: LATER if next(iter(node.peers)) == "c" else node)

    class Rebooting(Node):
        def restart(self):
            return replace(self, result=tuple(self.peers))

    with pytest.raises(ModelError, match=r"a\.restart.*order of a set"):
        NodeState(Rebooting(frozenset("bc"), None), frozenset()).react("a", "restart")


def test_timers_and_environment_actions_that_depend_on_set_order_are_rejected():
    class Waiter(Node):
        def timers(self):
            return {next(iter(self.peers)): 1}

    def pick(environment):
        return Change(tells=[("a", next(iter(environment)))])

    with pytest.raises(ModelError, match=r"Waiter\.timers.*order of a set"):
        roamcheck.check(Network({"a": Waiter(frozenset("xy"), None)}))
    with pytest.raises(ModelError, match=r"pick.*order of a set"):
        roamcheck.check(Network({"a": Peer()}, moves=[pick], environment=frozenset("xy")))


@dataclass(frozen=True)
class Peer:
    chosen: str = ""

    def receive(self, sender, options):
        return Peer(next(iter(options)))


def spared(c):
    return c.chosen != "y"


def probing():
    nodes = {"a": Node(frozenset("bcd"), probe), **dict.fromkeys("bcd", Peer())}
    return Network(nodes, moves=[Inject("a", frozenset("xyz"))], always=[spared])


def test_violation_that_needs_one_set_iteration_order_is_found():
    assert roamcheck.check(probing())["spared"].trace.length == 2


@pytest.mark.slow
def test_trace_replays_under_any_hash_seed(tmp_path):
    def run(seed, *args):
        command = [sys.executable, "-m", "roamcheck", *args]
        env = {**os.environ, "PYTHONHASHSEED": str(seed)}
        return subprocess.run(command, env=env, cwd=tmp_path, check=False).returncode

    model = f"{__file__}:probing"
    assert run(1, "check", model, "--traces", tmp_path) == 1
    for seed in (2, 3, 4):
        assert run(seed, "replay", "probing.spared.jsonl", "--model", model) == 0


def test_legacy_trace_with_choices_numbered_in_hash_order_still_replays(tmp_path):
    text = roamcheck.check(probing())["spared"].trace.dumps()
    header, first, second = map(json.loads, text.splitlines())
    del header["exact_digests"], second["way"]
    first["way"] = "3"
    path = tmp_path / "old.jsonl"
    path.write_text("\n".join(map(json.dumps, [header, first, second])))
    assert roamcheck.replay(path, probing()).length == 2
