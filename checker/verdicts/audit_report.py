"""Report the outcome of an audit, which is the checker's test of its own search.

The search saves time by working on snapshots of nodes and by memoizing their handlers. An audit
runs some executions again without those shortcuts, and compares the results.
"""

from __future__ import annotations

from textwrap import wrap
from typing import Any

from roamcheck.checker.support.facts import Fact, labelled
from roamcheck.nodes.support.records import record

WIDTH = 67  # 80 columns, less the margin of the summary that ends the output
MAX_LINES = 3  # the most lines shown for one step or value


@record(frozen=True, slots=True)
class Disagreement:
    """An execution after which `subject` differs between the audit's rerun and the search."""

    execution: tuple[str, ...]  # the text of each step
    subject: str
    live: str
    searched: str


@record(frozen=True, slots=True)
class Audit:
    """The result of an audit: how many steps it reran, and any disagreement with the search."""

    steps: int
    # Whether the steps ran on ordinary mutable objects. If not, they ran on the search's immutable
    # states, but without its memo tables.
    on_live_objects: bool
    disagreement: Disagreement | None = None
    interrupted: bool = False

    def lines(self) -> list[str]:
        """Return the report: one line if the audit agrees, or else the execution that differs."""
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
