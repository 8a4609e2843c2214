"""Relations between verdicts that must hold for every network, tested on seeded random ones."""

import json
from collections import defaultdict
from functools import cache
from itertools import pairwise

import pytest

from roamcheck import ALL, Timing, check, replay, simulate
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.memoized.partial_order import attempt
from support.commands import roamcheck
from support.random_networks import PLAIN, Style, random_network
from support.sampling import search
from support.tables import sample

SEEDS = 30
STYLES = {
    "named_tuples": Style(named_tuples=True),
    "generators": Style(generators=True),
    "renamed": Style(names=("zz", "z", "fallen")),
    "unread_field": Style(unread_field=True),
}
WITNESSED = ("violated", "comes-about")  # the verdicts that one execution establishes


def statuses(result):
    assert result.failure is None
    return {name: result.lenient[name].status for name in result}


@cache
def checked(seed):
    return check(random_network(seed))


@cache
def verdicts(seed, style=PLAIN, **overrides):
    is_plain = style == PLAIN and not overrides
    result = checked(seed) if is_plain else check(random_network(seed, style, **overrides))
    assert result.stats.complete
    return statuses(result)


def witnessed(by_name):
    return {name for name, status in by_name.items() if status in WITNESSED}


@pytest.mark.slow  # it tests the generator, by checking every seed
def test_random_networks_cover_both_verdicts_of_every_property_and_the_main_actions():
    outcomes, actions = defaultdict(set), set()
    for seed in range(SEEDS):
        result = checked(seed)
        for name, status in statuses(result).items():
            outcomes[name].add(status)
        actions |= {step.action for trace in result.traces.values() for step in trace.steps}
    assert outcomes.pop("reachable") == {"comes-about", "never"}
    assert len(outcomes) == 5
    assert all(seen >= {"holds", "violated"} for seen in outcomes.values()), outcomes
    assert actions >= {"deliver", "timeout", "crash", "restart", "walk", "relink", "poke"}


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("style", sample(STYLES, rows=6))
def test_equivalent_ways_to_write_a_node_give_the_same_verdicts(seed, style):
    assert verdicts(seed, STYLES[style]) == verdicts(seed)


@pytest.mark.parametrize(
    ("fault", "order", "seed"),
    sample(
        [
            ("losses", "fifo", 0),
            ("losses", "any", 2),
            ("duplicates", "fifo", 1),
            ("duplicates", "any", 3),
        ],
        rows=2,
    ),
)
def test_larger_fault_budget_never_removes_a_violation(seed, order, fault):
    found = [witnessed(verdicts(seed, order=order, **{fault: n})) for n in (0, 1, 2, ALL)]
    assert all(fewer <= more for fewer, more in pairwise(found)), found


@pytest.mark.parametrize("seed", sample(range(SEEDS), rows=4))
def test_exhaustive_check_finds_every_violation_that_random_search_finds(seed):
    strategy = ("random", "swarm", "hypothesis")[seed % 3]
    result = search(random_network(seed), strategy=strategy, examples=20, steps=30, seed=seed)
    assert witnessed(statuses(result)) <= witnessed(verdicts(seed))


@pytest.mark.parametrize("seed", sample(range(SEEDS), rows=7, seed=1))
def test_exhaustive_check_finds_every_violation_that_simulation_finds(seed):
    network = random_network(seed)
    delay, loss = (0.001, 0.004), 0.2 if network.losses else 0.0
    timing = Timing(latency=delay, notice=delay, moves=0.005, loss=loss, most=0.06)
    result = simulate(network, runs=10, seed=seed, timing=timing)
    assert {name for name in verdicts(seed) if result[name].runs} <= witnessed(verdicts(seed))


@pytest.mark.parametrize("seed", sample(range(SEEDS // 4), rows=2))
def test_exhaustive_check_finds_every_violation_seen_in_tcp_runs(seed, tmp_path):
    (tmp_path / "generated.py").write_text(
        "from support.random_networks import random_network\n"
        f"network = random_network({seed}, world='real', early_timeouts=float('inf'))\n"
    )
    options = ["--tasks", "--seeds", 2, "--for", 0.15, "--json", "-"]
    done = roamcheck("run", "generated.py:network", *options, cwd=tmp_path)
    assert done.returncode != 2, done.stderr
    runs = json.loads(done.stdout)["runs"]
    assert runs
    for run in runs:
        assert run["verdict"] != "not a run of the model", run
        assert set(run["breaches"]) <= witnessed(verdicts(seed, world="real", early_timeouts=ALL))


@pytest.mark.parametrize(
    "seed", sample([*range(1, 11), 13, 14], rows=1, seed=1)
)  # the other networks are large
def test_reference_memoized_and_compiled_engines_agree(seed):
    network = random_network(seed)
    reference = check(network, engine="reference")
    assert (
        reference.stats.states < auto.COMPILE_THRESHOLD
    )  # so the default engine is the memoized one
    for result in (check(network, reduce=False), check(network, reduce=False, debug=True)):
        assert statuses(result) == statuses(reference)
        for count in ("states", "transitions", "depth", "quiescent"):
            assert getattr(result.stats, count) == getattr(reference.stats, count)


@pytest.mark.parametrize("seed", sample(range(SEEDS), rows=3))
def test_partial_order_reduction_changes_no_verdict(seed, monkeypatch):
    safety = {"eventually_always": (), "leads_to": (), "terminates": False}
    expected = verdicts(seed, **safety)
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 2)
    monkeypatch.setattr(attempt, "estimate_gain", lambda *_: 100)
    assert statuses(check(random_network(seed, **safety))) == expected


@pytest.mark.parametrize("seed", sample(range(SEEDS // 2), rows=6))
def test_saved_traces_of_random_networks_replay(seed, tmp_path):
    for name, trace in checked(seed).traces.items():
        trace.save(tmp_path / "trace.jsonl")
        again = replay(tmp_path / "trace.jsonl", random_network(seed))
        assert (again.property, again.length, again.warnings) == (name, trace.length, ())
