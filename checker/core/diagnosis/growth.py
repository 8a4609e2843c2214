"""A part of a state that has grown, and the arithmetic that tells."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from functools import cache
from itertools import pairwise
from sys import maxsize
from typing import TYPE_CHECKING, Any

from roamcheck.checker.core.hooks import CheckerHooks
from roamcheck.model.interface import Model, Slot
from roamcheck.nodes.runtime import Runtime

if TYPE_CHECKING:
    from roamcheck.checker.core.networks.system import NetworkSystem
    from roamcheck.checker.verdicts.diagnosis import GrowingCycle

    from .deadline import Deadline


@dataclass(frozen=True, slots=True)
class GrownPart:
    name: str
    adds: str | None = None  # in each round
    queue: Slot | None = None  # its slot, if it is a queue that got longer
    advice: str | None = None  # if this kind of part has fixes of its own
    path: str | None = None  # of an attribute, such as "a.log"


class RuntimeDiagnosis:
    """What a `Runtime` can tell about the growth of its nodes, beyond their attributes."""

    @property
    def timer_advice(self) -> Sequence[str]:
        """Further ways to keep a timer from filling a queue."""
        return ()

    @property
    def max_effort(self) -> int:
        """The most states in one count. A runtime whose steps are slow lowers it."""
        return maxsize

    @property
    def max_rounds(self) -> int:
        """The most rounds of a cycle, to confirm that it keeps growing."""
        return maxsize

    def grown(self, values: Sequence[Any], rounds: int) -> list[GrownPart] | None:
        """Return what grew over three values of a slot, or None to have its attributes compared."""
        return None

    def message_kind(self, message: Any) -> str:
        """Return the class of a message, or the string that it is or begins with."""
        tag = message[0] if type(message) in (tuple, list) and message else message
        if isinstance(tag, str):
            return repr(tag)
        if isinstance(tag, Enum):
            return tag.name
        return type(message).__name__

    def quick_cycle(
        self, system: NetworkSystem, deadline: Deadline, counts_queues: bool
    ) -> GrowingCycle | None:
        """Return a growing cycle, if there is a faster way to find one than `cycles.py`."""
        return None

    def size_advice(self, model: Model) -> tuple[str, ...]:
        """Return a sentence for each setting of the nodes that multiplies the states."""
        return ()


def is_rising(numbers: Sequence[float]) -> bool:
    return all(before < after for before, after in pairwise(numbers))


def per_round(amounts: Sequence[int], rounds: int) -> int | None:
    """Return what each round adds to three amounts that are `rounds` apart, if it is constant."""
    first, middle, last = amounts
    step, remainder = divmod(last - middle, rounds)
    return step if step and not remainder and middle - first == last - middle else None


@cache
def diagnosis_of(runtime: Runtime) -> RuntimeDiagnosis:
    """Return what a `Runtime` adds to the diagnosis of a search that does not end."""
    return CheckerHooks.of(runtime).diagnosis(RuntimeDiagnosis())
