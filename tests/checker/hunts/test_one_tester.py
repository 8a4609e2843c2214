"""`hunt` runs the sampler on a fixed network or scenario, under the gate of every hunt."""

import json

import pytest

from roamcheck import Inject, Network, Node, UsageError, hunt, load, replay
from roamcheck.checker.hunts.networks.search import GraphSearch
from roamcheck.checker.hunts.networks.system import load_network_hunt
from support.commands import roamcheck as command

PASSING = "client-migration-publish"
REACH = "a BMIG of b4 is in flight when b3 migrates"


class Counter(Node):
    def __init__(self):
        self.got = 0

    def receive(self, sender, message):
        self.got += 1


def few(counter: Counter):
    return counter.got < 3


def counters(at_most=5):
    return Network({"a": Counter()}, may=[Inject("a", "x")], at_most=at_most, always=[few])


def on_graph(graph):
    nodes = {name: Counter() for name in graph}
    return Network(nodes, may=[Inject(min(graph), "x")], at_most=5, always=[few])


def codes(result):
    return {each.label for each in result.warnings}


def test_a_scenario_fails_with_a_finding():
    result = hunt("client-then-broker", examples=50)
    assert (result.exit_code, result["delivered"].failed) == (1, True)
    assert result.finding("delivered").trace is result["delivered"].trace


def test_a_scenario_passes_at_every_entrance(roamcheck):
    result = hunt(load(PASSING), examples=20)
    assert result.ok
    assert result.judged_runs["delivered"] > 0
    assert command("hunt", PASSING, "--seeds=20").returncode == 0
    roamcheck(PASSING, engine="hunt", examples=20).holds()


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_runs_of_a_scenario_that_never_rest_do_not_pass(roamcheck):
    result = hunt(PASSING, examples=20, steps=2)
    assert result.exit_code == 3
    assert {"unfinished-run", "never-judged:eventual-delivery"} <= codes(result)
    assert command("hunt", PASSING, "--seeds=20", "--steps=2").returncode == 3
    assert command("hunt", PASSING, "--seeds=20", "--steps=2", "--no-strict").returncode == 0
    with pytest.raises(pytest.fail.Exception, match="unfinished-run"):
        roamcheck(PASSING, engine="hunt", examples=20, steps=2).holds()


def test_delivery_without_events_passes_only_if_it_is_not_asked_for():
    assert hunt("client-migration", examples=5).ok
    asked = hunt("client-migration", examples=5, properties="delivered")
    assert (asked.exit_code, codes(asked)) == (3, {"vacuous:delivered"})


def test_a_scenario_that_does_not_apply_never_passes():
    assert hunt("broker-migration", protocol="phoenix", strict=False).exit_code == 3


def test_the_sampler_goes_first_on_a_fixed_network(tmp_path):
    result = hunt(counters, first=True)
    [finding] = result.findings
    assert "the sampler" in finding.origin()
    assert result.stats.examples == result.sampler_runs > 0
    finding.trace.save(tmp_path / "few.jsonl")
    assert replay(tmp_path / "few.jsonl", counters).violation is not None


def test_the_sampler_changes_no_seed_and_no_count():
    result = hunt(counters, params={"at_most": 2}, examples=20)
    system = load_network_hunt(counters, nodes=2, has_default_nodes=True, params={"at_most": 2})
    alone = GraphSearch(system, examples=20).run()
    assert (result.ok, result.sampler_runs, result.stats.examples) == (True, 10, 20)
    assert result.stats.transitions == alone.stats.transitions
    assert hunt(counters, examples=1).sampler_runs == 0


def test_a_loaded_network_or_a_set_graph_is_fixed():
    assert hunt(load(counters, params={"at_most": 2}), examples=4).ok
    assert hunt(load(counters), first=True)["few"].failed
    assert hunt(on_graph, params={"graph": {"a": []}}, first=True).sampler_runs


def test_a_database_supplies_its_failure_to_the_first_run(tmp_path):
    assert hunt(counters, database=tmp_path, first=True)["few"].failed
    again = hunt(counters, database=tmp_path, first=True, examples=1, seed=9)
    assert (again["few"].failed, again.sampler_runs) == (True, 1)


def test_a_database_needs_a_fixed_network(tmp_path):
    with pytest.raises(UsageError, match="needs a fixed network"):
        hunt(on_graph, database=tmp_path)
    with pytest.raises(UsageError, match="database does not apply"):
        hunt(brokers=2, database=tmp_path)


def test_reach_judges_nothing_and_exits_with_0():
    pytest.importorskip("z3")
    done = command("hunt", "child-above-parent", "--reach", REACH, "--json=-")
    assert (done.returncode, json.loads(done.stdout)["scenario"]) == (0, "child-above-parent")
    assert command("hunt", "--reach", REACH).returncode == 2
