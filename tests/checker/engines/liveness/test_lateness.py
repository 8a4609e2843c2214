"""`converges_within`, against protocols whose slowest convergence can be worked out on paper."""

import asyncio
from dataclasses import replace
from itertools import pairwise
from random import Random

import pytest

from roamcheck import (
    Crash,
    Inject,
    LinkDown,
    Network,
    Node,
    Program,
    check,
    load,
    probability,
    replay,
    simulate,
)
from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.counterexamples.traces.deadlines import is_disturbance
from roamcheck.checker.counterexamples.wording.display import LATENESS
from roamcheck.nodes.errors import ModelError, ReplayMismatch
from roamcheck.nodes.learned import ANY_DELAYS
from support.sampling import search

MICROSECOND = 1e-6


class Relay(Node):
    """Hears the news, waits, and passes it on."""

    def __init__(self, wait, successor=None, is_first=False):
        self.wait, self.successor, self.is_first = wait, successor, is_first
        self.is_done = False

    def start(self):
        if self.is_first:
            self.set_timer("wait", self.wait)

    def receive(self, sender, news):
        self.is_done = False
        self.set_timer("wait", self.wait)

    def link_down(self, peer):
        self.receive(peer, "gone")

    def timeout(self, name):
        self.is_done = True
        if self.successor:
            self.send(self.successor, "news")


class Beacon(Node):
    def __init__(self, step=0):
        self.step = step
        self.number = 0

    def timers(self):
        return {"beat": 1}

    def timeout(self, name):
        self.number += self.step


def done(relay: Relay):
    return relay.is_done or "it still waits"


def chain(waits=(2, 3), latency=1, within=None, others=(), **options):
    """Converges after all waits, and a latency between each two."""
    names = "abc"[: len(waits)]
    successors = dict(pairwise(names))
    nodes = {n: Relay(w, successors.get(n), n == "a") for n, w in zip(names, waits, strict=True)}
    return Network(
        nodes | dict(others),
        [*pairwise(names)],
        latency=latency,
        eventually_always=[done],
        converges_within=within,
        **options,
    )


def assert_slowest(network, seconds, **options):
    for within in seconds, seconds + MICROSECOND:
        assert check(replace(network, converges_within=within), **options).ok
    early = replace(network, converges_within=seconds - MICROSECOND)
    trace = check(early, **options)[done].trace
    assert trace.loop_start is None
    assert trace.violation.conjunct == "it still waits"
    assert dict(trace.violation.values)[LATENESS].startswith("1 µs")
    return early, trace


@pytest.mark.parametrize("options", [{}, {"engine": "reference"}, {"debug": True}], ids=str)
def test_each_engine_is_exact_at_the_deadline(options):
    assert_slowest(chain(others={"z": Beacon()}), 6, **options)


@pytest.mark.parametrize("seed", range(8))
def test_a_chain_converges_in_the_sum_of_its_maximums(seed):
    rng = Random(seed)
    waits = [(1, rng.choice([1, 2, 3.5, 7, 61])) for _ in range(rng.randint(1, 3))]
    latency = rng.choice([0.5, 1, 2])
    slowest = sum(high for _, high in waits) + latency * (len(waits) - 1)
    assert_slowest(chain(waits, latency), slowest)


@pytest.mark.parametrize("others", [{}, {"z": Beacon()}], ids=["idle", "beating"])
def test_a_widened_model_is_exact_and_its_trace_replays(others, tmp_path):
    early, trace = assert_slowest(chain((2, 121), others=others), 124)
    assert trace.is_widened
    trace.save(tmp_path / "late.jsonl")
    assert replay(tmp_path / "late.jsonl", early).violation == trace.violation


@pytest.mark.parametrize(
    "options",
    [
        {"moves": [Inject("a", "news")]},
        {"moves": [LinkDown("a", "z")]},
        {"may": [Inject("a", "news")], "concurrent_moves": 1},
        {"crashes": {"a": 1}},
    ],
    ids=["move", "notice", "renewal", "crash"],
)
def test_the_deadline_counts_from_the_last_disturbance(options):
    assert_slowest(replace(chain([2], others={"z": Beacon()}, **options), links=[("a", "z")]), 2)


def test_the_deadline_waits_for_a_move_that_must_happen():
    network = replace(chain([2], moves=[Inject("a", "news")]), nodes={"a": Relay(2)})
    assert_slowest(network, 2)
    assert not search(replace(network, converges_within=2), examples=10)[done].failed


