"""Optional facts about a model that shrink memo tables and enable partial-order reduction.

The compiler derives them, so users never write any. Verdicts are the same without them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

StepKey = tuple[str, tuple[tuple[str, str], ...]]  # a step's action and arguments


def never_commute(slot: int, first: Any, second: Any) -> bool:
    return False


@dataclass(frozen=True, slots=True)
class ReductionHints:
    """State-dependent footprints and commutativity of a model's steps.

    * `dynamic_footprints`: by step, a slot and a function from its value to a smaller footprint, or
      to Disabled. The step receives that footprint's `message`, if it has one.
    * `append_bounds`: by step, a slot and a function from its value to the only slots to which the
      step can append. All entries name the same slot.
    * `commute(slot, first, second)`: the two steps' updates of the slot commute, and neither
      enables or disables the other.
    """

    dynamic_footprints: Mapping[StepKey, tuple[int, Callable[[Any], Any]]] = field(
        default_factory=dict
    )
    append_bounds: Mapping[StepKey, tuple[int, Callable[[Any], frozenset[int]]]] = field(
        default_factory=dict
    )
    commute: Callable[[int, Any, Any], bool] = never_commute
    # Where engines keep memo tables for the next search. Models share it if they differ only in the
    # number of steps per action. None: nothing is kept.
    learned: dict[Any, Any] | None = None
    symmetry: Any = None  # a `checker.engines.symmetry.canonical.Symmetry`; engines must use it
    findings: Any = None  # a `checker.verdicts.findings.Findings`, where engines record paths
    # Receives the memo tables of a search in Python, so that the audit can test them.
    keep_tables: Callable[[Any], object] | None = None


NO_HINTS = ReductionHints()
