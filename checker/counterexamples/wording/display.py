"""Shorten names and violations for display."""

import re
from typing import Protocol

from roamcheck.checker.verdicts.verdict import NONTERMINATION
from roamcheck.model.network import TERMINATES
from roamcheck.nodes.support.quoting import printable
from roamcheck.nodes.violation import Violation

LATENESS = "overdue"  # the value of a violation that says by how much it missed its deadline
MAX_CYCLE_LENGTH = 64


class HasStoredNames(Protocol):
    def stored_name(self, name: str) -> str: ...


def display_name(name: str, system: HasStoredNames) -> str:
    """Return the name under which the user knows a property.

    JSON and files have the name "rests" for the property that `terminates=True` adds.
    """
    return TERMINATES if name == system.stored_name(TERMINATES) else printable(name)


def display_slot(name: str) -> str:
    """Return a name without enclosing brackets: "(links of a)" loses them, "Paris (7)" does not."""
    return name[1:-1] if name.startswith("(") and name.endswith(")") else name


def display_violation(violation: Violation) -> Violation:
    """Return a copy of the violation for display. Never store it or compare it."""
    if violation.conjunct != NONTERMINATION:
        return Violation(violation.conjunct, violation.values)
    values = ((name, shorten_cycle(merge_ticks(text))) for name, text in violation.values)
    return Violation(violation.conjunct, tuple(values))


def shorten_cycle(cycle: str) -> str:
    """Cut the text of a cycle's steps after those that fit on a line. The trace shows all steps."""
    if len(cycle) <= MAX_CYCLE_LENGTH:
        return cycle
    end = max(cycle.rfind("), ", 0, MAX_CYCLE_LENGTH - 1), cycle.find("), "))
    return cycle if end < 0 else f"{cycle[:end]}), …"


def merge_ticks(cycle: str) -> str:
    """Shorten consecutive ticks in a list of steps to "3 × tick(0.1)"."""
    return re.sub(
        r"\b(tick\([\d.e+-]+\))(?:, \1)+", lambda run: f"{run[0].count(run[1])} × {run[1]}", cycle
    )
