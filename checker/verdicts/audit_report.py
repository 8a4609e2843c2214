"""`Audit`: the outcome of an audit, and its text."""

from __future__ import annotations

from textwrap import wrap
from typing import Any

from roamcheck.checker.support.facts import Fact, labelled
from roamcheck.nodes.support.records import record

WIDTH = 67  # 80 columns, less the margin of the closing block
MAX_LINES = 3  # of one step or value


@record(frozen=True, slots=True)
class Disagreement:
    """An execution, and what differed at its end."""

    execution: tuple[str, ...]  # the text of each step
    subject: str
    live: str
    searched: str


@record(frozen=True, slots=True)
class Audit:
    """How many steps were executed without the search's shortcuts, and what came of it."""

    steps: int
    on_live_objects: bool  # otherwise on whole states, whose values the search shares
    disagreement: Disagreement | None = None
    interrupted: bool = False

    def lines(self) -> list[str]:
        """Return one line, or the execution that disagrees."""
        way = "on live objects" if self.on_live_objects else "without memo tables"
        found = self.disagreement
        if found is None:
            steps = f"{self.steps:,} step{'s' * (self.steps != 1)}"
            verb = "agrees" if self.steps == 1 else "agree"
            line = f"{steps} rerun {way} {verb} with the search"
            if self.interrupted:
                return [Fact("audit", f"{line}; interrupted")]
            return [Fact("audit", line, is_detail=True)]
        lines = []
        for number, step in enumerate(found.execution):
            lines += indented(f"{number:>4}  ", step)
        lines += [
            *indented("  differs:   ", found.subject),
            *indented("  executed:  ", found.live),
            *indented("  searched:  ", found.searched),
            "  roamcheck has misjudged this model; please report it with these lines",
        ]
        title = Fact("audit", f"an execution {way} disagrees with the search")
        return [title, *(labelled("audit", line) for line in lines)]

    def to_json(self) -> dict[str, Any]:
        found = self.disagreement
        return {
            "steps": self.steps,
            "live_objects": self.on_live_objects,
            "interrupted": self.interrupted,
            "disagreement": found
            and {
                "execution": list(found.execution),
                "subject": found.subject,
                "executed": found.live,
                "searched": found.searched,
            },
        }


def indented(label: str, text: str) -> list[str]:
    return wrap(
        text or "(nothing)",
        WIDTH,
        initial_indent=label,
        subsequent_indent=" " * len(label),
        max_lines=MAX_LINES,
        placeholder=" …",
    )
