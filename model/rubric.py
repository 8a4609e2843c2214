"""Let a model say how to judge it in a table that compares several protocols.

The checker alone lacks the knowledge. For example, passing `in_order` means nothing if only one
event is sent. The checker also cannot tell which moves make up a client's hand-over. A subclass of
`Network` supplies such facts by inheriting from `Rubric`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

lazy from .network import Network

Call = tuple[str, ...]  # a move, as the name of its function and then the arguments


class Criterion(NamedTuple):
    word: str | None = None  # the word that the table shows for a violation, such as "lost"
    goal: str | None = None  # a pass counts only if this `sometimes` goal is reached
    # A weaker property and a milder word. The table shows that word for a violation if an
    # exhaustive check finds that the weaker property holds.
    milder: tuple[str, str] | None = None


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
        """Return which parameters of the model's function describe its graph.

        A workload replaces them with its own graph.
        """
        return ["graph"]

    def workload(self, pick: Callable[[Sequence[str]], str]) -> Workload | None:
        """Return the moves whose messages are counted, or None if the model has no such workload.

        `pick` chooses a name at random, with the same choices for all compared models.
        """
        return None


def rubric_of(network: Network) -> Rubric:
    return network if isinstance(network, Rubric) else Rubric()
