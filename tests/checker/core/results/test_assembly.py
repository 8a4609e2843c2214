"""What a result says of each property, beyond the engine's verdict."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from roamcheck import Inject, Network, Node, check
from roamcheck.checker.core.results import assembly
from roamcheck.checker.core.results.result import PropertyResult
from roamcheck.checker.verdicts.verdict import Holds, Suspected, Unknown, Violated
from roamcheck.model.interface import Property, PropertyKind
from support.toys import digraph


class Counter(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1


def test_bounds_limit_only_a_verdict_without_a_trace():
    def below_one(a):
        return a.count < 1

    def below_five(a):
        return a.count < 5

    def small(a):
        return a.count < 2

    moves = [Inject("a", n) for n in range(3)]
    network = Network({"a": Counter()}, [], moves, always=[below_one, below_five], constraint=small)
    result = check(network)
    assert result["below_one"].bounds is None
    assert result["below_five"].bounds == "constraint=small"


@pytest.mark.parametrize(
    ("complete", "leaves_marks", "not_shortest", "shortest"),
    [
        (True, False, (), ["safe", "live"]),
        (False, False, (), ["safe"]),
        (True, True, (), ["safe"]),
        (True, False, ("safe",), ["live"]),
    ],
)
def test_which_traces_are_known_to_be_shortest(complete, leaves_marks, not_shortest, shortest):
    safe = Property("safe", PropertyKind.EVERY_STATE, (), leaves_marks=leaves_marks)
    model = digraph([], safe, Property("live", PropertyKind.TERMINATION, ()))
    exploration = SimpleNamespace(complete=complete, paths={"safe"}, not_shortest=not_shortest)
    assert [*assembly.shortest_traces(model, exploration)] == shortest


@pytest.mark.parametrize(("length", "is_earlier"), [(2, True), (3, False), (4, False)])
def test_an_earlier_trace_stays_only_if_it_is_shorter(length, is_earlier):
    earlier, later = (
        PropertyResult(Violated(None), SimpleNamespace(length=n)) for n in (length, 3)
    )
    assert assembly.best_result(earlier, later) is (earlier if is_earlier else later)


def not_negative(a):
    return a.count >= 0


def passed():
    return check(Network({"a": Counter()}, [], [Inject("a", 0)], always=[not_negative]))


def test_a_verdict_of_the_search_beyond_an_exception_excludes_exceptions():
    later = passed()
    earlier = replace(later, properties={"not_negative": PropertyResult(Unknown("it raised"))})
    combined = assembly.combine(earlier, later)["not_negative"]
    assert (combined.verdict, combined.excludes_exceptions) == (Holds(), True)


@pytest.mark.parametrize(
    ("cause", "named"), [(OSError("the disk is full"), "the disk is full"), (OSError(), "OSError")]
)
def test_a_search_that_cannot_go_on_names_the_cause(cause, named):
    warning = assembly.stopped_by(passed(), cause).warnings[-1]
    assert (warning.code, warning.rpartition(": ")[2]) == ("unfinished-search", named)


def result_of(verdict, **changes):
    """Return the result of this verdict on `not_negative`, whose declaration has the changes."""
    earlier = passed()
    builder = earlier.system.builder()

    def assemble(model):
        model = replace(model, properties=(replace(model.properties[0], **changes),))
        return assembly.make_result(
            builder, "swarm", model, {"not_negative": verdict}, earlier.stats
        )

    return builder.with_model(assemble)["not_negative"]


@pytest.mark.parametrize(("changes", "but"), [({"predicates": ()}, "it has no node"), ({}, None)])
def test_only_a_property_without_predicates_says_why_it_holds(changes, but):
    assert result_of(Holds(), vacuity_note="it has no node", **changes).verdict == Holds(but)


def test_a_suspicion_has_the_trace_of_its_steps():
    (step,) = (n for n, each in enumerate(passed().model.steps) if each.action == "tell")
    assert result_of(Suspected("it goes on", 0, (step,), 0, 1, 0.0)).trace.length == 1
