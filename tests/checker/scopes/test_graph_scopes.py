"""`check MODEL --nodes`: every graph of a size, under any number of moves."""

import json
from pathlib import Path

import pytest

from roamcheck import ALL, Network, Program, check, hunt, replay
from roamcheck.checker.hunts import ladder
from roamcheck.checker.hunts.networks import hunt_scopes
from roamcheck.checker.hunts.networks.runs import Shortfall
from roamcheck.checker.scopes.networks.groups import Grouping, content, every_graph
from roamcheck.checker.scopes.networks.system import load_graph_scopes
from roamcheck.nodes.errors import ModelError, UsageError
from support.commands import roamcheck as command
from support.tables import sample

MODELS = Path(__file__).with_name("graph_models.py")


def checked(name, nodes=2, **params):
    return check(f"{MODELS}:{name}", nodes=nodes, concurrent_moves=1, params=params)


def test_every_labelled_graph_is_listed():
    assert len({json.dumps(graph) for graph in every_graph(4)}) == 64


def test_a_trace_replays_although_at_most_was_lifted(tmp_path):
    result = checked("pokes")
    assert "at_most=2 is lifted" in " ".join(result.heading())
    assert "beyond the model's at_most=2" in " ".join(str(result).split())
    result["low"].trace.save(tmp_path / "low.jsonl")
    trace = replay(tmp_path / "low.jsonl", str(MODELS))
    assert [step.action for step in trace.steps] == ["tell"] * 3
    assert not trace.warnings


@pytest.mark.parametrize("place", ["nodes", "closure", "default", "global", "moves"])
def test_a_failure_is_found_wherever_the_function_keeps_its_graph(place):
    (finding,) = checked("roaming", place=place).findings
    assert finding.graph == {"n00": [], "n01": []}


@pytest.mark.parametrize(
    ("fault", "budget", "faults"), [("losses", 2, 2), ("losses", ALL, 2), ("duplicates", 1, 1)]
)
def test_a_fault_does_not_count_against_the_concurrent_moves(fault, budget, faults):
    trace = checked("repeats", fault=fault, budget=budget)["informed"].trace
    assert sum(step.action in ("lose", "deliver again later") for step in trace.steps) == faults


@pytest.mark.parametrize(("early", "exit_code"), [(0, 0), (1, 1), (ALL, 1), (None, 3)])
def test_an_early_timeout_does_not_count_against_the_concurrent_moves(early, exit_code):
    assert checked("asks", early=early).exit_code == exit_code


def test_networks_that_differ_only_in_nodes_and_links_share_a_search():
    system = load_graph_scopes(f"{MODELS}:roaming", nodes=3, params={"place": "nodes"})
    assert Grouping(system.hunt).groups(every_graph(3)) == [every_graph(3)]


def test_refused_graphs_are_counted():
    result = checked("sociable", nodes=3, refusal="value")
    assert [each.code for each in result.doubts] == ["idle-network"]  # its nodes are silent
    assert "refuses 4 other graphs: a node is alone" in str(result)


@pytest.mark.parametrize(("nodes", "refusal"), [(1, "value"), (2, "key")])
def test_a_size_without_graphs_or_a_bug_of_the_function_is_an_error(nodes, refusal):
    with pytest.raises(ModelError, match="a node is alone"):
        checked("sociable", nodes, refusal=refusal)


def test_a_function_that_ignores_its_graph_is_refused():
    network = load_graph_scopes(f"{MODELS}:pokes", nodes=2).network
    with pytest.raises(UsageError, match="ignores its `graph`"):
        check(lambda graph: network, nodes=2)


def test_programs_are_refused():
    class Idle(Program):
        async def main(self):
            pass

    with pytest.raises(UsageError, match="cannot take a Program"):
        check(lambda graph: Network({name: Idle() for name in graph}, transport="tcp"), nodes=2)


@pytest.mark.parametrize(
    ("params", "status", "reason"),
    sample(
        [
            ({}, "holds", ""),
            ({"flaw": "deaf"}, "violated", ""),
            ({"flaw": "expires"}, "unknown", "'expiry' keeps expiring"),
            ({"flaw": "expires", "latency": 1}, "holds", ""),
            ({"flaw": "expires, deaf"}, "violated", ""),
            ({"flaw": "echoes"}, "unknown", "never become idle"),
            ({"flaw": "mute", "kind": "when_quiescent"}, "violated", ""),
            ({"kind": "", "terminates": True}, "violated", ""),
            ({"kind": "sometimes"}, "comes-about", ""),
        ],
        rows=6,
    ),
)
def test_timers_stay_fair_although_they_count_as_moves(params, status, reason):
    (prop,) = checked("beacons", **params).properties.values()
    assert prop.status == status
    assert reason in (prop.reason or "")


