"""How a family of models wants to be compared, in the table of a sweep.

The checker knows only that `in_order` holds. It cannot know that this means nothing with one event,
or which moves make a hand-over. A subclass of `Network` says so by inheriting from `Rubric`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .network import Network

Call = tuple[str, ...]  # a function move: its name, and then its arguments


class Criterion(NamedTuple):
    word: str | None = None  # for a violation, such as "lost"
    goal: str | None = None  # a property of `sometimes`, without which a pass is vacuous


class Workload(NamedTuple):
    """Moves whose messages are counted. Each waits until the network is at rest."""

    network: Network  # with the budget for them
    preparation: Sequence[Call]  # not counted
    operations: Sequence[Sequence[Call]]
    operation: str  # its name, such as "hand-over"
    nodes: str  # what those of the graph are, such as "brokers"
    relays: Collection[str] = ()  # nodes that stand for a link, so what they send is not counted


class Rubric:
    """The defaults are those of a plain network."""

    def criteria(self) -> Mapping[str, Criterion]:
        """Return the properties that each cell speaks of, by name. Empty means all."""
        return {}

    def untested(self, calls: Sequence[Call] | None) -> Collection[str]:
        """Return the properties that cannot fail in a run with these moves, or in any if None."""
        return ()

    def graph_parameters(self) -> Collection[str]:
        """Return the parameters of the model's function that a workload's graph replaces."""
        return ["graph"]

    def workload(self, pick: Callable[[Sequence[str]], str]) -> Workload | None:
        """`pick` chooses at random, and alike for all models."""
        return None


def rubric_of(network: Network) -> Rubric:
    return network if isinstance(network, Rubric) else Rubric()
