"""A hunt of programs: forward runs with random deviations, shrunk and confirmed."""

import asyncio
import random

import networkx as nx
import pytest

import roamcheck as api
from roamcheck import Inject, Network, Node, Program
from roamcheck.checker.hunts.networks import slow_path
from support.commands import roamcheck as command

PORT = 7000


class Greeter(Program, asyncio.DatagramProtocol):
    """Expects to hear all of its neighbours within two seconds."""

    def __init__(self, near, size):
        self.near = near
        self.size = size
        self.heard = 0
        self.missing = 0

    def datagram_received(self, data, address):
        self.heard += 1

    async def main(self):
        loop = asyncio.get_running_loop()
        self.socket, _ = await loop.create_datagram_endpoint(lambda: self, ("0.0.0.0", PORT))
        await self.work()

    async def work(self):
        for other in self.near:
            self.socket.sendto(b"hello", (other, PORT))
        await asyncio.sleep(2)
        self.missing = len(self.near) - self.heard


class Beacon(Greeter):
    async def work(self):
        while True:
            await super().work()


class Lessee(Beacon):
    async def work(self):
        asyncio.get_running_loop().call_later(900, self.socket.close)
        await super().work()


class Gambler(Greeter):
    async def work(self):
        await asyncio.sleep(1)
        assert random.randrange(3) != 1


class Stillborn(Greeter):
    async def main(self):
        raise KeyError


class Bell(Node):
    def __init__(self):
        self.rings = 0

    def receive(self, sender, message):
        self.rings += 1


def rings_once(bell: Bell):
    return bell.rings < 2


def has_quorum(node: Greeter):
    return node.size < 5 or not node.missing


def misses_none(node: Greeter):
    return node.missing <= 0


def has_heard(node: Greeter):
    return node.heard > 0


def is_deaf(node: Greeter):
    return node.heard == 0


def never(node: Greeter):
    return node.heard < 0


def programs(graph, kind=Greeter):
    return {name: kind(near, len(graph)) for name, near in graph.items()}


def greeters(graph):
    return Network(programs(graph), always=[misses_none])


def hunt(kind, keywords, nodes=2, **options):
    def model(graph):
        return Network(programs(graph, kind), **keywords)

    return api.hunt(model, nodes=nodes, **{"examples": 20} | options)


def kinds_of(result):
    return [str(each.kind) for each in result.findings[0].trace.deviations]


@pytest.mark.slow
def test_a_bug_that_needs_five_nodes_and_one_delay(monkeypatch):
    monkeypatch.setattr(slow_path, "SHRINKING_TRIES", 4)
    monkeypatch.setattr(slow_path, "GRAPHS_PER_SIZE", 1)
    result = hunt(Greeter, {"always": [has_quorum]}, nodes="4-6", first=True)
    assert (len(result.findings[0].graph), kinds_of(result)) == (5, ["delay"])


@pytest.mark.parametrize("budget", ["losses", "crashes"])
def test_declared_faults_are_made(budget):
    result = hunt(Greeter, {"when_quiescent": [has_heard], budget: 1}, first=True)
    assert kinds_of(result) == ["fault"]


def test_a_given_graph_is_shrunk_to_a_part_of_it():
    line = nx.path_graph(["oslo", "bern", "rome"])
    [finding] = api.hunt(greeters, graph=line, examples=20, first=True, strategy="random").findings
    assert line.has_edge(*finding.graph)


def test_a_plain_node_beside_programs_gets_its_moves():
    def mixed(graph):
        nodes = programs(graph) | {"bell": Bell()}
        return Network(nodes, may=[Inject("bell", "ring")], at_most=3, always=[rings_once])

    assert api.hunt(mixed, nodes=2, examples=20, first=True).findings[0].moves == 2


@pytest.mark.parametrize(("kind", "error"), [(Gambler, AssertionError), (Stillborn, KeyError)])
def test_an_exception_is_found(kind, error):
    assert isinstance(hunt(kind, {}, first=True).failure.error, error)


@pytest.mark.parametrize("kind", [Greeter, pytest.param(Beacon, marks=pytest.mark.slow)])
def test_correct_programs_are_judged_whether_or_not_they_end(kind):
    keywords = {
        "eventually_always": [has_heard],
        "leads_to": [(is_deaf, has_heard)],
        "sometimes": [is_deaf],
    }
    result = hunt(kind, keywords, examples=2, steps=100)
    assert (result.warnings, result.unreached_goals) == ((), ())
    assert [*result.judged_runs.values()] == [2, 2, 2]


@pytest.mark.parametrize(
    ("kind", "keywords"),
    [
        (Beacon, {"terminates": True}),
        (Beacon, {"when_quiescent": [never]}),
        (Beacon, {"eventually_always": [never]}),
        (Greeter, {"leads_to": [(never, has_heard)]}),
        (Greeter, {"when_quiescent": [never], "constraint": is_deaf}),
    ],
)
def test_what_no_run_judges_gets_a_caveat(kind, keywords):
    result = hunt(kind, keywords, examples=1, seed=1, steps=40)
    assert [*result.judged_runs.values()] == [0]
    assert result.warnings[0].code in ("never-judged", "unfinished-run")


def test_a_run_does_not_list_every_way_to_start():
    class Early(Greeter):
        async def main(self):
            self.heard = random.randint(1, 10)

    assert hunt(Early, {"always": [has_heard]}, nodes=9, examples=1).judged_runs == {"has_heard": 1}


def test_a_timer_beyond_every_run_gets_a_caveat():
    assert "before a timer of" in hunt(Lessee, {}, examples=1, seed=1, steps=40).warnings[0]


def test_a_deadline_is_said_not_to_be_judged():
    keywords = {"eventually_always": [has_heard], "latency": (0.1, 0.2), "converges_within": 1}
    assert "converges_within is not judged" in hunt(Greeter, keywords, examples=1).warnings[0]


def test_workers_make_the_same_runs():
    one, two = (api.hunt(greeters, nodes=2, examples=4, workers=count) for count in (1, 2))
    assert one.stats.transitions == two.stats.transitions
    assert one.findings[0].origin() == two.findings[0].origin()


@pytest.mark.slow
def test_the_trace_of_a_sweep_replays(tmp_path):
    pytest.importorskip("pyarrow")
    target = f"{__file__}:greeters"
    command("sweep", target, "--nodes=2", "--seeds=4", "--master=none", "--out", tmp_path / "out")
    trace = min(tmp_path.glob("out/findings/**/*.jsonl"))
    assert "misses_none" in command("replay", trace, "--model", target).stdout
