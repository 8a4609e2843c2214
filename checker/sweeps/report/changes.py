"""The lists of configurations in which two protocols differ, shared by the terminal and the page.

The result of a sweep is judged by the required properties, so the lists are too. Otherwise their
counts would contradict it. What concerns only other properties is listed apart.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from roamcheck.checker.papers import trace_format
from roamcheck.checker.papers.presenter.scenario import describe_scenario
from roamcheck.nodes.errors import RoamcheckError

from . import overview
from .kinds import CheckSummary
from .overview import Row
from .tables import TraceKey

MAX_EXPLAINED = 500  # configurations that are broken, and again that are fixed
# By kind of change, the most urgent first.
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
    """A configuration in one list."""

    name: str  # the scenario, and the settings that the sweep varied
    rows: list[Row]  # of the comparison, one for each property

    @property
    def key(self) -> tuple[str, ...]:
        return overview.configuration_key(self.rows[0])

    @property
    def properties(self) -> str:
        return ", ".join(overview.ordered_properties(self.rows))


class ChangeList(NamedTuple):
    change: str
    is_required: bool
    title: str
    entries: list[Entry]


def change_lists(summary: CheckSummary) -> Iterator[ChangeList]:
    """Yield each list, even if it is empty. Those of the required properties come first."""
    comparison = summary.comparison
    assert comparison is not None
    varied = overview.varied_settings(summary)
    entries: dict[str, list[Entry]] = {}
    for change in TITLES:
        alike: dict[tuple[str, ...], list[Row]] = {}
        for row in comparison[change]:
            alike.setdefault(overview.configuration_key(row), []).append(row)
        entries[change] = sorted(
            (Entry(entry_name(rows[0], varied), rows) for rows in alike.values()),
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
    """Say why the lists add up to more than the result, if they do."""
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
    """Return the shortest violation of each broken or fixed configuration, a required one if any.

    `keys` has the trace by configuration and property.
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


def description(trace: str) -> str | None:
    """Word the scenario that a trace contains. A row has only its name."""
    try:
        return describe_scenario(trace_format.loads(trace, "the trace").header.scenario)
    except RoamcheckError:
        return None


def explanations(summary: CheckSummary, change: str) -> dict[tuple[str, ...], Row]:
    """Return the explained ones of the configurations with this change, by their key."""
    rows = (row for row in summary.changes if row["change"] == change)
    return {overview.configuration_key(row): row for row in rows}
