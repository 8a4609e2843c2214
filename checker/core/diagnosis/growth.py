"""Describe what keeps growing in a model's state, to explain why a search does not end.

Growth is measured over iterations. `RuntimeDiagnosis` lets a special kind of node, such as an
asyncio program, add its own measurements and advice.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from functools import cache
from itertools import pairwise
from sys import maxsize
from typing import Any

from roamcheck.checker.hooks import CheckerHooks
from roamcheck.model.interface import Model, Slot
from roamcheck.nodes.runtime import Runtime
lazy from roamcheck.checker.core.networks.system import NetworkSystem
lazy from roamcheck.checker.verdicts.diagnosis import GrowingCycle

lazy from .deadline import Deadline


@dataclass(frozen=True, slots=True)
class GrownPart:
    name: str
    adds: str | None = None  # what each iteration adds, such as "2 items"
    queue: Slot | None = None  # its slot, if it is a queue that got longer
    advice: str | None = None  # replaces the general advice on how to stop the growth
    path: str | None = None  # if the part is an attribute, its path, such as "a.log"


class RuntimeDiagnosis:
    """Hooks by which a `Runtime`, which runs one kind of node, helps to diagnose growth."""

    @property
    def timer_advice(self) -> Sequence[str]:
        """Extra advice on how to keep a timer from filling a queue."""
        return ()

    @property
    def max_effort(self) -> int:
        """The most states that one trial search may count. A runtime with slow steps lowers it."""
        return maxsize

    @property
    def max_iterations(self) -> int:
        """The most repetitions of a cycle that may be run to confirm its growth."""
        return maxsize

    def grown(self, values: Sequence[Any], iterations: int) -> list[GrownPart] | None:
        """Return the parts that grew in three successive `values` of a node, `iterations` apart.

        None tells the caller to compare the node's attributes instead.
        """
        return None

    def message_kind(self, message: Any) -> str:
        """Return a short name for a message: its class, or its tag, as 'ping' in `("ping", 3)`."""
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


def per_iteration(amounts: Sequence[int], iterations: int) -> int | None:
    """Return the increase per iteration, or None unless it is a constant, nonzero integer.

    `amounts` has three measurements, taken `iterations` apart.
    """
    first, middle, last = amounts
    step, remainder = divmod(last - middle, iterations)
    return step if step and not remainder and middle - first == last - middle else None


@cache
def diagnosis_of(runtime: Runtime) -> RuntimeDiagnosis:
    """Return what a `Runtime` adds to the diagnosis of a search that does not end."""
    return CheckerHooks.of(runtime).diagnosis(RuntimeDiagnosis())
