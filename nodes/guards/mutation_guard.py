"""A frozen node is shared by many states, so a handler that changes it would corrupt them all."""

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
        """Record their encodings (see `identity`)."""
        self.node = node
        self.arguments = arguments
        self.own = node_identity(node)
        self.encoding = encoding = self.own + encode_tuple(arguments)
        # Outside a network, as in a unit test, no scan vouches for the code.
        self.guards = guards = ACTIVE.value
        if guards is not None:
            guards.add_input(encoding)
        self.can_unfreeze = guards is None or guards.can_unfreeze

    def verify(self, where: object) -> None:
        """Raise ModelError, naming the call `where`, if it has changed anything."""
        if self.can_unfreeze or MUTABLE in self.encoding:
            self.verify_input(where)
        if self.guards is not None:  # now, because a second run could undo the change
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
