"""Detect a handler that mutates its arguments, or a node that should be immutable (frozen).

Many states of the search share one frozen node, so a mutation would corrupt them all.
"""

from __future__ import annotations

from typing import Any

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.mutation import ACTIVE
from roamcheck.nodes.values.identity import (
    MUTABLE,
    clear_cache,
    encode_tuple,
    identity,
    node_identity,
)


class MutationGuard:
    """Records a node and a handler's arguments before a call; `verify` compares them afterwards."""

    __slots__ = ("arguments", "can_unfreeze", "encoding", "guards", "node", "own")

    def __init__(self, node: Any, arguments: tuple[Any, ...]) -> None:
        """Record the values of the node and the arguments, encoded by `identity`."""
        self.node = node
        self.arguments = arguments
        self.own = node_identity(node)
        self.encoding = encoding = self.own + encode_tuple(arguments)
        # No guards are active outside a network, as in a unit test. The code has then not been
        # scanned, so assume that it can bypass `frozen=True`.
        self.guards = guards = ACTIVE.value
        if guards is not None:
            guards.add_input(encoding)
        self.can_unfreeze = guards is None or guards.can_unfreeze

    def verify(self, where: object) -> None:
        """Raise ModelError if the call has changed its node, its arguments or shared state.

        `where` names the call in the message.
        """
        if self.can_unfreeze or MUTABLE in self.encoding:
            self.verify_input(where)
        if self.guards is not None:  # compare now, since a second run could undo the change
            self.guards.compare(where)

    def verify_input(self, where: object) -> None:
        # Cached encodings assume that frozen values never change, which this code may violate.
        if self.can_unfreeze:
            clear_cache()
        if node_identity(self.node) != self.own:
            raise ModelError(
                f"{where} mutates its node; use @dataclass(frozen=True) with immutable fields,"
                " and return replace(self, ...)"
            )
        if self.own + identity(self.arguments) != self.encoding:
            raise ModelError(f"{where} mutates its input; build a new value instead")
