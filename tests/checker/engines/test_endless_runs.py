"""An endless run postpones no other step forever, and a stated depth hides no violation."""

import re
from functools import partial
from random import Random

import pytest

from roamcheck import Network, Node, check
from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled.checkpoint import Checkpoint
from roamcheck.checker.engines.memoized.partial_order import attempt, reduced_search
from roamcheck.checker.verdicts.verdict import HoldsWithin, path_of
from roamcheck.model.interface import (
    SCENARIO_SEMANTICS,
    Disabled,
    Footprint,
    Layout,
    Model,
    SlotSpec,
    Step,
    StepKind,
)
from support.toys import never

REDUCED = ("partial-order",)


class Ticker(Node):
    """Counts to `end`, or forever, and may report each tick to another node."""

    def __init__(self, end=None, to=None):
        self.ticks, self.end, self.to = 0, end, to

    def timers(self):
        return [] if self.ticks == self.end else ["tick"]

    def timeout(self, name):
        self.ticks += 1
        if self.to:
            self.send(self.to, "tick")


class Beacon(Node):
    def timers(self):
        return ["beat"]

    def timeout(self, name):
        self.send("z", "beat")


class Player(Node):
    def __init__(self, serves=None):
        self.serves = serves

    def start(self):
        if self.serves:
            self.send(self.serves, 0)

    def receive(self, sender, hits):
        self.send(sender, hits + 1)


class Log(Ticker):
    def receive(self, sender, message):
        self.ticks += 1

    def timers(self):
        return []


class User(Log):
    """Counts the actions of its environment, which are endless."""

    def actions(self):
        return ["press"]

    def act(self, action):
        self.ticks += 1


# In each, the node z can count up without end, beside steps that the reduction prefers.
ENDLESS = {
    "counters": lambda: {"a": Ticker(), "b": Ticker(), "z": Ticker()},
    "ping-pong": lambda: {"a": Player("b"), "b": Player(), "c": Ticker(), "z": Ticker()},
    "beacons": lambda: {"a": Beacon(), "b": Beacon(), "c": Beacon(), "z": Log()},
    "actions": lambda: {"a": Ticker(), "b": Ticker(), "z": User()},
}


def endless(kind, limit, **options):
    def fits(z):
        return z.ticks < limit

    return Network(ENDLESS[kind](), always=[fits], **options)


def stated_depth(text):
    return int(re.search(r"depth (\d+)", text)[1])


@pytest.fixture
def early_attempt(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 100)


@pytest.mark.usefixtures("early_attempt")
class TestNetworks:
    @pytest.mark.parametrize("options", [{}, {"max_memory": 1 << 32}], ids=["plain", "memory"])
    @pytest.mark.parametrize("kind", ENDLESS)
    def test_first_violation_is_found_beside_an_endless_run(self, kind, options):
        result = check(endless(kind, 10), first=True, **options)["fits"]
        assert (result.status, result.trace.length) == ("violated", 20 if kind == "beacons" else 10)

    # One seed limits the states, and one the depth; one stops at the first violation.
    @pytest.mark.parametrize(
        "seed", [0, 3, *(pytest.param(n, marks=pytest.mark.slow) for n in (1, 2))]
    )
    @pytest.mark.parametrize("kind", ENDLESS)
    def test_limited_search_agrees_with_the_reference(self, kind, seed):
        random = Random(f"{kind} {seed}")
        network = endless(kind, random.randint(7, 12))
        limit = {"max_depth": random.randint(9, 15)} if seed % 2 else {"max_states": 600}
        ours, theirs = (
            check(network, first=seed < 2, **limit, **engine)["fits"]
            for engine in ({}, {"engine": "reference"})
        )
        assert (ours.status, ours.reason) == (theirs.status, theirs.reason)

    def test_violation_of_an_abandoned_reduced_search_is_kept(self):
        network = Network(ENDLESS["counters"](), always=[lambda a: a.ticks < 100])
        [result] = check(network, max_states=300).properties.values()
        assert (result.status, result.trace.length) == ("violated", 100)

    def test_interrupted_reduced_search_states_the_depth_of_the_unreduced_one(self, monkeypatch):
        def expand(self, i):
            if i == 200:
                raise KeyboardInterrupt
            reference.ReferenceSearch.expand(self, i)

        monkeypatch.setattr(reduced_search.ReducedSearch, "expand", expand)
        result = check(endless("counters", 10))
        assert stated_depth(result["fits"].reason) == result.stats.depth == 6

    def test_growing_states_end_the_reduced_search(self, monkeypatch):
        """Each measurement of the memory finds another gigabyte."""
        sizes = iter(range(0, 1 << 60, 1 << 30))
        monkeypatch.setattr(reduced_search, "resident", partial(next, sizes))
        monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
        nodes = {"a": Ticker(400), "b": Ticker(), "c": Ticker()}
        network = Network(nodes, sometimes=[lambda a: a.ticks == 400])
        [result] = check(network, max_states=1_000).properties.values()
        assert result.status == "unknown"

    def test_deep_finite_model_keeps_its_reduction(self):
        nodes = {name: Ticker(400) for name in "abcd"}
        stats = check(Network(nodes), max_states=5_000).stats
        assert (stats.complete, stats.states, stats.reductions) == (True, 1_601, REDUCED)

    @pytest.mark.parametrize(("max_depth", "status"), [(None, "unknown"), (500, "comes-about")])
    def test_very_long_run_is_followed_only_on_request(self, monkeypatch, max_depth, status):
        monkeypatch.setattr(attempt, "MAX_REDUCED_DEPTH", 300)
        network = Network(ENDLESS["counters"](), sometimes=[lambda a: a.ticks == 400])
        [result] = check(network, max_states=1_000, max_depth=max_depth).properties.values()
        assert result.status == status

    def test_deep_search_empties_its_channels(self):
        nodes = {"a": Ticker(600, to="z"), "b": Ticker(50), "c": Ticker(50), "z": Log()}
        stats = check(Network(nodes), max_states=5_000).stats
        assert (stats.complete, stats.states, stats.reductions) == (True, 1_301, REDUCED)
        assert stats.growth.values["a→z"] < 300


