"""Let a kind of model say how its protocols are compared in the table of a sweep (a batch of runs).

The checker knows only that a property such as `in_order` holds. It cannot know that this pass means
nothing if only one event is sent, or which *moves* (actions of the environment) make up a client's
hand-over. A subclass of `Network` supplies this knowledge by inheriting from `Rubric`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .network import Network

Call = tuple[str, ...]  # a function move: its name, and then its arguments


class Criterion(NamedTuple):
    word: str | None = None  # the word that the table shows for a violation, such as "lost"
    goal: str | None = None  # a property of `sometimes`, without which a pass is vacuous


class Workload(NamedTuple):
    """A sequence of moves for measuring how many messages an operation costs.

    Each move waits until nothing is pending and only background timers run.
    """

    network: Network  # the model, with budgets that allow these moves
    preparation: Sequence[Call]  # moves that come first, and whose messages are not counted
    operations: Sequence[Sequence[Call]]
    operation: str  # the name of one operation, such as "hand-over"
    nodes: str  # the word for the graph's nodes, such as "brokers"
    relays: Collection[str] = ()  # nodes that stand for a link, so what they send is not counted


class Rubric:
    """Says how a model is judged in a comparison table. The defaults suit a plain network."""

    def criteria(self) -> Mapping[str, Criterion]:
        """Return the properties that each table cell reports on, by name. Empty means all."""
        return {}

    def untested(self, calls: Sequence[Call] | None) -> Collection[str]:
        """Return the properties that the moves `calls` cannot violate. None means any moves."""
        return ()

    def graph_parameters(self) -> Collection[str]:
        """Return the parameters of the model's function that a workload's graph replaces."""
        return ["graph"]

    def workload(self, pick: Callable[[Sequence[str]], str]) -> Workload | None:
        """Return the moves whose messages are counted, or None if the model has no such workload.

        `pick` chooses a name at random, with the same choices for all compared models.
        """
        return None


def rubric_of(network: Network) -> Rubric:
    return network if isinstance(network, Rubric) else Rubric()