def test_a_periodic_counter_closes_and_its_cycle_replays(tmp_path):
    result = checked("dumps")
    assert result["never_ahead"].ok
    result["has_news"].trace.save(tmp_path / "cycle.jsonl")
    trace = replay(tmp_path / "cycle.jsonl", str(MODELS))
    assert (trace.length, trace.loop_start) == (1, 0)


def test_safety_is_doubtful_in_a_network_that_never_rests():
    assert checked("beacons", kind="").ok
    result = checked("beacons", kind="", flaw="echoes")
    assert (result.exit_code, [each.code for each in result.doubts]) == (3, ["never-rests"])


def test_a_scope_of_graphs_lists_what_was_accepted():
    options = {"nodes": 2, "concurrent_moves": 1, "params": {"kind": "", "flaw": "echoes"}}
    result = check(f"{MODELS}:beacons", **options, strict=True, accept="never-rests")
    assert result.exit_code == 0
    assert "accepted: never-rests" in result.heading()
    assert result.to_json()["accepted"] == ["never-rests"]


def test_a_limit_or_an_interrupt_proves_nothing():
    def interrupt(progress):
        raise KeyboardInterrupt

    assert check(f"{MODELS}:pokes", nodes=2, max_states=2).exit_code == 3
    result = check(f"{MODELS}:pokes", nodes=2, progress=interrupt)
    assert result.stats.interrupted
    assert result["low"].undecided


def test_the_fixture_checks_scopes(roamcheck):
    roamcheck("graph_models.py:pokes", nodes=2, concurrent_moves=1).violated("low", within=3)
    roamcheck("graph_models.py:beacons", nodes=2, concurrent_moves=1).holds()


def test_a_sweep_reports_each_scope(tmp_path):
    model = f"{MODELS}:sociable"
    out, page = tmp_path / "out", tmp_path / "page.html"
    bounds = "--nodes", "2", "--concurrent-moves", "1", "--set", "refusal=None,value"
    bounds += "--accept", "idle-network"
    swept = command("sweep", model, *bounds, "--master", "none", "--out", out, "--json", "-")
    assert [row["status"] for row in json.loads(swept.stdout)["scopes"]] == ["violated", "closed"]
    assert "roamcheck replay" in command("report", out, "--html", page, "--model", model).stdout
    assert "Links at the start: none" in page.read_text()


@pytest.fixture
def one_scope(monkeypatch):
    """End the hunt once its ladder has had a turn, whatever the clock says."""
    monkeypatch.setattr(ladder, "HEAD_START", 0)

    def advance(self):
        ladder.Ladder.advance(self)
        self.search.max_runs = self.search.runs

    monkeypatch.setattr(hunt_scopes.GraphLadder, "advance", advance)


@pytest.mark.usefixtures("one_scope")
def test_the_scopes_of_a_hunt_start_connected():
    result = hunt(
        f"{MODELS}:sociable", nodes=2, seconds=600, strategy="random", accept="idle-network"
    )
    assert result.ok
    assert result.warnings == (Shortfall.NO_STEP,)  # its nodes are silent
    assert [(each.graphs, each.is_closed) for each in result.scopes] == [(1, True)]


@pytest.mark.usefixtures("one_scope")
def test_a_hunt_only_doubts_a_failure_beyond_at_most():
    result = hunt(f"{MODELS}:pokes", nodes=2, seconds=600, strategy="random")
    assert (result.exit_code, result.warnings[-1].label) == (3, "beyond-bound:low")
    assert "beyond the model's at_most=2" in result.warnings[-1]


def test_graphs_share_no_search_if_their_settings_differ_in_hidden_parts():
    cycles = [[], []]
    for cycle in cycles:
        cycle.append(cycle)
    values = [1, True, 1.0, object(), object(), {"a": 1}, {"a": 2}, *cycles]
    assert len({*map(content, values)}) == len(values)


@pytest.mark.parametrize("nodes", [99, range(2, 5, 2)])
def test_sizes_that_cannot_be_listed_are_refused(nodes):
    with pytest.raises(UsageError, match="a check takes 1-"):
        checked("pokes", nodes)


def test_too_many_concurrent_moves_are_refused():
    with pytest.raises(UsageError, match="must be at most"):
        check(f"{MODELS}:pokes", nodes=2, concurrent_moves=999)
