"""The verdict on a sweep of checks, gathered from rows that are made up."""

import json

import pytest

from roamcheck.checker.sweeps.plans.configurations import Configuration, by_number, drop_refuted
from roamcheck.checker.sweeps.report.summaries.verdict import SweepVerdict
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.warning_codes import Code, CodedWarning

HOLDS = {"outcome": "holds", "exit_code": 0}
VIOLATED = {"outcome": "violated", "exit_code": 1}
UNDECIDED = {"outcome": "undecided", "exit_code": 3}
ERROR = {"outcome": "error", "exit_code": 3}
DOUBTFUL = HOLDS | {
    "warnings": ["p is never tested"],
    "warning_codes": ["vacuous"],
    "warning_subjects": ["p"],
    "gate_facts": json.dumps({"doubts": ["vacuous:p"]}),
}
NO_WARNINGS = {"warnings": [], "warning_codes": [], "warning_subjects": []}


def verdict_on(rows, gate=None, **options):
    """Each row is a configuration of its own, unless it has a number."""
    whole = (NO_WARNINGS | {"number": n, "label": f"n={n}"} | row for n, row in enumerate(rows))
    return SweepVerdict(gate or Gate(), by_number(whole), **options)


@pytest.mark.parametrize(
    ("rows", "options", "code", "reasons"),
    [
        ([HOLDS, HOLDS], {}, 0, []),
        ([HOLDS, DOUBTFUL], {}, 3, ["a doubt in 1 configuration"]),
        ([DOUBTFUL], {"gate": Gate(accepts_all=True)}, 0, []),
        ([DOUBTFUL], {"gate": Gate(accept=("vacuous",))}, 0, []),
        ([VIOLATED, HOLDS, VIOLATED], {}, 1, ["a violation in 2 configurations"]),
        ([UNDECIDED], {}, 3, ["an undecided search in 1 configuration"]),
        ([ERROR], {}, 3, ["a failed job in 1 configuration"]),
        ([HOLDS], {"missing": 2}, 3, ["2 jobs missing, so continue with --resume"]),
        (
            [HOLDS],
            {"has_ended_early": True},
            3,
            ["the sweep has not finished, so continue with --resume"],
        ),
    ],
)
def test_exit_code_and_reasons(rows, options, code, reasons):
    verdict = verdict_on(rows, **options)
    record = verdict.to_json()
    assert (record["exit_code"], record["reasons"]) == (code, reasons)
    assert record["passes_strict"] is not (bool(reasons) or verdict.gate.accepts_all)
    assert (verdict.accepting_all().exit_code == 0) is (code == 0 or DOUBTFUL in rows)


@pytest.mark.parametrize(
    ("exploration", "search", "outcome", "code"),
    [
        (UNDECIDED, VIOLATED, "violated", ExitCode.VIOLATED),
        (VIOLATED, ERROR, "violated", ExitCode.VIOLATED),
        (ERROR, UNDECIDED, "error", ExitCode.UNDECIDED),
        (HOLDS, UNDECIDED, "undecided", ExitCode.UNDECIDED),
        (HOLDS | {"outcome": "not-applicable"}, HOLDS, "not-applicable", ExitCode.HOLDS),
    ],
)
def test_a_configuration_has_the_outcome_of_its_worst_job(exploration, search, outcome, code):
    verdict = verdict_on([exploration, search | {"number": 0, "seed": 1}])
    (configuration,) = verdict.configurations.values()
    assert (configuration.outcome, configuration.code) == (outcome, code)


@pytest.mark.parametrize(
    ("code", "is_acceptable"),
    [
        ("repeated-option", True),
        ("unfinished-search", False),
        ("failed-audit", False),
        ("old-result", False),
        ("of-a-later-release", False),
    ],
)
def test_a_former_code_still_keeps_its_row_from_passing(code, is_acceptable):
    facts = json.dumps({"doubts": [code]})
    row = DOUBTFUL | {"warning_codes": [code], "warning_subjects": [None], "gate_facts": facts}
    verdict = verdict_on([row])
    assert (verdict.exit_code, verdict.accepting_all().exit_code) == (3, 0 if is_acceptable else 3)


def test_a_warning_is_listed_once_after_its_first_configuration():
    assert verdict_on([HOLDS, DOUBTFUL]).notices == ["n=1: p is never tested"]
    assert verdict_on([DOUBTFUL] * 3).notices == ["n=0 and 2 more: p is never tested"]


@pytest.mark.parametrize(
    ("tested", "code", "stays"),
    [("p", ExitCode.HOLDS, False), ("q", ExitCode.HOLDS, True), ("p", ExitCode.UNDECIDED, True)],
)
def test_a_closed_scope_that_tests_a_property_refutes_its_vacuity(tested, code, stays):
    vacuous = CodedWarning(Code.VACUOUS, "p is never tested", "p")
    small = Configuration(notices=[vacuous], tested={"r"})
    drop_refuted([small, Configuration(code=code, tested={tested})])
    assert small.notices == ([vacuous] if stays else [])
