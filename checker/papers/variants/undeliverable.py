"""Warn if a broker in a user's protocol sends a message to a node without a link to it.

Such a message never arrives and shows in no trace. A design that relies on it could pass although
its handler never runs.

Two cases need not be mistakes, and get no warning:

* The broker answers over a link that has just closed.
* The broker sends a built-in message along a route whose link has failed. The bundled algorithms do
  that too.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar

from roamcheck.model.interface import State, Step, step_input
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.messages import KINDS, Pub, kind
from roamcheck.spec.protocols import Protocol
from roamcheck.spec.state import Broker, Send

_recorded: ContextVar[list[tuple[str, Send]] | None] = ContextVar("undeliverable", default=None)


def undeliverable_sends(step: Step, before: State) -> list[tuple[str, Send]]:
    """Repeat a step of a variant, and return its undeliverable messages, each with its sender."""
    undeliverable: list[tuple[str, Send]] = []
    token = _recorded.set(undeliverable)
    try:
        step.act(step_input(step, before))
    finally:
        _recorded.reset(token)
    return undeliverable


def report_undeliverable(
    protocol: Protocol, i: Broker, send: Send, is_answer: bool, warn: Callable[[CodedWarning], None]
) -> None:
    """Record a message sent without a link, and warn if it looks like a mistake.

    `i` is the sending broker before its handler ran. An event is not reported if it returns to `i`
    to be queued.
    """
    to, m = send
    follows_route = any(hop == to for _, hop, _ in i.routing)
    # A publication (PUB) that comes back may name no subscriber. So the broker is sure to queue it
    # only if it has a route to `to`, or its own handler for returned PUBs.
    is_understood = type(m) is not Pub or Pub in protocol.returns or follows_route
    if protocol.queues and protocol.carries_event(m) and is_understood:
        return
    if (recorded := _recorded.get()) is not None:
        recorded.append((i.me, send))
    if to == i.me:
        text = f"a broker sends {kind(m)} to itself, which never arrives; call the handler directly"
    elif not is_answer and not (follows_route and type(m) in KINDS):
        text = (
            f"a broker sends {kind(m)} without a link to its receiver, so it never arrives;"
            " send only if `i.is_up(to)`, and reach other nodes through neighbours"
        )
    else:
        return
    warn(CodedWarning(Code.UNDELIVERABLE_MESSAGE, text, subject=kind(m)))