def test_only_the_steps_without_a_time_are_disturbances():
    def settle(a):
        return "never"

    network = chain(settles=[settle], may=[LinkDown("a", "b")], concurrent_moves=1, losses=1)
    steps = load(network).with_model(lambda model: model.steps)
    timed = {step.action for step in steps if not is_disturbance(step)}
    assert timed == {"deliver", "timeout", "tick", "renew moves"}


def test_time_passes_while_a_failing_dial_changes_no_state():
    class Dialler(Relay):
        def start(self):
            self.open("b")

        def opened(self, other, instead_of):
            self.is_done = True

        def open_failed(self, other):
            self.is_done = True

    network = replace(chain([1], within=3), nodes={"a": Dialler(1), "b": Beacon()})
    assert check(network).ok
    assert check(replace(network, moves=[Crash("b")]))[done].trace.time == 4


def test_lateness_is_found_although_no_state_repeats():
    assert check(chain(within=5, others={"z": Beacon(step=1)}), max_states=200)[done].failed


def test_a_deadline_adds_no_states_and_is_stated():
    result = check(chain(within=3600.001, terminates=True))
    assert result.stats.states == check(chain(terminates=True)).stats.states
    assert result.system.heading()[-1] == (
        "deadline: 3600.001 s after the last disturbance, for properties in eventually_always only;"
        " none for terminates"
    )
    assert "converges_within" not in load(chain()).settings()["assumptions"]


def test_a_final_state_violates_the_property_before_its_deadline():
    trace = check(chain(within=100, losses=1))[done].trace
    assert LATENESS not in dict(trace.violation.values)


@pytest.mark.parametrize(("within", "is_late"), [(5.9, True), (6, False)])
def test_search_judges_the_deadline(within, is_late):
    assert search(chain(within=within), examples=20)[done].failed == is_late


def test_a_late_schedule_is_gone_under_a_longer_deadline(tmp_path):
    path = tmp_path / "late.jsonl"
    check(chain(within=5))[done].trace.save(path)
    assert replay(path, chain(within=5), steps_only=True).status == "remains"
    assert replay(path, chain(within=6), steps_only=True).status == "gone"


def test_the_common_clock_judges_by_the_times_of_the_trace(tmp_path):
    def after_one_wait(within):
        system = load(chain(within=within)).with_learned(ANY_DELAYS)
        return system.with_model(
            lambda model: build_trace(
                system, model, Execution((len(model.steps) - 1,)), "done", engine=""
            )
        )

    after_one_wait(1.5).save(tmp_path / "late.jsonl")
    text = str(replay(tmp_path / "late.jsonl", chain(within=1.5)))
    assert "overdue = 500 ms (2 s since the last disturbance)" in text
    with pytest.raises(ReplayMismatch, match="not late"):
        after_one_wait(2)


def test_tools_that_do_not_judge_the_deadline_say_so():
    network = chain(within=1)
    simulated = simulate(network, runs=1)
    assert "not judged by `simulate`" in str(simulated.warnings)
    assert simulated.exit_code == 3
    assert "did not judge the deadline" in str(simulated)
    assert "not judged by `probability`" in str(probability(network).warnings)
    assert "not judged" in load(network).on_sockets().log_notes()[0]


class Sleeper(Program):
    def __init__(self):
        self.is_awake = False

    async def main(self):
        await asyncio.sleep(2)
        self.is_awake = True


def awake(a):
    return a.is_awake


def test_only_a_plain_check_judges_the_deadline_of_programs():
    network = Network({"a": Sleeper()}, latency=1, eventually_always=[awake], converges_within=1.9)
    assert check(network)[awake].failed
    assert check(replace(network, converges_within=2)).ok
    assert "not judged by --deviations" in check(network, deviations=0)[awake].verdict.why
    assert "not judged" in str(search(network, examples=2).warnings)


@pytest.mark.parametrize("within", [-1, True, "3", (1, 2), float("inf"), float("nan")])
def test_a_deadline_must_be_seconds(within):
    with pytest.raises(ModelError, match="converges_within must be"):
        check(chain(within=within))


@pytest.mark.parametrize("missing", [{"latency": None}, {"eventually_always": []}])
def test_a_deadline_needs_a_latency_and_a_property(missing):
    with pytest.raises(ModelError, match=f"converges_within needs {next(iter(missing))}"):
        check(replace(chain(within=1), **missing))
