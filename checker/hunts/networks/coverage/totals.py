"""Add up the moves, faults and handler calls of all random runs, for the report.

The totals do not depend on the order of the runs.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from roamcheck.checker.counterexamples.traces.elapsed import format_seconds
from roamcheck.checker.hunts.networks.runs import Exercise
from roamcheck.checker.hunts.totals import RunSize
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.text import plural
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.network import ALL


def truncated_pause_note(runs: str) -> str:
    return f"--steps cut a long pause short in {runs}, so a later failure can hide"


@dataclass
class RunCoverage:
    """The totals of the runs so far."""

    is_timed: bool
    moves: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    most_faults: Counter[str] = field(default_factory=Counter)  # in one run
    budgets: dict[str, float] = field(default_factory=dict)  # the largest, if graphs differ in it
    handlers: Counter[str] = field(default_factory=Counter)
    largest: RunSize = field(default_factory=RunSize)
    notes: set[str] = field(default_factory=set)
    # By node attribute: the most repeats of one move after which it was still growing.
    still_growing: Counter[str] = field(default_factory=Counter)
    longest_pause: int = 0  # in microseconds if `is_timed`, or else in rounds of timers
    young_runs: int = 0  # runs with a truncated long pause; the name is a published JSON key

    def add(self, exercise: Exercise, pause: int, pause_was_truncated: bool) -> None:
        self.moves.update(exercise.moves)
        self.faults.update(exercise.faults)
        self.most_faults |= Counter(exercise.faults)
        for name, limit in exercise.budgets.items():
            self.budgets[name] = max(limit, self.budgets.get(name, 0))
        self.largest = RunSize(*map(max, self.largest, exercise.size))
        self.notes.update(exercise.notes)
        self.still_growing |= Counter(exercise.still_growing)
        self.handlers.update(exercise.handlers)
        self.longest_pause = max(self.longest_pause, pause)
        self.young_runs += pause_was_truncated

    def use_of(self, fault: str) -> str:
        text = f"{fault}: up to {self.most_faults[fault]:,}"
        return text if self.budgets[fault] == ALL else f"{text} of {self.budgets[fault]:,}"

    def line(self) -> str:
        parts = []
        if self.moves:
            kinds = ", ".join(f"{kind}: {count:,}" for kind, count in sorted(self.moves.items()))
            parts.append(f"{plural(self.moves.total(), 'move')} ({kinds})")
        if self.budgets:
            uses = ", ".join(map(self.use_of, sorted(self.budgets)))
            parts.append(f"{plural(self.faults.total(), 'fault')} (in one run, {uses})")
        text = " and ".join(parts) or "no move and no fault"
        if self.moves or self.largest.most_events:
            text += f"; {self.largest.describe()}"
        if not self.longest_pause or not parts:
            return Fact("exercised", text)
        if self.is_timed:
            pause = format_seconds(self.longest_pause / MICROSECONDS)
        else:
            pause = f"{plural(self.longest_pause, 'round')} of timers"
        return Fact("exercised", f"{text}; longest wait before a move or fault: {pause}")

    def to_json(self) -> dict[str, Any]:
        return {
            "moves": dict(sorted(self.moves.items())),
            "faults": dict(sorted(self.faults.items())),
            "most_faults": {name: self.most_faults[name] for name in sorted(self.budgets)},
            **self.largest._asdict(),
            "fault_budgets": {
                name: None if limit == ALL else limit
                for name, limit in sorted(self.budgets.items())
            },
            "handlers": dict(sorted(self.handlers.items())),
            "longest_pause_seconds": self.longest_pause / MICROSECONDS if self.is_timed else None,
            "longest_pause_rounds": None if self.is_timed else self.longest_pause,
            "young_runs": self.young_runs,
        }
