"""Lists the configurations that one protocol fixes or breaks, compared with another protocol.

The terminal report and the HTML page both show these lists. Changes in optional properties are
listed separately, since only required properties decide whether a sweep passes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.papers import trace_format
from roamcheck.checker.papers.presenter.scenario import describe_scenario
from roamcheck.checker.sweeps.report.engines.tables import TraceKey
from roamcheck.checker.sweeps.report.summaries.comparison import configuration_key
from roamcheck.checker.sweeps.report.summaries.kinds import CheckSummary
from roamcheck.model.papers.scenario import Scenario
from roamcheck.nodes.errors import RoamcheckError

from . import overview
from .overview import Row

MAX_EXPLAINED = 500  # traces for at most this many broken configurations, and as many fixed
# The title of each kind of change, the most urgent first.
TITLES = {
    "broken": "broken by {second}",
    "fixed": "fixed by {second}",
    "first_undecided": "violated by {second}, undecided for {first}",
    "second_undecided": "violated by {first}, undecided for {second}",
    "first_not_applicable": "violated by {second}, not applicable to {first}",
    "second_not_applicable": "violated by {first}, not applicable to {second}",
    "both_violate": "violated by both",
}
VIOLATORS = {"broken": "second", "fixed": "first"}


class Entry(NamedTuple):
    """A configuration in a `ChangeList`."""

    name: str  # the scenario, and the settings that the sweep varied
    rows: list[Row]  # its rows in the comparison, one for each property

    @property
    def key(self) -> tuple[str, ...]:
        return configuration_key(self.rows[0])

    @property
    def properties(self) -> str:
        return ", ".join(overview.ordered_properties(self.rows))


class ChangeList(NamedTuple):
    change: str
    is_required: bool
    title: str
    entries: list[Entry]


def change_lists(summary: CheckSummary) -> Iterator[ChangeList]:
    """Yield a list for each kind of change, even if empty. Required properties come first."""
    comparison = summary.comparison
    assert comparison is not None
    varied = overview.varied_settings(summary)
    entries: dict[str, list[Entry]] = {}
    for change in TITLES:
        alike = grouped(comparison[change], configuration_key)
        entries[change] = sorted(
            (Entry(entry_name(rows[0], varied), rows) for rows in alike),
            key=lambda entry: overview.natural_order(entry.name),
        )
    for is_required in (True, False):
        for change, pattern in TITLES.items():
            title = pattern.format_map(comparison)
            if not is_required:
                title += ", only in properties that are not required"
            chosen = [
                entry
                for entry in entries[change]
                if any(row["required"] for row in entry.rows) == is_required
            ]
            yield ChangeList(change, is_required, title, chosen)


def entry_name(row: Row, varied: list[str]) -> str:
    settings = ", ".join(overview.setting_text(name, row[name]) for name in varied)
    return f"{row['scenario']} ({settings})" if settings else str(row["scenario"])


def overlap_sentence(comparison: Row) -> str:
    """Return a note on the configurations that appear in two lists, or "" if there are none.

    In those, both protocols violate one property, and another property is broken or fixed.
    """
    both = overview.required_configurations(comparison, "both_violate")
    counts = {
        change: len(both & overview.required_configurations(comparison, change))
        for change in VIOLATORS
    }
    parts = [f"{count:,} as {change}" for change, count in counts.items() if count]
    return f"Also listed for another property: {' and '.join(parts)}." if parts else ""


# ---- the traces that explain a change ------------------------------------------------------------


def choose_traces(
    summary: CheckSummary, keys: Mapping[tuple[str, ...], TraceKey]
) -> list[dict[str, Any]]:
    """Return the shortest violation of each broken or fixed configuration.

    Required properties are preferred. `keys` locates the trace of each configuration and property.
    """
    assert summary.comparison is not None
    chosen: dict[str, list[dict[str, Any]]] = {change: [] for change in VIOLATORS}
    for change, _, _, entries in change_lists(summary):
        if change not in chosen:
            continue
        for entry in entries[: MAX_EXPLAINED - len(chosen[change])]:
            row = min(entry.rows, key=lambda row: (not row["required"], row["length"] or 0))
            key = keys[*entry.key, row["property"]]
            protocol = summary.comparison[VIOLATORS[change]]
            chosen[change].append({"change": change, "protocol": protocol, **row, **key._asdict()})
    return [*chosen["broken"], *chosen["fixed"]]


def description(trace: str, describe: Callable[[Scenario], str] = describe_scenario) -> str | None:
    """Describe in words the scenario inside a trace, since a row has only the scenario's name."""
    try:
        return describe(trace_format.loads(trace, "the trace").header.scenario)
    except RoamcheckError:
        return None


def explanations(summary: CheckSummary, change: str) -> dict[tuple[str, ...], Row]:
    """Return the rows of `summary.changes` with this kind of change, by configuration key."""
    rows = (row for row in summary.changes if row["change"] == change)
    return {configuration_key(row): row for row in rows}
