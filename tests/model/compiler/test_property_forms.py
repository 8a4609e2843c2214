"""Properties in the forms that Python allows, and conditions that Python never tests."""

from dataclasses import dataclass
from typing import Annotated

import pytest

from roamcheck import Inject, ModelError, Network, Node, check


class Tally(Node):
    def __init__(self):
        self.count = 0
        self.is_open = True  # hides the method

    def receive(self, sender, message):
        self.count += 1

    def is_small(self):
        return self.count <= 1

    def is_open(self):
        return False


def checked(**properties):
    return check(Network({"t": Tally()}, moves=[Inject("t", 1), Inject("t", 2)], **properties))


@dataclass
class AtMost:
    """the count is small"""

    limit: int

    def __call__(self, t):
        return t.count <= self.limit


def test_a_callable_object_is_a_property_named_after_its_class():
    result = checked(always=[AtMost(2), AtMost(1)])
    assert result["AtMost"].ok
    assert not result["AtMost (2)"].ok
    assert "the count is small" in str(result)
    assert not result.warnings


def test_a_callable_object_is_a_trigger_or_a_constraint():
    assert not checked(leads_to=[(AtMost(2), AtMost(1))]).ok
    assert checked(always=[AtMost(1)], constraint=AtMost(1)).ok


def test_an_annotation_that_cannot_be_evaluated_selects_by_name():
    class Local(Tally):
        pass

    def few(node: Local) -> Verdict:  # noqa: F821
        return node.count <= 1

    def constant(before: Local, after: Local):
        return before.count == after.count

    def named(t: SomeProtocol):  # noqa: F821
        return t.count == 0

    nodes = {"t": Tally(), "u": Local()}
    moves = [Inject("u", 1), Inject("u", 2)]
    result = check(Network(nodes, moves=moves, always=[few, named], every_step=[constant]))
    assert [result[name].ok for name in ("few", "constant", "named")] == [False, False, True]
    with pytest.raises(ModelError, match="no node is a Local"):
        checked(always=[few])


def test_a_parameter_may_be_positional_only_and_annotated():
    def few(node: Annotated[Tally, "any"], limit=1, /):
        return node.count <= limit

    assert checked(always=[few]).exit_code == 1


def small(tally):
    return tally.count <= 1 or "too many"


def is_small(tally):
    return tally.count <= 1


def complaint(tally):
    if tally.count > 2:
        return "too many"


def uncalled(t):
    assert t.is_small


def uncalled_by_class(tally: Tally):
    return tally.count == 0 if not tally.is_small else True


def generator(t):
    assert (count <= 1 for count in [t.count])


def dropped(t):
    assert t.count >= 0
    t.count <= 1  # noqa: B015


def dropped_call(t):
    assert t.count >= 0
    is_small(t)


def text_in_and(t):
    return small(t) and t.count >= 0


def text_in_all(net):
    return all(small(node) for node in net.nodes.values())


def text_in_assert(t):
    assert small(t)


MISTAKES = [uncalled, uncalled_by_class, generator, dropped, dropped_call]


@pytest.mark.parametrize("prop", [*MISTAKES, text_in_and, text_in_all, text_in_assert])
def test_a_condition_that_is_never_tested_is_a_doubt(prop):
    result = checked(always=[prop])
    assert result.is_refused
    assert any("may hold by mistake: at test_property_forms.py:" in w for w in result.warnings)


def text_passed_on(t):
    return t.count <= 1 or t.count == 2 or small(t)


def text_compared(t):
    assert small(t) is True or t.count == 2


def text_or_none(t):
    return not complaint(t)


def attribute_over_method(t):
    assert t.is_open


@pytest.mark.parametrize(
    "prop", [text_passed_on, text_compared, text_or_none, attribute_over_method]
)
def test_a_similar_correct_property_gets_no_warning(prop):
    assert checked(always=[prop]).passes_strict
