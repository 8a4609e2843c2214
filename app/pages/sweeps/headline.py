"""Head an HTML report with the verdict that the terminal prints.

The verdict sums up all models, whereas the first model's result could hide a failure of the second.
"""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.checker.sweeps.report.summaries.kinds import Summary
from roamcheck.checker.verdicts.ending import Ending


def with_headline(ending: Ending, result: Sequence[str], summary: Summary) -> list[str]:
    """Return the sentences of `result`, with the first line of the closing block in front.

    If `result` begins with notices that the sweep is unfinished, they become part of the headline.
    """
    headline = f"{ending.word.capitalize()}: {ending.headline}."
    notices = bool(summary.get("missing_seeds")) + bool(summary.unexplored)
    return [" ".join([*result[:notices], headline]), *result[notices:]]
