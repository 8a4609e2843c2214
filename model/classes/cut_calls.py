"""Stop a handler of a class node at one of its sends, as a crash would.

An exception alone does not do that: `finally` blocks and context managers would still change the
node, and a dying process runs neither. So whatever happens after the cut is undone.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from roamcheck.nodes.class_node import Effects, Node
from roamcheck.nodes.errors import pass_interruption
from roamcheck.nodes.outcomes import REQUESTS
from roamcheck.nodes.sends import Cut

from .savepoint import Savepoint


class Killed(BaseException):
    """Unwinds the handler. It is not an `Exception`, so retry loops let it pass."""


class WatchedSends(list[Any]):
    """The sends of a call, which report each message before it is added."""

    def __init__(self, on_message: Callable[[Any], None]) -> None:
        self.on_message = on_message

    def append(self, send: Any) -> None:
        if not isinstance(send, REQUESTS):
            self.on_message(send)
        super().append(send)


def run_until_cut(effects: Effects, node: Node, cut: int, handle: Callable[[], bool]) -> bool:
    """Call `handle`, and leave the node and `effects` as they are at `HandlerCall.cut`.

    The sends then end with a `Cut`, unless the handler has sent too few messages to get there.
    """
    index, is_sent = divmod(cut, 2)
    count = 0
    at_cut: tuple[Savepoint, type[Node], dict[str, Any], list[Any]] | None = None

    def on_message(send: Any) -> None:
        nonlocal count, at_cut
        count += 1
        if count == index + 1:
            sends = [*effects.sends, *[send] * is_sent, Cut()]
            at_cut = effects.unguarded(Savepoint, node), type(node), {**effects.timers}, sends
            raise Killed

    effects.sends = WatchedSends(on_message)
    try:
        is_handled = handle()
    except Killed:
        pass
    except BaseException as error:
        pass_interruption(error)
        if at_cut is None:
            raise
    if at_cut is None:
        return is_handled
    savepoint, kind, effects.timers, effects.sends = at_cut
    if type(node) is not kind:
        node.__class__ = kind
    effects.unguarded(savepoint.roll_back)
    return True
