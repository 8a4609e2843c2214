"""A loop that lasts for one step, in a network whose other properties of `net` are thinned."""

import time
from typing import NamedTuple

import pytest

from roamcheck import ModelError, Network, Node, acyclic, hunt

pytestmark = pytest.mark.in_ci
SIZE = 20
TICKS = 8


class Router(Node):
    """Routes lead to n00. At one tick, that node takes a `detour`."""

    def __init__(self, usual, detour, when):
        self.usual, self.detour, self.when = usual, detour, when
        self.tick = 0

    def timers(self):
        return {"tick": 1} if self.usual is None and self.tick < TICKS else {}

    def timeout(self, name):
        self.tick += 1


class Frozen(NamedTuple):
    usual: object
    detour: object
    when: int
    tick: int = 0

    timers = Router.timers

    def timeout(self, name):
        return self._replace(tick=self.tick + 1), []


def next_hop(router):
    return router.detour if router.tick == router.when else router.usual


def hunted(detour, when=3, kind=Router, function=next_hop, latency=0.1):
    prop = acyclic(function)

    def model(graph):
        names = sorted(graph)
        hop = detour if len(graph) == SIZE else None  # so that no smaller network shows it
        pairs = zip(names, [None, *names], strict=False)
        nodes = {name: kind(usual, hop, when) for name, usual in pairs}
        return Network(nodes, graph, transport="link", latency=latency, always=[prop])

    return hunt(model, nodes=SIZE, examples=1, strategy="swarm", first=True)


@pytest.mark.parametrize(
    "options",
    [
        {"detour": "n19"},
        {"detour": "n00", "when": 1},
        {"detour": (None, "n07"), "kind": Frozen},
        {"detour": "n01", "latency": None},
    ],
    ids=str,
)
def test_a_loop_of_one_step_is_found(options):
    result = hunted(**options)
    assert result["next_hop"].failed
    assert not result.disagreements


def test_a_pass_has_judged_every_step():
    result = hunted(detour=None)
    assert not result["next_hop"].failed
    assert not result.thinned


def test_a_brief_hop_to_no_node_is_refused():
    with pytest.raises(ModelError, match="is not a node's name"):
        hunted(detour="10.0.0.1")


def test_a_hop_that_comes_to_read_the_clock_is_reported_as_thinned():
    def expiring(router):
        return None if router.tick == 3 and time.time() > 0 else router.usual

    assert hunted(detour=None, function=expiring).thinned == ("expiring",)
