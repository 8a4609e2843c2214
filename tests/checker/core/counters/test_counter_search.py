"""An ordinary check of a network whose counters grow, under any number of moves."""

import json
from dataclasses import dataclass, replace
from random import Random

import pytest

from roamcheck import ALL, Inject, Network, Node, check, counter
from roamcheck.checker.core.counters import memoized, symbolic_model
from roamcheck.checker.core.networks.loading import load_network
from roamcheck.checker.engines.compiled.engine import invariants_only
from roamcheck.checker.engines.compiled.graphs import recording
from roamcheck.checker.engines.compiled.renumbering_search import RenumberingSearch
from roamcheck.model.interface import Disabled, fire
from roamcheck.nodes.counters.ledger import Ledger, Resolution, counting
from roamcheck.nodes.counters.number import point_of
from roamcheck.nodes.errors import UsageError
from support.tables import sample

RULES = {
    "greater": lambda new, old: new > old,
    "any": lambda new, old: True,
    "not-five": lambda new, old: new > old and new != 5,
    "wraps": lambda new, old: new % 4 > old % 4,
    "next": lambda new, old: new == old + 1,
    "digits": lambda new, old: str(new) > str(old),
    "doubles": lambda new, old: new * new > old * old,
    "json": lambda new, old: json.dumps(new) and new > old,
    "raises": lambda new, old: new > old and (new != 3 or 1 / 0),
}


@pytest.fixture(params=["compiled", "memoized", "reference"])
def engine(request, monkeypatch):
    if request.param == "compiled":
        monkeypatch.setattr(memoized, "WIDE_QUEUE", 1)
    return "reference" if request.param == "reference" else "tabled"


class Peer(Node):
    def __init__(self, rule, start=None):
        self.rule = rule
        self.number = counter(0) if start is None else start

    def receive(self, sender, number):
        if sender is None:
            self.number += 1
            self.send("b", self.number)
        elif RULES[self.rule](number, self.number):
            self.number = number


def agree(a, b):
    return a.number == b.number


def differ(a, b):
    return a.number != b.number


def far_apart(a, b):
    return a.number - b.number == 2


def overtakes(a, b):
    return b.number > a.number


def never_falls(before: Peer, after: Peer):
    return after.number >= before.number


def pair(rule="greater", start=None, **keywords):
    nodes = {name: Peer(rule, start) for name in "ab"}
    keywords = {"when_quiescent": [agree], "order": "any", "concurrent_moves": 2} | keywords
    return Network(nodes, [("a", "b")], may=[Inject("a", "count")], **keywords)


class Chase(Node):
    """The second number follows the first, one at a time."""

    def __init__(self):
        self.ahead = self.behind = counter(0)

    def receive(self, sender, order):
        if order == "run":
            self.ahead += 3
        elif self.behind < self.ahead:
            self.behind += 1


def chase(**keywords):
    may = [Inject("a", "run"), Inject("a", "follow")]
    return Network({"a": Chase()}, [], may=may, concurrent_moves=1, **keywords)


def statuses(result):
    return {name: result[name].status for name in result}


def test_growing_numbers_close_and_the_verdict_says_how():
    result = check(pair())
    assert result.ok
    assert result.stats.reductions == ("counters",)
    assert "counters of any size are covered, since only their order matters" in str(result)
    assert result.audit.steps > 0
    assert result.passes_strict


def test_a_bound_on_all_moves_keeps_ints():
    assert check(pair(at_most=2)).stats.reductions == ()


@pytest.mark.parametrize("rule", ["any", "not-five", "wraps", "next", "digits", "raises"])
def test_a_failure_has_the_trace_that_ints_give(rule):
    (trace,) = check(pair(rule), first=True).traces.values()
    (plain,) = check(pair(rule, start=0), first=True).traces.values()
    assert (trace.property, trace.length) == (plain.property, plain.length)
    assert type(trace.vectors[-1][0].node.restore().number) is int


def test_the_search_goes_past_an_exception(engine):
    result = check(pair("raises"), engine=engine)
    assert result.failure is not None
    assert result[agree].excludes_exceptions


@pytest.mark.parametrize("rule", ["doubles", "json"])
def test_an_operation_without_an_answer_is_named(rule):
    result = check(pair(rule), max_states=30)
    assert result[agree].undecided
    assert result.exit_code == 3
    assert f"test_counter_search.py:{RULES[rule].__code__.co_firstlineno}" in result[agree].reason


@pytest.mark.parametrize("rule", ["greater", "any"])
def test_each_kind_of_property_is_judged_as_with_ints(rule, engine):
    network = pair(
        rule,
        when_quiescent=[],
        eventually_always=[agree],
        every_step=[never_falls],
        sometimes=[far_apart, overtakes],
        leads_to=[(differ, agree)],
        terminates=True,
    )
    assert statuses(check(network, engine=engine)) == statuses(check(replace(network, at_most=3)))


@pytest.mark.parametrize(("deadline", "holds"), [(1, False), (3, True)])
def test_a_deadline_is_judged(deadline, holds):
    keywords = {"latency": 2, "converges_within": deadline, "concurrent_moves": 1}
    result = check(pair(when_quiescent=[], eventually_always=[agree], **keywords))
    assert (result[agree].ok, result[agree].failed) == (holds, not holds)


def is_near(a):
    return a.ahead - a.behind < 7


def is_ordered(a):
    return a.behind <= a.ahead


