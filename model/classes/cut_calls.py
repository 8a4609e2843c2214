"""Simulate a crash in the middle of a handler, by stopping the handler at one of its sends.

Raising an exception is not enough. `finally` blocks and context managers would still change the
node, whereas a dying process runs neither. So the node is saved at that send, the *cut*, and is
rolled back to it afterwards.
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
    """A list of a handler's sends that calls `on_message` before each message is appended."""

    def __init__(self, on_message: Callable[[Any], None]) -> None:
        self.on_message = on_message

    def append(self, send: Any) -> None:
        if not isinstance(send, REQUESTS):
            self.on_message(send)
        super().append(send)


def run_until_cut(effects: Effects, node: Node, cut: int, handle: Callable[[], bool]) -> bool:
    """Call `handle`, and leave the node and `effects` as they were at the moment of the crash.

    `cut` is 2k for a crash just before message k (counted from 0), and 2k + 1 for just after it.
    `effects.sends` then ends with a `Cut`, unless the handler sends too few messages to crash.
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
