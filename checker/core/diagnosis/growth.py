"""A part of a state that has grown, and the arithmetic that tells."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from roamcheck.model.interface import Slot

if TYPE_CHECKING:
    from roamcheck.checker.core.networks.system import NetworkSystem
    from roamcheck.checker.core.verdicts.diagnosis import GrowingCycle

    from .deadline import Deadline


@dataclass(frozen=True, slots=True)
class GrownPart:
    name: str
    adds: str | None = None  # in each round
    queue: Slot | None = None  # its slot, if it is a queue that got longer
    advice: str | None = None  # if this kind of part has fixes of its own


class RuntimeDiagnosis:
    """What a `Runtime` can tell about the growth of its nodes, given their snapshots."""

    timer_advice: Sequence[str] = ()  # further ways to keep a timer from filling a queue

    def grown(self, name: str, snapshots: Sequence[Any], rounds: int) -> GrownPart | None:
        """Return what grew over three states of an opaque node, which are `rounds` apart."""
        return None

    def quick_cycle(
        self, system: NetworkSystem, deadline: Deadline, counts_queues: bool
    ) -> GrowingCycle | None:
        """Return a growing cycle, if there is a faster way to find one than `cycles.py`."""
        return None

    def may_overlap(self, snapshot: Any) -> bool:
        """Return whether an input may reach the node while it is busy with another."""
        return False


def is_rising(numbers: Sequence[float]) -> bool:
    return all(before < after for before, after in pairwise(numbers))


def per_round(amounts: Sequence[int], rounds: int) -> int | None:
    """Return what each round adds to three amounts that are `rounds` apart, if it is constant."""
    first, middle, last = amounts
    step, remainder = divmod(last - middle, rounds)
    return step if step and not remainder and middle - first == last - middle else None
