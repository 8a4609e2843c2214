"""Write the headline of an HTML report on several models.

It sums up all models, since the first model's result could hide a failure of the second.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.report.summaries.kinds import Summary

MAX_NAMED = 3  # the most models to name; more would not fit in a two-line heading


def sweep_headline(findings: Mapping[str, Sequence[str]], total: int, noun: str) -> str:
    """Return a headline such as "A violation in 1 of 3 protocols: aodv."

    `findings` maps each finding, such as "a violation", to the names of the models that have it.
    The worst finding comes first.
    """
    parts: list[str] = []
    # Count a model only for its worst finding, or one model would seem to be two.
    counted: set[str] = set()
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
    """Return the sentences of `result` with `headline` in front.

    If `result` begins with notices that the sweep is unfinished, they become part of the headline.
    """
    notices = bool(summary.missing_seeds) + bool(summary.unexplored)
    return [" ".join([*result[:notices], headline]), *result[notices:]]
