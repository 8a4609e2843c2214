"""One sentence for a whole sweep. That of its first model would hide a failure of the second."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.report.kinds import Summary

MAX_NAMED = 3  # more would not fit in two lines of a heading


def sweep_headline(findings: Mapping[str, Sequence[str]], total: int, noun: str) -> str:
    """Return the headline. `findings` says who has each, such as "a violation", the worst first."""
    parts: list[str] = []
    counted: set[str] = set()  # each only once, or a lesser finding would seem to be another's
    for finding, owners in findings.items():
        names = [name for name in owners if name not in counted]
        counted.update(names)
        if names and parts:
            parts.append(f"{finding} in {len(names):,} more")
        elif names:
            named = f": {', '.join(names)}" if len(names) <= MAX_NAMED else ""
            parts.append(
                f"{finding.capitalize()} in {len(names):,} of {plural(total, noun)}{named}"
            )
    return ("; ".join(parts) or f"No violation was found in {plural(total, noun)}") + "."


def with_headline(headline: str, result: Sequence[str], summary: Summary) -> list[str]:
    """Return `result` under the headline, which keeps any notice that the sweep is unfinished."""
    notices = bool(summary.missing_seeds) + bool(summary.unexplored)
    return [" ".join([*result[:notices], headline]), *result[notices:]]
