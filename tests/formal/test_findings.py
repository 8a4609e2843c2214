"""TLC alone finds each row of the findings, and passes the repair. No handler of ours runs here."""

import pytest

from formal import tlc
from formal.case import PROPERTIES, PUBLISHED, REPAIR, Case
from formal.selection import ERASED_FILTERS
from formal.tlc import Verdict
from formal.translator import READINGS, UnspecifiedError
from support.findings import FINDINGS, WITH_THE_PROSE, settings_in

pytestmark = pytest.mark.usefixtures("tlc_jar")

# The rows that the specification cannot express, each with the reason.
INEXPRESSIBLE = {}
# These have thousands of states. The model EndlessRun keeps an endless run among CI's rows.
LARGE = {"loop-after-hand-over"}
# Only its acknowledged links repeat a lost message, and the specification has no optional layer.
NEEDS_A_LAYER = [row for row in FINDINGS if "acknowledged-links" in row.fix]
# Events may overtake each other in the repair, which is the job of another layer.
REPAIR_PROMISES = [
    *(name for name in PROPERTIES[REPAIR] if name != "publisher-order"),
    *("eventual-quiescence", "eventual-delivery"),
]
ROWS = [row for row in FINDINGS if str(row) not in INEXPRESSIBLE]


def published(row, changes=None):
    """Return the case of a row's command, with some readings replaced."""
    readings = row.settings | (changes or {})
    del readings["property"]
    world = readings.pop("world", "real")
    return Case(row.scenario, PUBLISHED, world, tuple(readings.items()))


def repaired(row):
    return Case(row.scenario, REPAIR, published(row).world)


def failure(name):
    """Return what `tlc.check` returns if the named property is violated."""
    return Verdict.LIVENESS_VIOLATED if name.startswith("eventual") else Verdict.SAFETY_VIOLATED


def each_of(rows):
    marked = [
        pytest.param(row, marks=[pytest.mark.slow] if row.scenario in LARGE else [], id=str(row))
        for row in rows
    ]
    return pytest.mark.parametrize("row", marked)


def test_exactly_the_listed_rows_are_inexpressible():
    refused = set()
    for row in FINDINGS:
        try:
            published(row).record()
        except UnspecifiedError:
            refused.add(str(row))
    assert refused == INEXPRESSIBLE.keys()


@each_of(ROWS)
def test_tlc_finds_the_failure(row):
    name = row.settings["property"]
    assert tlc.check([published(row)], [name]) == failure(name)


@each_of(
    row for row in ROWS if row.status == WITH_THE_PROSE or row.scenario == "merge-erases-filter"
)
def test_tlc_finds_the_failure_under_its_fair_readings_too(row):
    name = row.settings["property"]
    fair = {reading: values[1] for reading, values in READINGS.items()}
    assert tlc.check([published(row, fair)], [name]) == failure(name)


@each_of(row for row in ROWS if row.is_fixed_by_a_fair_reading)
def test_tlc_passes_the_fair_reading_that_fixes_the_row(row):
    fix = settings_in(row.fix)
    assert fix.keys() <= READINGS.keys()
    assert tlc.check([published(row, fix)], [row.settings["property"]]) is Verdict.PASSED


@pytest.mark.parametrize("is_large", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_tlc_passes_the_repair_on_the_rows(is_large):
    rows = [row for row in ROWS if row not in NEEDS_A_LAYER and (row.scenario in LARGE) == is_large]
    cases = sorted({*map(repaired, rows), *([] if is_large else ERASED_FILTERS)})
    assert tlc.check(cases, REPAIR_PROMISES) is Verdict.PASSED


@pytest.mark.parametrize(
    ("scenario", "undone"),
    [
        ("stranger-then-merge", "Missing(i, m) == {}"),  # a broker ignores the listed filters
        ("retaken-then-merge", "Outdated(c, m) == FALSE"),  # a subscriber ignores the version
    ],
)
def test_tlc_finds_the_lost_event_if_a_fix_of_the_repair_is_undone(scenario, undone):
    case = Case(scenario, REPAIR, "real")
    assert tlc.check([case], ["delivered"], undone) is Verdict.SAFETY_VIOLATED


@each_of(NEEDS_A_LAYER)
def test_without_its_layers_the_repair_fails_under_silent_loss(row):
    name = row.settings["property"]
    assert tlc.check([repaired(row)], [name]) == failure(name)
