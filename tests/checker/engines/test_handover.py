"""When the default engine leaves Python, and what survives a rebuild of the model."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from roamcheck import ALL, Inject, Network, check, load, native
from roamcheck.checker.engines import auto, handover, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.memoized import engine as memoized
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.model.effects import StepGroup
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.values.identity import identity
from support.tables import sample
from support.toys import TwoPhase, counter

pytestmark = pytest.mark.quick


@dataclass(frozen=True)
class Sender:
    """Sends more messages, with more alternatives, as it counts."""

    count: int = 0

    def timers(self):
        return {"tick": 1} if self.count < 3 else {}

    def timeout(self, _):
        for number in range(self.count + 1):
            yield Sender(self.count + 1), [("receiver", number)]


@dataclass(frozen=True)
class Receiver:
    last: int = -1

    def receive(self, _, number):
        return Receiver(number)


def untouched(receiver):
    return receiver.last < 0


def low(receiver):
    return receiver.last < 2


@pytest.mark.parametrize("order", ["fifo", "any"])
@pytest.mark.parametrize("losses", sample([0, 1, ALL], rows=8))
@pytest.mark.parametrize("max_states", [None, 17])
def test_search_continues_when_a_branch_limit_grows(order, losses, max_states, monkeypatch):
    nodes = {"sender": Sender(), "receiver": Receiver()}
    network = Network(
        nodes, order=order, losses=losses, always=[untouched], eventually_always=[low]
    )
    runs, run = [], MemoizedSearch.run
    monkeypatch.setattr(MemoizedSearch, "run", lambda *args: runs.append(args[0]) or run(*args))
    result = check(network, max_states=max_states)
    expected = check(network, engine="reference", max_states=max_states)
    runs = [search for search in runs if search.model.properties]  # not those of the diagnosis
    assert len(runs) > len(set(runs)) == 1
    for count in ("states", "transitions", "depth", "unfired"):
        assert getattr(result.stats, count) == getattr(expected.stats, count)
    for name, prop in expected.properties.items():
        assert result.properties[name].verdict == prop.verdict


def states_at_hand_over(model):
    """Return the number of states at which the search hands over, or None if it does not."""
    search = MemoizedSearch(model, None, None, False)
    search.threshold = 100
    search.on_threshold = handover.hand_over_if_wide
    search.explore(None)
    return len(search.states) if search.hands_over else None


@pytest.fixture
def toy_rule(monkeypatch):
    """Scale the rule down to toy models."""
    monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 50_000)
    monkeypatch.setattr(handover, "DECISION_INTERVAL", 100)
    monkeypatch.setattr(handover, "STATES_PER_TABLE_ENTRY", 2)
    monkeypatch.setattr(handover, "STATES_PER_LEVEL", 0)
    monkeypatch.setattr(handover, "SLOW_STATE_WEIGHT", 4)


@pytest.mark.parametrize("is_native", [True, False])
def test_wide_search_hands_over_at_the_same_count_with_either_loop(
    is_native, toy_rule, monkeypatch
):
    monkeypatch.setattr(memoized, "native", SimpleNamespace(is_built=lambda: is_native))
    assert states_at_hand_over(TwoPhase(4).model()) == 500


@dataclass(frozen=True)
class Diary:
    """A node with a different value in every state."""

    received: tuple[int, ...] = ()

    def receive(self, _, message):
        return Diary((*self.received, message))


def test_search_with_a_new_value_in_every_state_stays_in_python_while_it_fits(
    toy_rule, monkeypatch
):
    system = load(Network({"diary": Diary()}, [], [Inject("diary", number) for number in range(5)]))
    monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 1_000)
    assert system.with_model(states_at_hand_over) is None
    monkeypatch.setattr(handover, "MAX_DISCOUNTED_STATES", 150)
    assert system.with_model(states_at_hand_over) == 200


def test_deep_narrow_search_stays_in_python(toy_rule):
    assert states_at_hand_over(counter(1000)) is None


@pytest.fixture
def early_hand_over(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 10)
    monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 0)


@dataclass(frozen=True)
class Walker:
    """Counts to 60. It may choose among alternatives on the way."""

    count: int = 0
    side: int = 0

    def timers(self):
        return {"step": 1} if self.count < 60 else {}

    def timeout(self, _):
        for side in range({0: 20, 50: 30}.get(self.count, 1)):
            yield Walker(self.count + 1, side)


@pytest.mark.skipif(not native.is_built(), reason="needs the extension")
@pytest.mark.parametrize("max_memory", [None, 1 << 33])
def test_compiled_engine_hands_a_deep_narrow_search_back(max_memory, early_hand_over, monkeypatch):
    levels, hand_back = [], handover.hand_back_if_narrow
    monkeypatch.setattr(handover, "MIN_COMPILED_LEVELS", 5)
    monkeypatch.setattr(
        handover, "hand_back_if_narrow", lambda *a: levels.append(a) or hand_back(*a)
    )
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 10 if max_memory is None else 1000)
    wide = lambda search: None if len(search.levels) < 4 else 10**9  # noqa: E731
    monkeypatch.setattr(handover, "hand_over_if_wide", wide)
    network = Network({"walker": Walker()}, always=[lambda walker: walker.side < 25])
    result = check(network, max_memory=max_memory)
    expected = check(network, engine="reference")
    assert 0 < len(levels) < 30
    assert result.stats.states == expected.stats.states
    assert [len(p.trace.steps) for p in result.properties.values()] == [51]


@pytest.fixture
def evaluations(monkeypatch):
    """Return the list of the inputs on which any engine evaluates a step."""
    inputs, evaluate = [], StepGroup.evaluate

    def record(group, footprint, head, values, *rest):
        inputs.append((group.key, footprint.reads, identity((footprint.message, head, *values))))
        return evaluate.__get__(group)(footprint, head, values, *rest)

    monkeypatch.setattr(StepGroup, "evaluate", property(lambda group: partial(record, group)))
    return inputs


def test_hand_over_repeats_no_step(early_hand_over, evaluations):
    model = TwoPhase(3).model()
    result = auto.explore(model)
    assert result.collision_bound  # so the kernels have run
    assert len(evaluations) == len(set(evaluations)) > 0
    assert result.counts == reference.explore(model).counts


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_hand_over_repeats_no_handler_of_a_network(order, early_hand_over, evaluations):
    network = Network({"sender": Sender(), "receiver": Receiver()}, order=order, losses=1)
    limits = Learned(outcomes={"timeout": 4, "deliver": 4}, distinct_messages=4)
    result = load(network).with_learned(limits).with_model(auto.explore)
    assert result.collision_bound
    assert len(evaluations) == len(set(evaluations)) > 0


@dataclass(frozen=True)
class Climber:
    """Counts on its own, and has two outcomes only at the top."""

    height: int = 0

    def timers(self):
        return {"tick": 1} if self.height < 6 else {}

    def timeout(self, _):
        yield Climber(self.height + 1), []
        if self.height == 5:
            yield Climber(7), []


@pytest.mark.parametrize("options", [{}, {"max_memory": 1 << 30}], ids=str)
def test_branch_limit_met_by_the_reduction_repeats_only_that_step(
    options, evaluations, monkeypatch
):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 200)
    network = Network({f"n{number}": Climber() for number in range(6)}, [])
    builder = load(network).builder()

    def explore(model):
        result = auto.explore(model, reduce=True, context=builder.context, **options)
        if result.failed is not None:
            raise result.failed.cause
        return result

    result = builder.with_model(explore)
    assert result.reductions
    assert result.counts.quiescent == 2**6
    assert len(evaluations) == len(set(evaluations)) + 1


@pytest.mark.parametrize("reads", [(0,), (0, 3), (0, 2, 3)], ids=len)
def test_hand_over_repeats_no_predicate(reads, early_hand_over):
    inputs = []
    predicate = Predicate(reads, lambda values: inputs.append(identity(values)))
    model = TwoPhase(3).model(Property("recorded", PropertyKind.EVERY_STATE, (predicate,)))
    assert auto.explore(model).collision_bound
    assert len(inputs) == len(set(inputs)) > 0


def test_adopted_steps_reduce_a_scenario_as_new_ones_do(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 2_000)
    model = load("peers-c").with_model(lambda model: model)
    adopted = auto.explore(model, reduce=True)
    assert adopted.reductions
    assert adopted.counts == compiled.explore(model, reduce=True).counts


@pytest.fixture
def no_extension(monkeypatch):
    monkeypatch.setattr(native, "_problem", "it is not built")
    handover.note_missing_kernels.cache_clear()


def test_large_search_without_the_extension_says_so_once(early_hand_over, no_extension, caplog):
    model = TwoPhase(3).model()
    for reduce in (False, True):
        result = auto.explore(model, reduce=reduce)
        assert not result.collision_bound
        assert result.counts == reference.explore(model).counts
    (note,) = caplog.messages
    assert note.endswith("stay in Python, which is slower: it is not built")


@pytest.mark.parametrize(
    "options",
    [
        {"workers": 2},
        {"max_memory": 1 << 30},
        {"checkpoint": "x"},
        {"engine": "spark"},
    ],
    ids=str,
)
def test_option_that_needs_the_kernels_is_refused_without_them(options, no_extension):
    flag = next(iter(options)).replace("_", "-")
    with pytest.raises(UsageError, match=f"^--{flag}.* is unavailable: it is not built$"):
        check(Network({"sender": Sender(), "receiver": Receiver()}), **options)


def test_checking_paxos_imports_neither_the_kernels_nor_the_published_protocols(tmp_path):
    model = Path(__file__).parents[3] / "examples" / "paxos.py"
    command = [sys.executable, "-X", "importtime", "-m", "roamcheck", "check", model]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    imported = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "roamcheck.checker.core.networks.system" in imported
    assert not imported & {
        "numpy",
        "rich",
        "roamcheck.spec.messages",
        "roamcheck.model.papers.scenario",
    }
