"""A hunt says which properties it has judged, and some of its runs go on for long."""

import copy
import json

import pytest

import roamcheck as api
from roamcheck import Inject, Network, Node, Walk
from roamcheck.checker.hunts.networks import graph_hunter
from roamcheck.checker.hunts.networks.counterexamples import shrinking
from roamcheck.checker.hunts.networks.long_runs import MORE_ROUNDS, MOST_ROUNDS, rounds_of
from support.commands import roamcheck as command
from support.probes import network_of

SEEDS = {rounds_of(seed): seed for seed in range(32)}
ENDLESS_MOVES = {"may": [Inject("n00", "hello")]}


class Peer(Node):
    def __init__(self, near):
        self.near = near
        self.count = 0

    def start(self):
        self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.count += 1


class Echo(Peer):
    def receive(self, sender, message):
        self.count += 1
        self.broadcast(self.near, message)


class Beacon(Peer):
    def timers(self):
        return ["tick"]

    def timeout(self, name):
        self.start()

    def receive(self, sender, message):
        pass


class Clock(Beacon):
    def timeout(self, name):
        self.count += 1


class Dial(Beacon):
    def timeout(self, name):
        self.count = (self.count + 1) % 8


class Phone(Peer):
    def opened(self, other, instead_of):
        self.count += 5


def anything(node: Peer):
    return node.count >= 0


def nothing(node: Peer):
    return node.count < 0


def untouched(node: Peer):
    return node.count == 0


def touched(node: Peer):
    return node.count > 0


def small(node: Peer):
    return node.count < 6


def fits_a_byte(node: Peer):
    return node.count < 256


def of_three(a: Peer, b: Peer, c: Peer):
    return a.count + b.count + c.count < 0


def beacons(graph, stops=False):
    return network_of(Peer if stops else Beacon, when_quiescent=[anything])(graph)


def hunt(kind, keywords, steps=60, **options):
    model = network_of(kind, **keywords)
    return api.hunt(model, nodes=2, examples=1, steps=steps, strategy="swarm", **options)


@pytest.fixture(autouse=True)
def short_hunts(monkeypatch):
    monkeypatch.setattr(graph_hunter, "SEARCHED_SHARE", 0)
    monkeypatch.setattr(shrinking, "FINAL_BUDGET", 0)


def assert_never_judged(result):
    warning = result.warnings[0]
    [name] = result
    assert (result.exit_code, warning.is_doubt) == (3, True)
    assert result.system.label(name) in warning
    assert result.outcome_json()["judged_runs"] == {name: 0}
    assert "never judged" in str(result[name].verdict)


@pytest.mark.parametrize(
    ("kind", "keywords"),
    [
        (Beacon, {"when_quiescent": [nothing]}),
        (Echo, {"when_quiescent": [nothing], "constraint": small}),
        (Echo, {"when_quiescent": [nothing], **ENDLESS_MOVES}),
        (Echo, {"eventually_always": [nothing], "constraint": small}),
        (Clock, {"eventually_always": [nothing]}),
        (Peer, {"always": [untouched], "constraint": untouched}),
        (Peer, {"always": [of_three]}),
    ],
)
def test_a_property_that_no_run_judges_gets_a_caveat(kind, keywords):
    assert_never_judged(hunt(kind, keywords))


@pytest.mark.parametrize(
    ("kind", "keywords"),
    [
        (Echo, {"terminates": True}),
        (Echo, {"terminates": True, "constraint": small}),
        (Clock, {"leads_to": [(touched, nothing)]}),
        (Peer, {"leads_to": [(nothing, touched)]}),
    ],
)
def test_termination_and_responses_need_judging_too(kind, keywords):
    assert_never_judged(hunt(kind, keywords))


def test_a_tiny_limit_of_steps_hides_no_endless_run():
    assert "may never stop" in hunt(Echo, {"terminates": True}, steps=2).warnings[0]


@pytest.mark.parametrize(
    ("kind", "keywords"),
    [
        (Peer, {"when_quiescent": [touched], **ENDLESS_MOVES}),
        (Peer, {"terminates": True, "sometimes": [touched]}),
        (Clock, {"eventually_always": [touched], "always": [anything]}),
        (Clock, {"leads_to": [(untouched, touched)]}),
    ],
)
def test_a_correct_protocol_is_judged_even_if_a_long_run_meets_the_limit(kind, keywords):
    result = hunt(kind, keywords, seed=SEEDS[MOST_ROUNDS])
    assert (result.warnings, result.unfinished_runs) == ((), 0)
    assert set(result.judged_runs.values()) == {1}


def test_the_longest_runs_overflow_a_byte():
    keywords = {"always": [fits_a_byte]}
    assert hunt(Clock, keywords, steps=None).exit_code == 0
    assert hunt(Clock, keywords, steps=None, seed=SEEDS[MOST_ROUNDS]).exit_code == 1


def test_a_late_relapse_is_found_and_shrunk():
    model = network_of(Dial, eventually_always=[small])
    result = api.hunt(model, nodes=6, examples=1, seed=SEEDS[MORE_ROUNDS], strategy="swarm")
    assert (result.exit_code, len(result.findings[0].graph)) == (1, 2)


