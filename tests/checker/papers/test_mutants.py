"""Every mutant applies to the source and is killed as recorded, and each condition has one."""

from __future__ import annotations

import ast
import dataclasses

import pytest
from hunt_mutants import bundled_config, find_kill, is_killed

from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.papers.coverage.conditions import conditions
from roamcheck.checker.papers.coverage.instrumentation import LineRange, source, tags
from roamcheck.checker.papers.mutants import (
    FAULTS,
    KILLS,
    MUTANTS,
    Kill,
    Mutant,
    MutantError,
    apply,
    as_rows,
    mutated_source,
    protocols_of,
)
from roamcheck.checker.papers.scenario_files import bundled_scenarios
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import ALGORITHMS, OVERLAY
from support.stored_counts import TABLES, distinct
from support.tables import sample

TABLE = TABLES["ideal"]
# Cases with more states use the compiled engine.
MAX_REFERENCE_STATES = 600
KILLED = [mutant.name for mutant in MUTANTS.values() if mutant.killed_by]


# ---- the registry --------------------------------------------------------------------------------


def test_every_mutant_is_killed_or_equivalent() -> None:
    assert len(MUTANTS) >= 200
    assert {name for name, mutant in MUTANTS.items() if mutant.status == "survives"} == set()
    assert len(EQUIVALENT) <= 1
    assert all(EQUIVALENT.values())
    assert set(KILLS) | set(EQUIVALENT) == set(MUTANTS)
    assert not set(KILLS) & set(EQUIVALENT)


def test_every_algorithm_module_has_mutants() -> None:
    assert {mutant.module for mutant in MUTANTS.values()} == set(ALGORITHMS)


@pytest.mark.parametrize("name", MUTANTS)
def test_mutant_changes_exactly_one_line(name: str) -> None:
    mutant = MUTANTS[name]
    before, after = source(mutant.module).splitlines(), mutated_source(mutant).splitlines()
    assert len(before) == len(after)
    assert sum(old != new for old, new in zip(before, after, strict=True)) == 1
    assert ast.dump(ast.parse(mutated_source(mutant))) != ast.dump(ast.parse(source(mutant.module)))
    assert mutant.description
    assert set(apply(name)) == set(ALGORITHMS)


def test_mutants_are_distinct() -> None:
    assert len({(mutant.module, mutated_source(mutant)) for mutant in MUTANTS.values()}) == len(
        MUTANTS
    )


def test_mutation_report_lists_every_mutant_and_what_kills_it() -> None:
    rows = as_rows()
    assert [row["name"] for row in rows] == list(MUTANTS)
    assert {row["status"] for row in rows} <= {"killed", "equivalent"}
    for row in rows:
        assert list(row) == ["name", "algorithm", "line", "status", "killed_by"]
        assert (row["killed_by"] is None) == (row["status"] == "equivalent")
        assert row["killed_by"] is None or set(row["killed_by"]) == {
            "scenario",
            "property",
            "protocol",
            "readings",
            "world",
        }


def test_unknown_or_mismatched_mutant_is_rejected() -> None:
    with pytest.raises(MutantError, match="unknown mutant 'nobody'"):
        apply("nobody")
    mutant = next(iter(MUTANTS.values()))
    for changed in (
        {"original": "nowhere"},
        {"original": "i"},
        {"line": "999"},
        {"line": "no_function"},
    ):
        with pytest.raises(MutantError, match=r"occurs \d+ times.*must occur once"):
            mutated_source(dataclasses.replace(mutant, **changed))


# ---- every printed condition ---------------------------------------------------------------------


def printed_conditions() -> list[tuple[str, LineRange]]:
    """Each tagged line with an `if`, `elif` or `while`, a where-clause in a
    comprehension, or a broadcast ("foreach b ∈ N_i where b ≠ z").
    """
    conditions = []
    for module in ALGORITHMS:
        lines = set()
        for node in ast.walk(ast.parse(source(module))):
            match node:
                case ast.If(test=test) | ast.While(test=test):
                    lines.add(test.lineno)
                case ast.comprehension(ifs=[_, *_] as ifs):
                    lines.update(test.lineno for test in ifs)
                case ast.Call(func=ast.Name(id="broadcast")):
                    lines.add(node.lineno)
        conditions += [
            (module, printed[0]) for line, printed in sorted(tags(module).items()) if line in lines
        ]
    return conditions


