"""Which properties a warning keeps from passing."""

import pytest

from roamcheck.checker.verdicts.gate import ABOUT_ONE_PROPERTY, Gate
from roamcheck.nodes.warning_codes import Code, CodedWarning, Effect
from roamcheck.nodes.warning_labels import UNFINISHED

PROPERTIES = {"p", "q", "p leads to r"}


def objected(warning, *accept, strict=True):
    gate = Gate(accept, accepts_all=not strict)
    return {name for name in PROPERTIES if gate.objections_to(name, [warning], PROPERTIES)}


@pytest.mark.parametrize("code", Code)
def test_a_doubt_fails_its_properties_until_it_is_accepted(code):
    warning = CodedWarning(code, "a warning", "q")
    expected = {"q"} if code in ABOUT_ONE_PROPERTY else PROPERTIES
    if code.effect is Effect.NOTE:
        expected = set()
    assert objected(warning) == objected(warning, f"{code}:p") == expected
    remaining = expected if code in UNFINISHED else set()
    assert objected(warning, code) == objected(warning, f"{code}:q") == remaining
    assert objected(warning, strict=False) == remaining


@pytest.mark.parametrize("subject", [None, "helper"])
def test_a_doubt_that_names_no_property_concerns_all(subject):
    assert objected(CodedWarning(Code.BLIND_PROPERTY, "a warning", subject)) == PROPERTIES


def test_a_doubt_about_a_function_concerns_the_pair_that_uses_it():
    assert objected(CodedWarning(Code.BLIND_PROPERTY, "a warning", "p")) == {"p", "p leads to r"}
