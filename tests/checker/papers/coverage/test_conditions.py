"""Condition coverage records the outcomes of the papers' conditions without changing the search."""

from importlib import resources

import pytest

from roamcheck.checker.engines.auto import explore
from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.papers.coverage.conditions import (
    ConditionCoverage,
    conditions,
    uncovered_guards,
)
from roamcheck.model.papers.scenario import parse_scenario
from roamcheck.spec.protocols import PROTOCOLS
from support.ideal_world import ideal_config


def scenario_config(scenario: str, protocol: str) -> ScenarioConfig:
    text = (resources.files("roamcheck.model") / "scenarios" / f"{scenario}.toml").read_text(
        encoding="utf-8"
    )
    return ideal_config(parse_scenario(text, where=scenario), protocol=protocol)


def covered(
    scenario: str, protocol: str
) -> tuple[ConditionCoverage, tuple[str, ...], tuple[str, ...]]:
    coverage = ConditionCoverage()
    explore(scenario_config(scenario, protocol).model(coverage.algorithms))
    return coverage, *uncovered_guards(coverage, PROTOCOLS[protocol])


@pytest.mark.parametrize("margin", ["", "WN23"])
def test_pseudocode_condition_names_are_unique(margin: str) -> None:
    names = [condition.name(margin) for condition in conditions()]
    assert len(set(names)) == len(names) >= 50


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("TR19 Alg. 1 l.13", "y != z"),
        ("TR19 Alg. 1 l.18", "hop == y and rules.matches(f, e)"),  # a comprehension
        ("TR19 Alg. 2 l.36", "i.queue(s)"),  # while
        ("TR19 Alg. 6 l.20", "t < i.stamp(s).t"),  # elif
        ("RP16 Alg. 3 l.33", "b in i.next_hops(s) and b != z"),
        # the handler's where-clause, which the code negates
        ("TR19 Alg. 4 l.1", "is_fresh(i, s, t, h, rules)"),
        ("TR19 Alg. 7 l.48", "fresher(T_j, i.stamp(s))"),
    ],
)
def test_condition_text_matches_the_published_pseudocode(name: str, text: str) -> None:
    assert [condition.text for condition in conditions() if str(condition) == name] == [text]


def test_condition_coverage_omits_conditions_that_only_select_a_pseudocode_interpretation() -> None:
    assert [
        str(condition)
        for condition in conditions()
        if str(condition) in ("TR19 Alg. 1 l.30", "TR19 Alg. 4 l.22", "RP16 Alg. 2 l.26")
    ] == []


@pytest.mark.parametrize(
    ("scenario", "protocol"),
    [
        ("client-migration-publish", "phoenix"),
        ("child-above-parent", "mft-pubsub"),
        ("figure-1a", "modular"),
    ],
)
def test_coverage_instrumentation_preserves_state_counts_and_verdicts(
    scenario: str, protocol: str
) -> None:
    config = scenario_config(scenario, protocol)
    baseline, recorded = (
        explore(config.model()),
        explore(config.model(ConditionCoverage().algorithms)),
    )
    assert (recorded.counts, recorded.verdicts) == (baseline.counts, baseline.verdicts)


def test_coverage_counts_true_and_false_outcomes_in_the_client_migration_scenario() -> None:
    coverage, never_true, never_false, never_reached = covered("client-migration", "phoenix")
    seen = {
        str(condition): (counted.true, counted.false)
        for condition, counted in coverage.seen.items()
    }
    # z = s: MIG from s at b3, and from b3 at b2 and from b2 at b1
    assert seen["TR19 Alg. 1 l.23"] == (1, 2)
    assert seen["TR19 Alg. 1 l.28"] == (2, 1)  # b ≠ b_i: at b3 and b2, and not at b1
    assert "TR19 Alg. 1 l.23" not in never_true + never_false
    # no SUB, UNS, PUB or REP
    assert {"TR19 Alg. 1 l.2", "TR19 Alg. 1 l.7", "TR19 Alg. 1 l.13", "TR19 Alg. 2 l.45"} <= {
        *never_reached
    }
    assert not {*never_reached} & {*never_true, *never_false}
    assert "TR19 Alg. 1 l.29" in never_false
    assert "TR19 Alg. 1 l.29" not in never_true
    assert "TR19 Alg. 2 l.36" in never_true
    assert "TR19 Alg. 2 l.36" not in never_false


def test_condition_coverage_report_uses_the_protocols_functions_and_line_numbers() -> None:
    _, never_true, _, never_reached = covered("figure-1a", "mft-pubsub-2023")
    assert "WN23 Alg. 4 l.76" in never_true  # t > T_i(s).ts: nobody has moved before
    assert "TR19 Alg. 1 l.14" in never_reached  # on_pub has no second tag
    assert not any(
        name.startswith(("RP16", "TR19 Alg. 3", "TR19 Alg. 4", "TR19 Alg. 1 l.2"))
        for name in never_true + never_reached
    )
    _, never_true, _, never_reached = covered("broker-migration", "modular-2016")
    assert never_true + never_reached
    assert all(name.startswith("RP16") for name in never_true + never_reached)


def test_coverage_lists_all_conditions_as_unreached_before_a_search() -> None:
    assert uncovered_guards(ConditionCoverage(), PROTOCOLS["simple-routing"]) == (
        (),
        (),
        ("RP16 Alg. 1 l.11", "RP16 Alg. 1 l.12"),
    )
