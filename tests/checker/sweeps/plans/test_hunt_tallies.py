"""The tally of a hunt's seeds and its verdict, on rows that are made up."""

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.hunts.totals import Convergence, HuntTotals, RunFacts
from roamcheck.checker.stored.sweeps.rows import RowUpgrade
from roamcheck.checker.sweeps.plans.hunts.results import (
    BLOCK_SEEDS,
    Kind,
    SeedError,
    Tally,
    tally,
    tally_tables,
)
from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.checker.sweeps.stores.parquet import to_table
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import Gate


def seed_row(seed, blame=None):
    row = {"job": str(seed), "number": seed % 2, "seed": seed, "attempt": 1, "steps": seed}
    if blame is None:
        return row | {"outcome": "undecided", "exit_code": 3}
    failure = {"failed_property": "delivered", "failed_conjunct": "", "suspected": False}
    return row | failure | {"outcome": "violated", "exit_code": 1, "blame": blame, "verdicts": []}


@given(st.lists(st.sampled_from([None, "own", "inherited"]), min_size=12), st.integers(1, 11))
def test_a_tally_does_not_depend_on_how_its_rows_are_split(blames, cut):
    table = to_table([seed_row(*each) for each in enumerate(blames)], JOBS)
    merged = Tally()
    for part in table[:cut], table[cut:]:
        merged.merge(tally_tables([part]))
    assert merged == tally_tables([table])


def tally_of(*parts):
    total = Tally()
    for rows in parts:
        total.merge(tally_tables([to_table(rows, JOBS)]))
    return total


def test_failures_are_counted_by_kind_unless_they_are_inherited():
    late = BLOCK_SEEDS + 2
    counts = tally_of(
        [seed_row(4, "own"), seed_row(1, "inherited"), seed_row(late, "own")],
        [seed_row(2, "own"), seed_row(3, "inherited"), seed_row(5, "inherited"), seed_row(7)],
    )
    kind = Kind(0, "delivered", "", False)
    assert counts.outcomes == {(0, "violated"): 3, (1, "violated"): 3, (1, "undecided"): 1}
    assert (counts.steps, counts.cut_short) == ({0: 6 + late, 1: 16}, {0: 3, 1: 3})
    assert (counts.inherited, counts.failures, counts.first_seeds) == ({1: 3}, {kind: 3}, {kind: 2})
    assert (counts.lowest, counts.block_firsts) == ({kind: [2, 4, late]}, {kind: {0: 2, 1: late}})
    assert counts.exit_code is ExitCode.VIOLATED


def test_the_lowest_seed_stands_for_errors_and_for_the_slowest_convergence():
    def failed(seed):
        return seed_row(seed) | {"outcome": "error", "exit_code": 2, "error": f"in {seed}"}

    def timed(seed, seconds):
        return seed_row(seed) | {"convergence": seconds, "nodes": 5}

    counts = tally_of([failed(4), timed(1, 2.0), timed(3, 9.0)], [failed(2), timed(5, 9.0)])
    assert counts.errors == {(0, 2): SeedError(2, "in 2")}
    assert counts.slowest == {1: Convergence(seconds=9.0, seed=3, nodes=5)}


PASSED = {"gate_facts": RunFacts().to_text()}
RESUME = "so continue with --resume"


@pytest.mark.parametrize(
    ("last", "options", "reasons", "unfinished"),
    [
        ([seed_row(3) | PASSED], {}, [], ""),
        ([], {}, [f"odd: 1 seed missing, {RESUME}"], "1 seed missing"),
        ([seed_row(3, "own") | PASSED], {}, ["a property is violated"], ""),
        (
            [seed_row(3) | {"outcome": "error", "error": "!"}],
            {},
            ["odd: 1 seed ended in an error"],
            "",
        ),
        ([seed_row(3) | {"exit_code": 2, "error": "!"}], {}, ["a job has failed"], ""),
        (
            [seed_row(3) | PASSED],
            {"has_ended_early": True},
            [f"the sweep has not finished, {RESUME}"],
            "the sweep has not finished",
        ),
    ],
)
def test_a_hunt_passes_only_with_all_its_seeds(last, options, reasons, unfinished):
    counts = tally_of([*(seed_row(seed) | PASSED for seed in range(3)), *last])
    asked = {"configurations": [{"label": name, "properties": ["p"]} for name in ("even", "odd")]}
    verdict = HuntsVerdict(counts, asked, 2, Gate(), **options)
    assert (verdict.reasons, verdict.unfinished) == (reasons, unfinished)
    assert verdict.passes_strict is (not reasons)
    assert verdict.exit_code is (counts.exit_code if reasons else ExitCode.HOLDS)


def test_notes_belong_to_their_configuration():
    note = {"warnings": ["a note"], "warning_codes": [""]}
    counts = tally_of([seed_row(0) | note, seed_row(1)])
    assert (counts.notes_on(0), counts.notes_on(1)) == (["a note"], [])


def test_one_part_with_old_rows_marks_the_whole():
    assert tally_of([seed_row(0)], [seed_row(1) | PASSED]).lacks_facts
    assert not tally_of([seed_row(0) | PASSED], [seed_row(1) | PASSED]).lacks_facts


def test_unreached_lines_depend_only_on_the_failures_of_their_configuration(monkeypatch):
    asked = []
    monkeypatch.setattr(HuntTotals, "unreached_lines", lambda _, **facts: asked.append(facts) or [])
    counts = tally_of([seed_row(0, "own"), seed_row(1, "inherited")])
    for number in range(2):
        counts.tested(number, {"properties": []})
    assert asked == [{"has_failed": True, "inherited": 0}, {"has_failed": False, "inherited": 1}]


def test_findings_are_sorted_by_configuration_and_seed():
    order = [(1, 0), (0, 7), (0, 3)]
    rows = [seed_row(n) | {"seed": None, "shrunk_seed": seed} for n, seed in order]
    store = SimpleNamespace(summarize=lambda gather, _: [gather([to_table(rows, JOBS)])])
    assert [(row["number"], row["shrunk_seed"]) for row in tally(store).findings] == sorted(order)


def test_a_suspicion_counts_only_against_its_configuration():
    suspected = seed_row(1, "own") | {"outcome": "undecided", "exit_code": 3, "suspected": True}
    counts = tally_of([seed_row(0) | PASSED, suspected | PASSED])
    entries = [{"label": name, "properties": ["delivered"]} for name in ("even", "odd")]
    verdict = HuntsVerdict(counts, {"configurations": entries}, 1, Gate())
    assert [reason.partition(":")[0] for reason in verdict.reasons] == ["odd"]


def test_a_row_of_an_older_release_keeps_its_warnings():
    stored = to_table([seed_row(0) | {"warnings": ["an old text"]}], JOBS)
    counts = tally_tables([RowUpgrade(version=6, kind="hunt").on_arrow(stored, JOBS)])
    assert (counts.totals[0].runs, counts.totals[0].warnings()) == (1, ["an old text"])
    assert counts.lacks_facts