class Doubter(Node):
    """Doubts from each of its first timeouts until the answer. Its count prevents a cycle."""

    def __init__(self, doubts):
        self.doubts = doubts
        self.is_sure = True

    def timers(self):
        return {"ask": 1}

    def timeout(self, name):
        self.doubts -= 1
        self.is_sure = self.doubts < 0
        self.send(self.name, "answer")

    def receive(self, sender, message):
        self.is_sure = True


@pytest.mark.parametrize(("doubts", "passes"), [(10, True), (10**9, False)])
def test_a_lapse_that_each_round_repairs_is_a_doubt(doubts, passes):
    def is_sure(node: Doubter):
        return node.is_sure

    def model(graph):
        return Network({n: Doubter(doubts) for n in graph}, graph, eventually_always=[is_sure])

    result = api.hunt(model, nodes=2, examples=1, seed=SEEDS[MORE_ROUNDS], strategy="swarm")
    assert result.exit_code == (0 if passes else 3)


def test_a_property_that_was_never_judged_fails_a_test(roamcheck):
    with pytest.warns(api.RoamcheckWarning, match="never judged"):
        roamcheck(beacons, nodes=2, examples=1, strict=False).holds()
    failure = pytest.raises(pytest.fail.Exception, match="anything was never judged")
    with pytest.warns(api.RoamcheckWarning), failure:
        roamcheck(beacons, nodes=2, examples=1).holds()


def test_a_sweep_and_its_report_name_what_no_seed_has_judged(tmp_path):
    out = tmp_path / "out"
    options = "--nodes=7", "--seeds=2", "--master=none", "--set", "stops=False,True"
    command("sweep", f"{__file__}:beacons", *options, "--out", out, "--json", tmp_path / "json")
    total = json.loads((tmp_path / "json").read_text())
    assert [hunt["judged_runs"] for hunt in total["hunts"]] == [{"anything": 0}, {"anything": 2}]
    [warning] = total["warnings"]
    assert warning in " ".join(command("report", out).stdout.split())


def test_shrinking_keeps_a_node_outside_the_graph():
    def roaming(graph):
        nodes = {name: Peer([]) for name in graph} | {"phone": Phone([])}
        walks = [Walk("phone", a, b) for a in graph for b in graph if a != b]
        return Network(nodes, graph | {"phone": ["n00"]}, may=walks, at_most=3, always=[small])

    [finding] = api.hunt(roaming, nodes=6, first=True, strategy="swarm").findings
    assert ([*finding.graph], finding.moves) == (["n00", "n01"], 2)


@pytest.mark.parametrize(
    "read",
    [
        lambda nodes: nodes.copy(),
        lambda nodes: nodes | {},
        lambda nodes: {} | nodes,
        lambda nodes: {name: nodes[name] for name in reversed(nodes)},
        lambda nodes: nodes.get("nobody", nodes),
        lambda nodes: {name: nodes[name] for name in reversed(nodes.keys())},
        lambda nodes: dict(reversed(nodes.items())),
        lambda nodes: dict(enumerate(reversed(nodes.values()))),
        lambda nodes: copy.copy(nodes),
        lambda nodes: copy.deepcopy(nodes),
    ],
    ids=["copy", "or", "ror", "reversed", "get", "keys", "items", "values", "shallow", "deep"],
)
def test_a_property_may_use_the_nodes_as_a_dict(read):
    def none_touched(net):
        return all(map(untouched, read(net.nodes).values()))

    def sound(net):
        return all(map(anything, read(net.nodes).values()))

    result = hunt(Peer, {"always": [sound, none_touched]})
    assert [name for name in result if result[name].failed] == ["none_touched"]


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"brokers": 0}, "brokers"),
        ({"brokers": range(2, 8, 2)}, "a number or a range"),
        ({"brokers": 2, "params": {"n": 1}}, "params does not apply"),
        ({"brokers": 2, "kinds": ["link-up"]}, "use merge"),
        ({"brokers": 2, "losses": 1, "radio": "reliable"}, "contradicts"),
        ({"brokers": 2, "regressions": True}, "needs a variant"),
    ],
)
def test_a_hunt_refuses_options_that_it_would_ignore(options, problem):
    with pytest.raises(api.UsageError, match=problem):
        api.hunt(examples=1, **options)


def never_counts(before: Peer, after: Peer):
    return after.count == before.count


class Lazy(Peer):
    def __init__(self, near):
        super().__init__(near)
        self.tickets = (n for n in range(3))


def test_a_step_property_sees_the_former_state_of_a_node_that_cannot_be_copied():
    assert hunt(Lazy, {"every_step": [never_counts]})["never_counts"].failed


@pytest.mark.parametrize("kind", [Beacon, Clock])
def test_a_step_property_is_asked_only_about_steps_that_change_a_node(kind):
    def refuses(before, after):
        return False

    assert hunt(kind, {"every_step": [refuses]}, steps=10)["refuses"].failed == (kind is Clock)