@pytest.mark.parametrize("constraint", [None, is_near])
@pytest.mark.parametrize(
    "options",
    sample(
        [{}, {"workers": 2}, {"debug": True}, {"fingerprint_bits": 128}, {"reduce": False}], rows=3
    ),
)
def test_the_engines_agree(options, constraint, monkeypatch):
    monkeypatch.setattr(recording, "MAX_MEMORY_SHARE", -1)  # so that the states are rebuilt
    network = chase(eventually_always=[is_ordered], constraint=constraint)
    in_python = check(network)
    monkeypatch.setattr(memoized, "WIDE_QUEUE", 2)
    ours, reference = check(network, **options), check(network, engine="reference")
    assert ours.ok
    assert reference.ok
    assert ours.stats.extent() == reference.stats.extent() == in_python.stats.extent()
    assert ("is_near" in ours.stats.bounds) == (constraint is not None)


def test_a_checkpoint_is_refused(tmp_path):
    with pytest.raises(UsageError, match="--checkpoint cannot renumber counters"):
        check(f"{__file__}:pair", checkpoint=tmp_path / "saved")


def test_symmetry_says_that_it_is_left_out():
    nodes = {name: Chase() for name in "ab"}
    may = [Inject(name, "follow") for name in nodes]
    result = check(Network(nodes, [], may=may, concurrent_moves=1, symmetric=[["a", "b"]]))
    assert result.ok
    assert any("renumbering of counters" in text for text in result.warnings)


class Laggard(Chase):
    """It always lags by 3, so one step never catches up."""

    def receive(self, sender, order):
        if self.behind == self.ahead:
            self.ahead += 3
            self.steps = 0
        else:
            self.behind += 1
            self.steps += 1


def test_a_failure_that_ints_do_not_show_raises_the_resolution():
    def takes_three(a):
        return getattr(a, "steps", 3) == 3 or a.behind < a.ahead

    network = replace(chase(always=[takes_three]), nodes={"a": Laggard()})
    assert check(network).ok


class Busy(Node):
    def __init__(self, settles):
        self.settles = settles
        self.low = counter(0)
        self.high = self.low + 1

    def timers(self):
        return {"work": 1}

    def timeout(self, name):
        if not self.settles:
            self.low += 1
        self.high = self.low + 1

    def receive(self, sender, message):
        pass


def never(a):
    return False


@pytest.mark.parametrize("settles", [False, True])
def test_only_a_step_that_changes_no_real_number_is_a_self_loop(settles, engine):
    network = replace(chase(when_quiescent=[never], terminates=True), nodes={"a": Busy(settles)})
    result = check(network, engine=engine)
    assert result[never].failed == settles
    assert result["terminates"].failed


class Repeater(Peer):
    def timers(self):
        return {"again": 1}

    def timeout(self, name):
        self.send("b", self.number)


def test_shared_fairness_is_stated():
    network = pair(when_quiescent=[], eventually_always=[agree], losses=ALL, capacity=2)
    assert check(network)[agree].failed
    result = check(replace(network, nodes={"a": Repeater("greater"), "b": Peer("greater")}))
    assert result.ok
    assert "messages that differ only in counters are one" in str(result)


def test_an_error_of_the_progress_callback_is_no_refusal():
    errors = [UsageError("never raised"), ValueError("enough")]

    def progress(report):
        raise errors.pop()

    with pytest.raises(Exception, match="enough"):
        check(pair(), progress=progress)


def test_the_function_of_the_network_may_call_counter():
    assert check(lambda: pair(start=counter(0)), max_states=200).ok


@dataclass(frozen=True)
class Frozen:
    number: int = counter(0)

    def receive(self, sender, message):
        return replace(self, number=self.number + 1), []


class Late(Node):
    number = None

    def receive(self, sender, message):
        self.number = counter(0) if self.number is None else self.number + 1


@pytest.mark.parametrize("kind", [Frozen, Late])
def test_counter_may_run_before_the_check_or_in_a_handler(kind):
    assert check(replace(chase(), nodes={"a": kind()}), max_states=200).ok


def own_form(behind, ahead, resolution):
    """Return the two (level, least) pairs of real numbers, without the checker's code."""
    gap, modulus, *_ = resolution
    distance = ahead - behind
    while distance >= gap + modulus:
        distance -= modulus
    return (1, behind % modulus), (1 + (distance >= gap), behind % modulus + distance)


def missed_forms(resolution, seed):
    builder = load_network(chase, {}).builder()

    def compare(model):
        symbolic = symbolic_model.SymbolicModel(builder, Ledger(resolution))
        symbolic.follow(model)
        with counting(symbolic.ledger):
            search = RenumberingSearch(invariants_only(symbolic.model), symbolic.form)
            search.initialize()
            search.run(None)
            seen = set()
            for node, *rest in map(search.vector, range(search.states)):
                a = node.node.restore()
                seen.add((point_of(a.behind)[1:], point_of(a.ahead)[1:], *rest))
        rng = Random(seed)
        visited = set()
        (state,) = model.initial_states
        weights = [1 if "run" in str(step) else 4 for step in model.steps]
        for step in rng.choices(model.steps, weights, k=400):
            if not isinstance(after := fire(model, step, state), Disabled):
                node, *rest = state = after
                a = node.node.restore()
                visited.add((*own_form(a.behind, a.ahead, resolution), *rest))
        return visited - seen

    return builder.with_model(compare)


@pytest.mark.parametrize(("gap", "modulus"), [(3, 2), (1, 1), (2, 1), (2, 3), (5, 4)])
def test_random_runs_with_ints_visit_only_forms_that_were_seen(gap, modulus):
    assert not missed_forms(Resolution(gap, modulus), seed=gap)


def test_forms_are_missed_if_no_number_moves_into_an_open_gap(monkeypatch):
    normal_forms = symbolic_model.normal_forms

    def only_the_most_open(points, ledger):
        return [max(normal_forms(points, ledger), key=lambda form: max(form.values()))]

    monkeypatch.setattr(symbolic_model, "normal_forms", only_the_most_open)
    assert missed_forms(Resolution(3, 2), seed=3)
