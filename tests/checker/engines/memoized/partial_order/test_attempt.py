"""When the default engine reduces a network, and what it then reports."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from roamcheck import Network, check, load
from roamcheck.checker.engines import auto, handover, reference
from roamcheck.checker.engines.memoized.partial_order import attempt
from roamcheck.checker.engines.memoized.partial_order import reduced_search as search

ROOT = Path(__file__).parents[5]
RING = ROOT / "benchmarks/models/ring.py"
REDUCED = ("partial-order",)


@dataclass(frozen=True)
class Counter:
    ending: str = "stop"
    count: int = 0
    is_done: bool = False

    def timers(self):
        return {} if self.is_done else {"tick": 1}

    def timeout(self, name):
        if self.count < 4:
            return replace(self, count=self.count + 1)
        assert self.ending != "raise"
        return (Counter("stop", n, True) for n in range(3 if self.ending == "branch" else 1))


def counters(ending="stop", **options):
    return Network({**dict.fromkeys("abcd", Counter()), "e": Counter(ending)}, **options)


def running(e):
    return not e.is_done


@pytest.fixture
def early_attempt(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 100)
    monkeypatch.setattr(attempt, "SHORTENING_INTERVAL", 50)


@pytest.mark.parametrize("invariant", ["single", "pair"])
def test_ring_election_needs_one_execution_and_no_kernels(invariant):
    result = check(load(RING, params={"check": invariant}))
    assert {result[name].status for name in result} == {"holds"}
    assert (result.stats.states, result.stats.reductions) == (79, REDUCED)
    assert result.stats.collision_bound == 0


def test_paxos_is_rejected_without_a_reduced_search(monkeypatch):
    monkeypatch.delattr(attempt, "search_to_fixed_point")
    stats = check(ROOT / "examples/paxos.py").stats
    assert (stats.states, stats.reductions) == (16_668, ())


@pytest.mark.usefixtures("early_attempt")
class TestSmallThreshold:
    def test_unread_fields_are_invisible_to_a_pair_invariant(self):
        def same_ending(p: Counter, q: Counter):
            return p.ending == q.ending

        assert check(counters(always=[same_ending])).stats.states == 26

    @pytest.mark.parametrize("options", [{"terminates": True}, {"constraint": lambda a: True}])
    def test_liveness_and_constraints_disable_the_reduction(self, options):
        assert check(counters(**options)).stats.states == 6**5

    def test_option_disables_the_reduction(self):
        assert check(counters(), reduce=False).stats.states == 6**5

    @pytest.mark.parametrize("first", [False, True])
    def test_counterexample_is_shortened(self, first):
        result = check(counters(always=[running]), first=first)
        assert result.stats.reductions == REDUCED
        assert (len(result["running"].trace.steps), result["running"].shortest) == (5, True)

    def test_unshortened_counterexample_is_marked(self, monkeypatch):
        monkeypatch.setattr(attempt, "MAX_SHORTENING_STATES", 0)
        result = check(counters(always=[running]))["running"]
        assert (result.status, result.shortest) == ("violated", False)

    def test_exception_gets_a_shortest_trace(self):
        result = check(counters("raise"))
        assert (len(result.failure.trace.steps), result.stats.reductions) == (5, REDUCED)

    def test_branching_found_by_the_reduced_search_rebuilds_the_model(self):
        stats = check(counters("branch")).stats
        assert (stats.states, stats.quiescent, stats.complete) == (28, 3, True)

    def test_depth_limit_is_left_to_the_unreduced_search(self):
        stats = check(counters(), max_depth=10).stats
        assert (stats.complete, stats.depth, stats.reductions) == (False, 10, ())

    def test_state_limit_is_left_to_the_unreduced_search(self):
        nodes = {f"n{i}": Counter() for i in range(30)}
        stats = check(Network(nodes), max_states=120).stats
        assert (stats.complete, stats.states, stats.reductions) == (False, 120, ())

    @pytest.mark.parametrize("is_compiled", [False, True])
    @pytest.mark.parametrize(
        ("max_states", "states", "reductions"), [(None, 6**5, ()), (1_000, 26, REDUCED)]
    )
    def test_long_reduced_search_goes_on_only_if_the_unreduced_one_is_too_large(
        self, monkeypatch, is_compiled, max_states, states, reductions
    ):
        monkeypatch.setattr(attempt, "MAX_REDUCED_STATES", 10)
        monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 0 if is_compiled else 10**18)
        stats = check(counters(), max_states=max_states).stats
        assert (stats.complete, stats.states, stats.reductions) == (True, states, reductions)

    def test_postponed_reduction_survives_a_rebuild_and_keeps_traces(self, monkeypatch):
        monkeypatch.setattr(attempt, "MAX_REDUCED_STATES", 10)
        result = check(counters("branch", always=[running]), max_states=1_000)
        assert (result.stats.complete, result.stats.states) == (True, 28)
        assert (result["running"].trace.length, result["running"].shortest) == (5, True)

    @pytest.mark.parametrize("ending", ["stop", "branch"])
    def test_short_reduced_search_fits_in_max_memory(self, ending):
        stats = check(counters(ending), max_memory=1 << 32).stats
        assert (stats.complete, stats.reductions, stats.notes) == (True, REDUCED, ())

    def test_kernels_search_without_reduction_and_say_so(self, monkeypatch):
        monkeypatch.setattr(attempt, "MAX_REDUCED_STATES", 10)
        stats = check(counters(), max_memory=1 << 32).stats
        assert (stats.states, stats.reductions) == (6**5, ())
        assert "reduction was not applied: with --max-memory" in stats.summary()[-1]

    @pytest.mark.parametrize("state", [1, 10], ids=["estimate", "search"])
    def test_interrupt_gives_a_partial_result(self, monkeypatch, state):
        def expand(self, i):
            if i == state:
                raise KeyboardInterrupt
            reference.ReferenceSearch.expand(self, i)

        monkeypatch.setattr(search.ReducedSearch, "expand", expand)
        result = check(counters(always=[running]))
        assert (result.stats.interrupted, result["running"].status) == (True, "holds-within")


def test_short_reduced_search_says_that_it_wrote_no_checkpoint(tmp_path):
    stats = check(load(RING), checkpoint=tmp_path).stats
    assert (stats.states, stats.summary()[-1]) == (79, auto.NO_CHECKPOINT)


def test_resumed_search_agrees_with_an_uninterrupted_one(tmp_path):
    ring, folder = load(RING, params={"size": 10}), tmp_path / "ring"
    assert not check(ring, max_depth=8, checkpoint=folder).stats.complete
    resumed, reduced = check(ring, resume=True, checkpoint=folder), check(ring)
    assert {resumed[name].status for name in resumed} == {"holds"}
    assert "reduction was not applied: with --checkpoint" in resumed.stats.summary()[-1]
    assert resumed.stats.quiescent == reduced.stats.quiescent
