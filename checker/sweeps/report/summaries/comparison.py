"""Compares two protocols in a sweep's results: which properties did the second fix or break?

It pairs the configurations that differ only in the protocol.
"""

from __future__ import annotations

from collections.abc import Mapping
from sqlite3 import Connection
from typing import Any

from roamcheck.checker.sweeps.report.engines.sql import select
from roamcheck.checker.sweeps.report.engines.tables import TraceKey
from roamcheck.checker.sweeps.schema import SETTINGS, Row
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.spec.properties import PROPERTIES

from . import queries

# The kind of change, by a property's status under the first and the second protocol.
CHANGES = {
    ("violated", "holds"): "fixed",
    ("holds", "violated"): "broken",
    ("violated", "violated"): "both_violate",
    ("violated", "undecided"): "second_undecided",
    ("undecided", "violated"): "first_undecided",
    ("violated", "not-applicable"): "second_not_applicable",
    ("not-applicable", "violated"): "first_not_applicable",
}
ALIKE_COLUMNS = queries.ALIKE.split(", ")


def compare_protocols(
    database: Connection, asked: Row
) -> tuple[Row | None, dict[tuple[str, ...], TraceKey]]:
    """Return the comparison of two protocols, and the keys of their violations' traces.

    The comparison groups violations by kind of change, such as fixed or broken. The keys are
    indexed by configuration and property. Return (None, {}) unless two protocols form pairs.
    """
    sides = select(database, queries.SIDES)
    if len(sides) != 2:
        return None, {}
    rows = select(database, queries.PAIRED_VIOLATIONS)
    exceptions = {configuration_key(row): row for row in rows if row["property"] == NO_EXCEPTION}
    changes: dict[str, list[Row]] = {change: [] for change in CHANGES.values()}
    for row in rows:
        exception = exceptions.get(configuration_key(row))
        change = CHANGES[status(row, "first", exception), status(row, "second", exception)]
        entry = {name: row[name] for name in (*ALIKE_COLUMNS, "property", "length")}
        changes[change].append(entry | {"required": is_required(asked, row["property"])})
    first, second = sides
    comparison = {
        "first": first["protocol"],
        "second": second["protocol"],
        "pairs": first["pairs"],
        "incomplete": first["incomplete"],
        **changes,
    }
    traces = {(*configuration_key(row), row["property"]): TraceKey.of(row) for row in rows}
    return comparison, traces


def status(row: Row, side: str, exception: Row | None) -> str:
    """Return a property's status under the "first" or "second" protocol, as `side` says.

    `exception` is the pair's row for the property NO_EXCEPTION, if either protocol raised.
    """
    verdict = row[f"{side}_verdict"]
    ending = row[f"{side}_ending"]
    if verdict in ("violated", "not-applicable"):
        return str(verdict)
    # An exception ends the execution and may hide a violation, so it cannot count as a fix.
    if ending == "error" or (exception and exception[f"{side}_verdict"] == "violated"):
        return "undecided"
    if verdict is not None:
        return "holds" if verdict == "holds" else "undecided"
    # NO_EXCEPTION is listed only where it is violated.
    if row["property"] == NO_EXCEPTION and ending != "not-applicable":
        return "holds" if ending == "complete" else "undecided"
    return "not-applicable"


def configuration_key(row: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple(row[name] for name in ("scenario", "place", *SETTINGS))


def is_required(asked: Mapping[str, Any], name: str) -> bool:
    """Return whether a property affects a scenario's outcome. An explicitly selected one does."""
    is_selected = name in (asked.get("properties") or ())
    return is_selected or name not in PROPERTIES or PROPERTIES[name].required
