"""Hunts on a clock: how their runs end, and how a failure is shrunk."""

import roamcheck
from roamcheck import IN_RANGE, LinkDown, Network, Node
from roamcheck.checker.hunts.networks.counterexamples import shrinking


class Lighthouse(Node):
    """Each node is lit by its `lit_at`-th beacon, which it sends after as many seconds."""

    def __init__(self, lit_at, wraps_at, lease):
        self.lit_at = lit_at
        self.wraps_at = wraps_at
        self.lease = lease
        self.number = 0

    def timers(self):
        return {"beacon": 1, "lease": self.lease} if self.lease else {"beacon": 1}

    def timeout(self, name):
        if name == "beacon":
            self.number = (self.number + 1) % self.wraps_at


def lit(node: Lighthouse):
    return node.number >= node.lit_at or "it is dark"


def coast(graph, lit_at=3, wraps_at=10**9, within=None, lease=None):
    nodes = {name: Lighthouse(lit_at, wraps_at, lease) for name in graph}
    return Network(nodes, graph, latency=0.1, eventually_always=[lit], converges_within=within)


def hunt(examples=2, max_steps=None, **params):
    options = {"examples": examples, "steps": max_steps, "strategy": "swarm"}
    return roamcheck.hunt(coast, nodes=2, params=params, first=True, strict=True, **options)


def test_the_slowest_convergence_is_the_least_deadline_that_passes():
    result = hunt()
    assert result.ok
    assert result.to_json()["endings"] == {"held": 2}
    assert result.slowest_convergence.seconds == 3
    assert hunt(within=3).ok
    late = hunt(within=2.999)["lit"]
    assert late.failed
    assert late.trace.loop_start is None


def test_a_late_trace_has_a_new_format_and_replays(tmp_path):
    path = tmp_path / "late.jsonl"
    hunt(within=1)["lit"].trace.save(path)
    assert "roamcheck-network-trace/7" in path.read_text()
    assert roamcheck.replay(path, coast).property == "lit"


def test_a_repeated_state_decides():
    assert hunt(wraps_at=4)["lit"].trace.loop_start is not None
    assert "cycle" in hunt(wraps_at=2, lit_at=0, examples=4).to_json()["endings"]


def test_a_long_lapse_is_suspected_unless_a_deadline_allows_it():
    result = hunt(lit_at=200)
    assert result["lit"].suspected
    assert "it is dark" in result["lit"].verdict.why
    assert result.stats.examples == 1
    assert not result.ok
    assert hunt(lit_at=200, within=200).ok


def test_a_run_that_lacks_the_steps_is_counted():
    result = hunt(lit_at=50, max_steps=20)
    assert result.unfinished_runs == 2
    assert not result.ok


def test_a_timer_that_no_run_outlasts_is_named():
    (warning,) = hunt(lease=86_400, examples=1).warnings
    assert "86400 s" in warning


def test_shrinking_does_not_take_a_slow_network_for_a_failing_one():
    def slow_if_small(graph):
        return coast(graph, lit_at=20 if len(graph) < 4 else 10**6)

    (finding,) = roamcheck.hunt(slow_if_small, nodes=6, first=True, strategy="swarm").findings
    assert len(finding.graph) == 4


class Neighbour(Node):
    """One timer serves all peers, so a lost one is kept while another is heard."""

    def __init__(self):
        self.heard = set()

    def timers(self):
        return {"hello": 1}

    def timeout(self, name):
        if name == "hello":
            self.send(IN_RANGE, "hello")
        else:
            self.heard.clear()

    def receive(self, sender, message):
        self.heard.add(sender)
        self.set_timer("expiry", 3)


def fresh(net):
    return all((u, v) in net.links for u in net.nodes for v in sorted(net.nodes[u].heard))


def neighbours(graph):
    nodes = {name: Neighbour() for name in graph}
    return Network(nodes, graph, may=[LinkDown], at_most=2, latency=0.1, eventually_always=[fresh])


def test_a_failure_among_many_nodes_is_shrunk():
    (finding,) = roamcheck.hunt(neighbours, nodes=16, first=True).findings
    assert (len(finding.graph), finding.moves) == (3, 1)
    assert finding.outcome.failed


def test_an_interrupt_keeps_the_failure_that_is_being_shrunk(monkeypatch):
    def interrupt():
        raise KeyboardInterrupt

    monkeypatch.setattr(shrinking, "check_interrupt", interrupt)
    result = roamcheck.hunt(coast, nodes=6, params={"within": 1}, strategy="swarm")
    assert result.stats.interrupted
    assert result["lit"].failed


class Racer(Node):
    """It fails only if a timer is early, so a wholly punctual run passes."""

    def __init__(self):
        self.winner = None

    def start(self):
        self.set_timer("hare", (1, 3))
        self.set_timer("tortoise", 2.9)
        self.timeout("beacon")

    def timeout(self, name):
        if name == "beacon":
            self.set_timer("beacon", (0.5, 1))
        else:
            self.winner = self.winner or name


def tortoise_wins(node: Racer):
    return node.winner == "tortoise"


def race(graph):
    nodes = {name: Racer() for name in graph}
    return Network(nodes, graph, latency=0.1, eventually_always=[tortoise_wins])


def test_a_shrunk_lasso_closes_at_its_first_repeat():
    trace = roamcheck.hunt(race, nodes=2, first=True, strategy="swarm")["tortoise_wins"].trace
    assert trace.loop_start is not None
    assert trace.time < 10
    assert len({*trace.vectors}) == trace.length