def test_source_scan_for_conditions_finds_all_pseudocode_conditions() -> None:
    assert len(printed_conditions()) >= 60
    assert {(each.module, each.printed[0]) for each in conditions()} <= set(printed_conditions())


@pytest.mark.parametrize(("module", "printed"), printed_conditions(), ids=str)
def test_every_condition_in_the_published_pseudocode_has_a_killed_mutant(
    module: str, printed: LineRange
) -> None:
    assert [
        m.name
        for m in MUTANTS.values()
        if m.module == module and m.killed_by and m.line.isdigit() and int(m.line) in printed
    ]


# ---- killed and equivalent mutants ---------------------------------------------------------------


@pytest.mark.parametrize("name", KILLED)
def test_mutant_is_still_killed_by_its_recorded_scenario_and_property(name: str) -> None:
    kill = MUTANTS[name].killed_by
    assert kill is not None
    assert kill.protocol in protocols_of(MUTANTS[name])
    assert is_killed(MUTANTS[name], kill)


EQUIVALENT = FAULTS["equivalent"]
MORE_KILLS = {  # for properties that are not the first to be violated
    "no-duplicate": ("tr19-1-l13-to-sender", "merge-at-leaders", "modular", "amended"),
    "no-routing-loop": ("tr19-5-l4-first-only", "broker-migration", "mft-pubsub", "amended"),
    "eventual-delivery": ("tr19-1-l4-sub-to-sender", "two-brokers-subscribe", "modular", "amended"),
}


@pytest.mark.parametrize("name", [p for p, info in PROPERTIES.items() if info.only != OVERLAY])
def test_every_property_kills_a_mutant(name: str) -> None:
    if name in MORE_KILLS:
        mutant, *config = MORE_KILLS[name]
        assert is_killed(MUTANTS[mutant], Kill(*config, name))
    else:
        assert name in {kill.property for mutant in MUTANTS.values() if (kill := mutant.killed_by)}


def test_harmless_mutant_is_not_killed() -> None:
    """Guards against `is_killed` accepting a violation that the mutant did not cause."""
    harmless = Mutant(
        "harmless",
        "TR19 Alg. 1",
        "28",
        "alg1_mobile_clients",
        "m.previous != i.me",
        "not m.previous == i.me",
        "nothing",
        None,
    )
    known = {**MUTANTS, harmless.name: harmless}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("roamcheck.checker.papers.mutants.MUTANTS", known)
        for property_ in ("routing-converged", "no-routing-loop", "well-formed", "step-failed"):
            assert not is_killed(
                harmless, Kill("client-migration", "phoenix", "printed", property_)
            )


def test_find_kill_returns_a_configuration_that_detects_the_mutant() -> None:
    mutant = MUTANTS["rp16-2-l28-not-rerouted"]
    kill = find_kill(mutant)
    assert kill is not None
    assert is_killed(mutant, kill)


def test_inapplicable_scenario_kills_no_mutant() -> None:
    mutant = MUTANTS["rp16-1-l12-no-match"]
    # simple-routing does not support client mobility.
    assert not is_killed(mutant, Kill("client-migration", "simple-routing", "printed", "delivered"))


def graphs():
    for name in EQUIVALENT:
        protocols = protocols_of(MUTANTS[name])
        rows = {key: row for key, row in TABLE.items() if key.split()[1] in protocols}
        for key in distinct(rows, max_states=30_000):
            yield pytest.param(name, key, id=f"{name} {key}")


@pytest.mark.parametrize(("name", "key"), sample(list(graphs()), rows=16))
def test_equivalent_mutant_preserves_state_counts(name: str, key: str) -> None:
    row = TABLE[key]
    explore = reference.explore if row["states"] <= MAX_REFERENCE_STATES else compiled.explore
    counts = explore(bundled_config(*key.split(), "ideal").model(apply(name))).counts
    assert (counts.states, counts.transitions, counts.quiescent) == (
        row["states"],
        row["transitions"],
        row["quiescent"],
    )


def test_expected_state_counts_cover_the_bundled_scenarios() -> None:
    too_large = {"peers-f"}
    assert {key.split()[0] for key in TABLE} | too_large == set(bundled_scenarios())
