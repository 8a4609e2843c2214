"""A trace on a clock folds its periodic rounds, keeps all news, and ends with what is false."""

import re
import time
from dataclasses import replace

import pytest

import roamcheck as api
from roamcheck import Network, Node
from roamcheck.app.pages.export import view_of
from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.counterexamples.traces.conclusion import conclusion
from roamcheck.model.interface import Disabled, fire
from roamcheck.nodes.learned import COMMON_CLOCK


class Beacon(Node):
    def __init__(self, say):
        self.say = say
        self.number = 0

    def timers(self):
        return {"beacon": 1}

    def timeout(self, name):
        self.number += 1
        self.send("b", self.say(self.number))


class Listener(Node):
    def __init__(self, keep):
        self.keep = keep
        self.value = None
        self.age = 0

    def timers(self):
        return {"age": 1}

    def timeout(self, name):
        self.age += 1

    def receive(self, sender, message):
        self.value = self.keep(message)
        self.age = 0


def same(value):
    return value


def is_empty(listener: Listener):
    return listener.value is None


def with_message(net):
    return net.nodes["b"].value is None or "b has a value"


def network(keep=same, say=same, goal=is_empty, **options):
    nodes = {"a": Beacon(say), "b": Listener(keep)}
    return Network(nodes, latency=(0.5, 0.5), eventually_always=[goal], **options)


def run(net, name=None, length=100):
    """Return the trace that always takes the first enabled step. A round has five."""
    builder = api.load(net).with_learned(COMMON_CLOCK).builder()

    def trace(model):
        state = model.initial_states[0]
        path = []
        for _ in range(length):
            results = enumerate(fire(model, step, state) for step in model.steps)
            index, state = next(each for each in results if not isinstance(each[1], Disabled))
            path.append(index)
        return build_trace(builder.system, model, Execution(tuple(path)), name, engine="")

    return builder.with_model(trace)


def later_receipts(trace):
    """Return the rounds whose message is shown, apart from the first three and the last."""
    rounds = map(int, re.findall(r"b receives .* \(t = (\d+)\.5 s\)", str(trace)))
    assert "no news" in str(trace)
    return [number for number in rounds if 3 < number < 20]


@pytest.mark.parametrize(
    ("keep", "shown"),
    [
        pytest.param(same, [], id="sequence number"),
        pytest.param(lambda n: n * 0.1, [], id="time stamp"),
        pytest.param(lambda n: {("a", k) for k in range(n)}, [], id="set of seen messages"),
        pytest.param(lambda n: dict.fromkeys(range(n), "a"), [], id="dict of seen messages"),
        pytest.param(lambda n: (n, 1 + (n >= 9)), [9], id="metric beside a number"),
        pytest.param(lambda n: {"a": [n, f"n{n // 6}"]}, [6, 12, 18], id="next hop"),
        pytest.param(lambda n: 1 + (n == 9), [9, 10], id="brief change"),
        pytest.param(lambda n: n + 50 * (n >= 9), [9], id="jump"),
        pytest.param(lambda n: n % 12, [12, 13], id="wrap"),
        pytest.param(lambda n: 9 - n // 6, [6, 12, 18], id="improving metric"),
        pytest.param(lambda n: 1 + n // 6, [6, 12, 18], id="worsening metric"),
        pytest.param(lambda n: max(n, 8), [9], id="count to infinity"),
    ],
)
def test_only_counting_is_folded(keep, shown):
    assert later_receipts(run(network(keep))) == shown


def test_a_new_message_is_shown_although_it_is_ignored():
    assert later_receipts(run(network(bool, lambda n: "bye" if n == 9 else "hi"))) == [9]


def test_a_count_that_makes_the_property_false_is_shown():
    assert later_receipts(run(network(goal=lambda b: (b.value or 0) < 9))) == [9]


def test_a_property_that_raises_on_the_way_does_not_cost_the_trace():
    assert later_receipts(run(network(goal=lambda b: 1 / (b.value != 9) > 0))) == [9, 10]


def test_a_fold_says_what_has_counted_and_what_has_recurred():
    text = str(run(network(lambda n: n % 2 == 0)))
    assert "a: number: 3 → 19" in text
    assert "earlier changes recur until t = 19.5 s" in text
    assert "b: changes again in value" in text


def test_the_page_has_the_same_folds_and_every_step_can_be_shown():
    trace = run(network())
    titles = [fold.text.partition(" · ")[0] for fold in view_of(trace).folds]
    assert titles == re.findall("no news.*", str(trace)) != []
    assert str(replace(trace, shows_every_step=True)).count("b receives") == 20


@pytest.mark.parametrize(
    ("goal", "words"), [(is_empty, "is false for b"), (with_message, "b has a value")]
)
@pytest.mark.parametrize("within", [None, 2])
def test_a_finite_trace_ends_with_what_is_false(goal, words, within):
    trace = run(network(goal=goal, converges_within=within), within and goal.__name__, length=15)
    assert words in conclusion(trace)[0]
    view = view_of(trace)
    assert words in view.sentence + view.detail or "b = " in view.detail
    assert ("after its deadline" in view.end) == bool(within)


class Clock(Beacon):
    def timeout(self, name):
        self.number = min(self.number + 1, 12)
        self.send("b", self.number)


def test_a_lasso_of_ticks_is_folded_and_has_the_message_of_its_property():
    nodes = {"a": Clock(same), "b": Listener(same)}
    net = Network(nodes, latency=(0.5, 0.5), eventually_always=[with_message])
    prefix, cycle = str(api.check(net)["with_message"].trace).split("---- cycle")
    assert "no news" in prefix
    assert "b receives 12" in cycle
    assert "can repeat forever: b has a value" in cycle


class Slowing(Node):
    def __init__(self, grow):
        self.grow = grow
        self.interval = 1

    def start(self):
        self.set_timer("tell", self.interval)

    def timeout(self, name):
        self.send("b", "hello")
        self.interval = self.grow(self.interval)
        self.start()


class Stamping(Node):
    def __init__(self, clock):
        self.clock = clock
        self.heard = {}

    def receive(self, sender, message):
        self.heard[sender] = self.clock()


@pytest.mark.parametrize(
    ("grow", "clock"),
    [
        (lambda old: min(2 * old, 100), lambda: 0),
        (lambda old: min(3 * old + 1, 500), lambda: time.time()),
        (lambda old: old * 1.1, lambda: time.monotonic_ns()),
    ],
)
def test_longer_intervals_and_timestamps_are_no_news(grow, clock):
    nodes = {"a": Slowing(grow), "b": Stamping(clock)}
    text = str(run(Network(nodes, latency=(0.5, 0.5)), length=60))
    assert "heard" in text
    assert len(text.splitlines()) <= 16, text


def restless(number):
    """No rule takes this for counting, so every message is news."""
    return f"route{number}"


@pytest.mark.slow
def test_the_middle_of_a_long_fault_free_phase_keeps_only_changes_of_truth():
    trace = run(network(restless, goal=lambda b: b.value == "route30"), length=300)
    text = str(trace)
    shown = {*map(int, re.findall(r"b receives (\d+)", text))}
    assert shown & {1, *range(16, 53), 60} == {1, 30, 31, 60}
    assert text.count("changes go on") == 2
    assert str(replace(trace, shows_every_step=True)).count("b receives") == 60


def test_a_long_violation_of_safety_has_no_fault_free_phase():
    def is_early(listener: Listener):
        return listener.value != "route50"

    trace = run(network(restless, always=[is_early]), "is_early", length=252)
    assert "changes go on" not in str(trace.system.presenter.round_folds(trace))
