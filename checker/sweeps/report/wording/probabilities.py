"""Formats each property's probability of being violated under random message loss.

The input has a stored row for each configuration and loss rate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from roamcheck.checker.probability.interval import Interval, format_interval
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.report.summaries.probabilities import SETTINGS
from roamcheck.checker.sweeps.schema import JobRow, loss_text, shown_warnings


def result_sentence(rows: Sequence[JobRow]) -> str:
    counts = Counter(row["outcome"] for row in rows)
    phrases = {
        "violated": "a required property can be violated in {}",
        "holds": "all hold with probability 1 in {}",
        "undecided": "bounds or doubts leave it open in {}",
        "not-applicable": "the protocol does not apply in {}",
        "error": "an error ended {}",
    }
    parts = [phrase.format(f"{counts[key]:,}") for key, phrase in phrases.items() if counts[key]]
    outcomes = "; ".join(parts) or "none has a result"
    return (
        f"This sweep computes probabilities. Of {plural(len(rows), 'configuration')}, {outcomes}."
    )


def varied_settings(rows: Sequence[JobRow]) -> list[str]:
    """Return the settings that tell the configurations apart, and the loss."""
    names: list[str] = []
    distinct = 1
    for name in SETTINGS:
        # This omits a setting that follows from earlier ones, as `bounce` does from the world.
        count = len({tuple(setting(row, key) for key in (*names, name)) for row in rows})
        if count > distinct or name == "loss":
            names.append(name)
            distinct = count
    return names


def setting(row: JobRow, name: str) -> str:
    return loss_text(row) if name == "loss" else str(row.get(name) or "")


def job_name(row: JobRow, names: Sequence[str]) -> str:
    parts = (f"loss {loss_text(row)}" if name == "loss" else setting(row, name) for name in names)
    return ", ".join(filter(None, parts))


def tables(rows: Sequence[JobRow]) -> Iterator[tuple[str, list[str], list[list[str]]]]:
    """Yield (title, columns, rows) for each property that can be violated. Merge equal tables."""
    solved = [row for row in rows if row["probabilities"]]
    names = varied_settings(solved)
    cells: dict[str, list[tuple[str, ...]]] = {}  # by property
    for row in solved:
        for entry in row["probabilities"]:
            bounds = (Interval(*entry[key]) for key in ("min_bounds", "max_bounds"))
            line = (*(setting(row, name) for name in names), *map(format_interval, bounds))
            cells.setdefault(entry["property"], []).append(line)
    merged: dict[tuple[tuple[str, ...], ...], list[str]] = {}
    zeros = never_violated(rows)
    for name, lines in cells.items():
        if name not in zeros:
            merged.setdefault(tuple(lines), []).append(name)
    columns = [*(SETTINGS[name] for name in names), "min", "max"]
    for table, properties in merged.items():
        title = f"probability of violating {', '.join(properties)}"
        yield title, columns, [[*line] for line in table]


def never_violated(rows: Sequence[JobRow]) -> list[str]:
    entries = [entry for row in rows for entry in row["probabilities"] or ()]
    possible = {entry["property"] for entry in entries if entry["max"] > 0}
    return [*dict.fromkeys(e["property"] for e in entries if e["property"] not in possible)]


def notes(rows: Sequence[JobRow]) -> Iterator[str]:
    """Yield what the tables leave out: the zeros, the shared settings and the warnings."""
    solved = [row for row in rows if row["probabilities"]]
    if zeros := never_violated(rows):
        yield f"0 wherever it was computed: {', '.join(zeros)}"
    if cut := sum(not row["complete"] for row in solved):
        yield f"[a, b] are bounds: --max-states stopped {plural(cut, 'configuration')}"
    shared = []
    for name, heading in SETTINGS.items():
        values = {setting(row, name) for row in solved}
        if name != "place" and len(values) == 1 and "" not in values:
            shared.append(f"{heading} {values.pop()}")
    if shared:
        yield f"in every configuration: {', '.join(shared)}"
    assumed = Counter(phrase for row in solved for phrase in row["fault_model"] or ())
    if common := [phrase for phrase, count in assumed.items() if count == len(solved)]:
        others = "; --json has what only some assume" if len(common) < len(assumed) else ""
        yield Fact("assumes", "; ".join(common) + others)
    for warning, count in Counter(text for row in rows for text in shown_warnings(row)).items():
        yield f"note on {plural(count, 'configuration')}: {warning}"
