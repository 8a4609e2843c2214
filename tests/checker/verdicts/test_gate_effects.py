"""Which properties a warning keeps from passing, for each effect that its code can have."""

import pytest

from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.warning_codes import Code, CodedWarning, Effect

EVERYTHING = {"its subject", "another property", "a reached goal", "a hunt"}
OBJECTED = {
    Effect.INFORMS: set(),
    Effect.FAILS_HUNTS: {"a hunt"},
    Effect.FAILS_SUBJECT: {"its subject", "a hunt"},
    Effect.FAILS: EVERYTHING - {"a reached goal"},
    Effect.FAILS_GOALS: EVERYTHING,
    Effect.BLOCKS: EVERYTHING - {"a reached goal"},
}


def objected(warning, *accept):
    gate = Gate(is_strict=True, accept=accept)
    objections = {
        "its subject": gate.objections_to("p", [warning]),
        "another property": gate.objections_to("q", [warning]),
        "a reached goal": gate.objections_to("q", [warning], is_goal=True),
        "a hunt": Gate(is_strict=True, accept=accept, is_hunt=True).objections([warning]),
    }
    return {what for what, warnings in objections.items() if warnings}


@pytest.mark.parametrize("effect", Effect)
def test_an_effect_fails_its_properties_until_it_is_accepted(effect):
    code = next(each for each in Code if each.effect is effect)
    warning = CodedWarning(code, "a warning", "p")
    expected = OBJECTED[effect]
    assert objected(warning) == objected(warning, f"{code}:q") == expected
    remaining = expected if effect is Effect.BLOCKS else set()
    assert objected(warning, code) == objected(warning, f"{code}:p") == remaining


def test_a_warning_without_a_subject_concerns_every_property():
    assert objected(CodedWarning(Code.VACUOUS, "a warning")) == EVERYTHING
