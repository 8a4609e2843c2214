"""A scenario is fixed or broken only by a trace, against a search that has ended."""

import pytest

from roamcheck.checker.sweeps.comparison.changes import Checked
from roamcheck.checker.sweeps.comparison.pairs import Pairs, sign_test
from roamcheck.checker.sweeps.comparison.result import Change, Comparison, Measure
from roamcheck.checker.sweeps.comparison.verdict import worse_figures
from roamcheck.checker.sweeps.plans.scenarios.jobs import Source

PROPERTIES = ("delivered", "no-duplicate", "no-stranded-event")


def row(*violated, complete=True, properties=PROPERTIES):
    rest = "holds" if complete else "unknown"
    return {
        "outcome": "violated" if violated else "holds" if complete else "undecided",
        "complete": complete,
        "verdicts": [
            {"property": name, "verdict": "violated" if name in violated else rest}
            for name in properties
        ],
        "traces": [{"property": name, "trace": "text"} for name in violated],
    }


def checked(base, variant, **more):
    return Checked(Source("file", None), {0: base, 1: variant}, **more)


@pytest.mark.parametrize(
    ("base", "variant", "outcome"),
    [
        (row("delivered"), row(), "fixed"),
        (row("delivered", complete=False), row(), "fixed"),
        (row("delivered"), row(complete=False), "undecided"),
        (row("delivered", "no-duplicate"), row("delivered"), "both_fail"),
        (row("delivered"), row("no-stranded-event"), "both_fail"),
        (row("no-duplicate"), row("delivered"), "broken"),
        (row(), row("delivered", complete=False), "broken"),
        (row(), row("no-exception"), "broken"),
        (row(complete=False), row("delivered"), "unconfirmed"),
        (row("own", properties=(*PROPERTIES, "own")), row(), "undecided"),
        (row(), row(), "both_pass"),
    ],
)
def test_the_outcome_of_two_searches(base, variant, outcome):
    assert checked(base, variant).outcome()[0] == outcome


def test_a_finding_counts_although_the_search_ends_before_it():
    unfinished = row(complete=False)
    assert checked(row(), unfinished, findings=([], [row("delivered")])).outcome()[0] == "broken"
    suspected = checked(row(), unfinished, findings=([], [{"traces": []}]))
    assert suspected.outcome()[0] == "unconfirmed"


def test_the_blame_of_a_hunt_counts_although_the_base_fails_under_another_schedule():
    failing = row("delivered")
    assert checked(failing, failing, blamed=failing["traces"]).outcome()[0] == "broken"


@pytest.mark.parametrize(
    ("of_base", "sentence"),
    [
        ([()], ""),
        ([("delivered",)], "old also fails the broken scenario, but under another schedule"),
        ([(), ("other",)], "old also fails 1 of the broken scenarios, but in another property"),
        (
            [("other",), ("other",), ("delivered", "other")],
            "old also fails 3 of the broken scenarios,"
            " but 2 in another property and 1 under another schedule",
        ),
    ],
)
def test_the_result_says_how_the_base_fails_broken_scenarios(of_base, sentence):
    broken = [Change("s", True, "delivered", 1, "", "", (), base_violates=v) for v in of_base]
    assert Comparison("worse", "old", "new", broken=tuple(broken)).shared_breaks == sentence


def test_only_a_scenario_that_may_hide_a_break_is_searched_further():
    assert checked(row(), row(complete=False)).needs_more_states()
    assert checked(row(complete=False), row("delivered")).needs_more_states()
    assert checked(row(complete=False), row(complete=False)).needs_more_states()
    assert not checked(row(), row()).needs_more_states()


def test_the_side_with_fewer_rests_fails_first():
    pairs = Pairs()
    for seed, rests in enumerate([(1, 2), (3, 3), *[(2, 0)] * 9]):
        rows = [
            {"number": side, "failed_property": "delivered", "quiescent": count}
            for side, count in enumerate(rests)
        ]
        pairs.add(seed, *rows)
    failures = pairs.failures()
    assert (failures.first, failures.alone, failures.trend) == ((1, 9), (0, 0), "sooner")
    assert (failures.p, sign_test(0, 0)) == (22 / 1024, 1)


@pytest.mark.parametrize(
    ("key", "difference", "is_worse"),
    [
        ("delivery", -3, True),
        ("lossy_delivery", -3, True),
        ("delivery", -1, False),
        ("delivery", -2, False),
        ("failing", 3, True),
        ("failing", -3, False),
        ("messages", 3, False),
    ],
)
def test_which_figures_withhold_a_pass(key, difference, is_worse):
    measure = Measure(key, "title", "%", 10, 50, 50 + difference, difference, 2)
    assert any(worse_figures([measure])) == is_worse
