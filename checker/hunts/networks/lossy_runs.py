"""Define the interface for measuring the delivery rate of a user's protocol under message loss.

Each seed gives a script of moves, such as link changes. A library such as `pubsub` subclasses
`ModelRun` to execute that script on its networks, and to count the deliveries.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from roamcheck.checker.clock import TimedWorkload
from roamcheck.checker.delivery import DeliveryCounts, ModelWorkload, Script, Workload
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.radio_loss import LossModel
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.warning_codes import CodedWarning

from .execution.actions import Key
from .execution.launcher import Launcher
from .execution.running_network import RunningNetwork


class FailedRun(RoamcheckError):
    """A run cannot go on, and is left out. If a handler has raised, that error is the cause."""


@dataclass(frozen=True, kw_only=True)
class TimedModelWorkload(TimedWorkload):
    """The workload of a user's model with a clock."""

    pause: float  # the seconds for which periodic timers run before the script, and after it


class ModelRun(Script):
    """Executes the script on a user's network. `NetworkHooks.lossy_run` names the subclass."""

    running: RunningNetwork
    warnings: Sequence[CodedWarning] = ()

    def __init__(self, workload: Workload, seed: int, loss: LossModel) -> None:
        assert isinstance(workload, ModelWorkload | TimedModelWorkload)
        super().__init__(workload, seed, loss)
        self.pause = workload.pause

    @staticmethod
    @abstractmethod
    def declared_kinds(model: Any) -> set[str]:
        """Return the kinds of move that a network is written for."""

    @staticmethod
    @abstractmethod
    def notes_on(model: Any, workload: Workload, radio: str) -> Iterable[tuple[str, str]]:
        """Return (label, text) rows that describe the network. Raises UsageError if it is unfit."""

    @abstractmethod
    def start(self, model: Any, launcher: Launcher, radio: str) -> None:
        """Set `running`. `model` is the network that the model's function builds for `graph()`."""

    @abstractmethod
    def counts(self) -> DeliveryCounts:
        """Make the run, within `running.guarding()`. Raises FailedRun."""

    def graph(self) -> Graph:
        """Return the neighbours of each broker in the initial tree, before any move."""
        parents = self.first_parents
        return {b: [c for c in parents if parents[c] == b or parents[b] == c] for b in parents}

    def take(self, key: Key) -> bool:
        """Take a step, and return whether it was enabled."""
        is_taken = self.running.attempt(key)
        self.length += is_taken
        self.running.steps.clear()  # no trace is made, and a run may have a million steps
        self.require_no_exception()
        return is_taken

    def require_no_exception(self) -> None:
        if (failure := self.running.judgement.exception) is not None:
            raise FailedRun(str(failure)) from failure.error