@pytest.mark.parametrize("options", [{}, {"max_memory": 1 << 32}, {"engine": "reference"}], ids=str)
@pytest.mark.parametrize("kind", ["always", "when_quiescent"])
def test_no_violation_lies_within_the_stated_depth(kind, options):
    """The only violation is the last of 16 states, at depth 6, or the last state of depth 3."""

    def fine(a, z):
        return (a.ticks, z.ticks) != ((0, 3) if kind == "always" else (3, 3))

    network = Network({"a": Ticker(3), "z": Ticker(3)}, **{kind: [fine]})
    limits = [{"max_states": n} for n in range(4, 16)] + [{"max_depth": n} for n in range(1, 7)]
    results = [check(network, **limit, **options)["fine"] for limit in limits]
    depths = [
        stated_depth(r.reason) for r in results if r.status == "holds-within" if "depth" in r.reason
    ]
    assert max(depths) == (2 if kind == "always" else 5)


def counters(*ends, bad=10):
    """Return a scenario's kind of model. Its last counter must not reach `bad`."""

    def step(slot):
        def act(context):
            if context[slot] == ends[slot]:
                return Disabled("done")
            context[slot] += 1
            return None

        arguments = (("slot", str(slot)),)
        footprint = Footprint(reads=(slot,))
        return Step("count", arguments, StepKind.PROTOCOL, act, footprint, serves=slot)

    slots = range(len(ends))
    return Model(
        "counters",
        Layout(tuple(SlotSpec(f"n{slot}") for slot in slots)),
        ((0,) * len(ends),),
        tuple(map(step, slots)),
        (never("fits", slots[-1], lambda n: n == bad),),
        lambda slot, value: value == ends[slot],
        semantics=SCENARIO_SEMANTICS,
    )


@pytest.mark.parametrize("workers", [1, 2])
class TestScenarios:
    @pytest.mark.parametrize(
        "limits",
        [{"first": True}, {"max_depth": 9}, {"max_depth": 40}, {"max_states": 400}],
        ids=str,
    )
    @pytest.mark.parametrize("has_checkpoint", [False, True])
    def test_endless_counter_hides_nothing(self, tmp_path, workers, limits, has_checkpoint):
        model = counters(None, None, None)
        checkpoint = Checkpoint(tmp_path, {}) if has_checkpoint else None
        ours = compiled.explore(
            model, reduce=True, workers=workers, checkpoint=checkpoint, **limits
        )
        theirs = reference.explore(model, **limits)
        assert (ours.verdicts, ours.counts) == (theirs.verdicts, theirs.counts)
        verdict = ours.verdicts["fits"]
        assert verdict == HoldsWithin("the first 220 states, depth 9") or path_of(verdict)

    def test_deep_finite_model_keeps_its_reduction(self, workers):
        result = compiled.explore(counters(*[100] * 4, bad=-1), reduce=True, workers=workers)
        assert (result.complete, result.counts.states, result.reductions) == (True, 401, REDUCED)

    def test_endless_run_ends_once_the_unreduced_search_has(self, workers, monkeypatch):
        monkeypatch.setattr("roamcheck.checker.engines.compiled.reduced_search.MAX_LEVELS", 300)
        model = counters(None, None, None)
        result = compiled.explore(model, reduce=True, workers=workers, max_states=1_000)
        assert (result.verdicts["fits"].counterexample.length, result.reductions) == (10, ())
        assert result.growth.values["n0"] < 400

    def test_unreduced_search_may_finish_first(self, workers):
        result = compiled.explore(counters(300, 1, 1, bad=-1), reduce=True, workers=workers)
        assert (result.complete, result.counts.states, result.reductions) == (True, 1_204, ())

    def test_interrupted_search_states_no_depth_that_it_has_skipped(self, workers, monkeypatch):
        def interrupt(progress):
            if progress.depth > 100:
                raise KeyboardInterrupt

        monkeypatch.setattr("roamcheck.checker.engines.compiled.search.PROGRESS_INTERVAL", 0)
        model = counters(None, None, None)
        result = compiled.explore(model, reduce=True, workers=workers, observe=interrupt)
        assert result.interrupted
        assert "depth" not in result.verdicts["fits"].bound
