"""Words the results of a sweep of scopes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.report.summaries.kinds import ScopeSummary
from roamcheck.checker.sweeps.report.summaries.scopes import HOLDS
from roamcheck.checker.sweeps.report.wording.hunt_overview import regressions
from roamcheck.checker.sweeps.schema import (
    Row,
    shown_warnings,
)

COLUMNS = ("scope", "result", "states", "idle", "seconds")
LEGEND = (
    "A scope such as b3-s1-f2-e1 has every network of 3 brokers, 1 subscriber, 2 filters and 1"
    " event in play at a time, under any number of moves. concurrentK allows K moves between two"
    " idle states, and pendingK a move while fewer than K messages or detections are pending."
)
GRAPH_LEGEND = (
    "A scope such as n3-concurrent2 has every graph of 3 nodes, under any number of moves, at most"
    " 2 of them between two idle states. One that is called limited has only as many moves as"
    " its model allows, and n3-moves2 has at most 2 moves in all."
)
SHOWN_STATUSES = {
    "closed": "fully explored",
    "not closed": "not fully explored",
    "doubted": "in doubt",
}
# STATUSES and VERDICTS are in the report's order, the worst first.
STATUSES = {
    "violated": "violates a property in",
    "error": "ends in an error in",
    "suspected": "may never become idle in",
    "not closed": "is undecided in",
    "doubted": "has a doubt in",
    "not run": "has not been checked in",
    "closed": HOLDS + " in",
}
VERDICTS = (
    "violated",
    "unreachable",
    "suspected",
    "undecided",
    HOLDS,
    "holds vacuously",
    "reachable",
)


def legend(summary: ScopeSummary) -> str:
    return GRAPH_LEGEND if "nodes" in summary.asked else LEGEND


def by_configuration(summary: ScopeSummary) -> Iterator[tuple[Row, list[Row]]]:
    """Yield each configuration's entry in the manifest, with its scopes."""
    for entry in summary.asked["configurations"]:
        yield entry, [row for row in summary.scopes if row["label"] == entry["label"]]


def result_sentence(label: str, scopes: Sequence[Row]) -> str:
    counts = Counter(row["status"] for row in scopes)
    parts = [f"{phrase} {counts[status]}" for status, phrase in STATUSES.items() if counts[status]]
    parts[0] += f" of {plural(len(scopes), 'scope')}"
    *others, last = parts
    return f"{label} {', '.join(others)}{' and ' if others else ''}{last}."


def cause_extent(cause: Row) -> str:
    unit = "node" if "nodes" in cause else "broker"
    size = ", ".join(plural(cause[f"{noun}s"], noun) for noun in (unit, "move", "step"))
    where = f"{', '.join(cause['properties'])} in {', '.join(cause['scopes'])}"
    text = f"{where}. The example has {size}."
    if not regressions([cause]):
        return text
    order = "any order" if cause["base_holds"] else "this order"
    return f"{text} There, {cause['base']} does not violate it in {order} of steps."


def cells(scope: Row) -> list[str]:
    counts = (
        "" if scope.get(key) is None else f"{scope[key]:,}" for key in ("states", "rest_states")
    )
    seconds = "" if scope["seconds"] is None else f"{scope['seconds']:,.1f}"
    status = SHOWN_STATUSES.get(scope["status"]) or scope["status"]
    if status in ("violated", "suspected") and not scope["closed"]:
        status += ", not fully explored"
    return [scope["scope"], status, *counts, seconds]


def remarks(scopes: Sequence[Row]) -> Iterator[str]:
    """Yield each distinct note or warning, prefixed with the scopes that have it."""
    places: dict[str, list[str]] = {}
    for row in scopes:
        texts = [*row["notes"], *(f"warning: {text}" for text in shown_warnings(row))]
        if row["unfired_moves"]:
            texts.append(f"moves that never fired: {', '.join(row['unfired_moves'])}")
        for text in texts:
            places.setdefault(text, []).append(row["scope"])
    return (f"{', '.join(names)}: {text}" for text, names in places.items())


def verdict_groups(scopes: Sequence[Row]) -> Iterator[tuple[str, str, str]]:
    """Yield (verdict, scopes, properties) as texts, one triple for each group of properties.

    The properties in a group have that verdict in exactly the same scopes.
    """
    names = dict.fromkeys(name for row in scopes for name in row["verdicts"])
    for verdict in VERDICTS:
        groups: dict[str, list[str]] = {}
        for name in names:
            if places := [row["scope"] for row in scopes if row["verdicts"].get(name) == verdict]:
                groups.setdefault(", ".join(places), []).append(name)
        for where, properties in groups.items():
            yield verdict, where, ", ".join(properties)
