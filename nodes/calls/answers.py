"""Validate what the event handler of a frozen node returns, and normalize it.

A handler may return None, the next node, a pair (next node, sends) or `LATER`, which defers the
event. It may also yield several alternatives. Each form becomes a list of (next node, sends) pairs.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import fields, is_dataclass
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.handlers import LINK_EVENTS, too_many_alternatives
from roamcheck.nodes.outcomes import LATER, REQUESTS, HandlerCall, Outcome, take_bounded
from roamcheck.nodes.sends import IN_RANGE, Close, Send, as_pair, connection_error
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.values.set_order import order_error


def parse_outcomes(answer: Any, node: Any, where: HandlerCall | str) -> list[Outcome]:
    """Normalize a handler's return value to a list of (node, sends); empty if it defers."""
    # Tested first, since the node may itself be a tuple.
    if type(answer) is type(node):
        return [(answer, ())]
    if answer is LATER:
        return []
    if answer is None:
        return [(node, ())]
    if isinstance(answer, GeneratorType):
        outcomes = [
            outcome
            # A generator that yields nothing counts as returning None: the node is unchanged.
            for alternative in collect_alternatives(answer, where) or [None]
            for outcome in parse_outcomes(alternative, node, where)
        ]
        if outcomes[1:] and isinstance(where, HandlerCall) and where.event in LINK_EVENTS:
            raise too_many_alternatives(where.name, where.event, len(outcomes))
        return outcomes
    if type(answer) in (CoroutineType, AsyncGeneratorType):
        if isinstance(answer, CoroutineType):
            answer.close()
        raise ModelError(f"{where} is asynchronous; write `def` instead of `async def`")
    # Any other non-tuple is taken as the next node. `NodeState.respond` reports a wrong type.
    if type(answer) is not tuple:
        return [(answer, ())]
    if len(answer) != 2:
        raise ModelError(f"{where} returned {answer!r}; expected a node or (node, sends)")
    return [(answer[0], validate_sends(answer[1], where))]


def collect_alternatives(
    answer: GeneratorType[Any, None, Any], where: HandlerCall | str
) -> list[Any]:
    """Return the values that a handler yields. Raises ModelError if it also returns one."""

    def alternatives() -> Iterator[Any]:
        return_value = yield from answer
        if return_value is not None:
            raise ModelError(
                f"{where} is a generator, so `return {return_value!r}` is lost: yield it"
            )

    return take_bounded(alternatives(), where, "alternatives")


def validate_sends(sends: Any, where: HandlerCall | str) -> tuple[Any, ...]:
    """Return a handler's sends as a tuple. Raises ModelError if they are malformed."""
    if type(sends) is list:  # the common case
        for send in sends:
            if type(send) is not tuple or len(send) != 2 or type(send[0]) is not str:
                break
        else:
            return tuple(sends)
    elif isinstance(sends, str) or not isinstance(sends, Iterable):
        raise ModelError(f"{where} sends {sends!r}; expected a list of (to, message)")
    items = tuple(sends if type(sends) in (list, tuple) else take_bounded(sends, where, "sends"))
    # A set of sends has no reproducible order, so sort it. Refuse two sends to the same receiver,
    # since their order matters and sorting would choose it arbitrarily.
    if type(sends) is set or type(sends) is frozenset:
        items = tuple(sorted(items, key=identity))
        receivers = [send[0] for send in map(as_pair, items) if isinstance(send, tuple) and send]
        if len({*receivers}) < len(receivers) or (IN_RANGE in receivers and receivers[1:]):
            raise order_error(where, "because it returns its sends to one node as a set")
    for send in items:
        if isinstance(send, Send | Close):
            peer = send.to if isinstance(send, Send) else send.other
            if error := connection_error(send.connection, peer):
                raise ModelError(f"{where}: {error}")
    for send in map(as_pair, items):
        is_pair = isinstance(send, tuple) and len(send) == 2
        if (is_pair and isinstance(send[0], str)) or isinstance(send, REQUESTS):
            continue
        if is_pair and send[0] is None:
            raise ModelError(f"{where} cannot send to None: a message from Inject has no sender")
        raise ModelError(f"{where} sends the item {send!r}; expected a list of (to, message) pairs")
    return tuple(as_pair(s) if isinstance(s, Send) and s.connection is None else s for s in items)


def format_outcomes(outcomes: list[Outcome]) -> str:
    texts = [f"{node} and sends {list(sends)}" if sends else f"{node}" for node, sends in outcomes]
    return " or ".join(texts) or "LATER"


def require_hashable(value: Any, where: HandlerCall | str) -> None:
    """Raise ModelError, naming the mutable part, if `value` is not hashable."""
    try:
        hash(value)
    except TypeError:
        label, mutable = find_unhashable(value)
        raise ModelError(
            f"{where}: {label}{mutable!r} is a {type(mutable).__name__}, which is mutable;"
            " use a tuple, a frozenset, a frozendict or a frozen dataclass"
        ) from None


def find_unhashable(value: Any, name: str = "") -> tuple[str, Any]:
    """Return the label and the value of the innermost unhashable part."""
    parts: list[tuple[str, Any]] = []
    if is_dataclass(value):
        parts = [(f"field {field.name}: ", getattr(value, field.name)) for field in fields(value)]
    elif isinstance(value, tuple):
        parts = [(name, part) for part in value]
    elif isinstance(value, frozendict):
        parts = [(name, part) for part in value.values()]
    for label, part in parts:
        try:
            hash(part)
        except TypeError:
            return find_unhashable(part, label)
    return name, value
