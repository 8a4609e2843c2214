"""Find handlers that the search's bounds always cut off, so that the user can be warned.

If every call of a handler leads to a state beyond the bounds, that part of the protocol is
untested.

Watching every transition for this would be slow. So an action, such as a delivery, is watched only
after it makes a new kind of handler call. When such an action stays within the bounds, the search
engine reports that through `admit`. Usually the first transition does, and the watching ends.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterable, Mapping, Sequence
from enum import Enum
from typing import Any

from roamcheck.model.effects import Branch
from roamcheck.model.interface import Disabled, Model, State, evaluate_step, footprint_in_state
from roamcheck.nodes.handlers import HANDLERS
from roamcheck.nodes.snapshot import Packet
from roamcheck.nodes.values.identity import attributes

from .budget import BUDGET_ACTIONS, CallKind
from .execution import Event, Outcome

TAG_FIELDS = ("kind", "type", "tag", "op")
MAX_PACKETS = 10_000


class CutOffs:
    """Records the kinds of handler call: all in `made`, and those within the bounds in `inside`."""

    def __init__(self) -> None:
        self.made: set[CallKind] = set()
        self.inside: set[CallKind] = set()
        self.watched: dict[Hashable, set[CallKind]] = {}  # by the `narrowed_key` of an action
        self.packet_kinds: dict[str, str] = {}  # by digest
        self.known_steps: tuple[object, list[int]] = None, []  # a cache for `watched_steps`

    def add(self, key: Hashable, action: str, outcomes: Iterable[Outcome | Disabled]) -> None:
        """Record the calls in the outcomes of one evaluation of an action."""
        for outcome in outcomes:
            if isinstance(outcome, Outcome):
                for call in self.calls(action, outcome.events):
                    if call not in self.inside:
                        self.made.add(call)
                        if key not in self.watched:
                            self.known_steps = None, []
                        self.watched.setdefault(key, set()).add(call)

    def watched_steps(self, model: Model) -> Sequence[int]:
        """Return the indices of the steps to watch: each has a call not yet seen within bounds."""
        if self.known_steps[0] is not model.steps:
            indices = [
                index
                for index, step in enumerate(model.steps)
                if isinstance(step.act, Branch) and step.act.action.narrowed_key in self.watched
            ]
            self.known_steps = model.steps, indices
        return self.known_steps[1]

    def admit(self, model: Model, index: int, state: State) -> None:
        """Record that step `index` stays within the bounds when it is taken in `state`."""
        step = model.steps[index]
        footprint = footprint_in_state(model, step, state)
        if isinstance(footprint, Disabled):
            return
        channel: Any = (None,) if footprint.takes is None else state[footprint.takes]
        values = [state[slot] for slot in footprint.reads]
        context = evaluate_step(step, footprint, channel[0], values)
        if isinstance(context, Disabled):
            return
        self.inside.update(self.calls(step.action, context.events))
        for key, calls in [*self.watched.items()]:
            if calls <= self.inside:
                del self.watched[key]
                self.known_steps = None, []

    def calls(self, action: str, events: Iterable[Event]) -> list[CallKind]:
        """Return the kinds of handler call among a step's `events`, skipping other events."""
        calls = [
            CallKind(node, event, self.subject(event, arguments))
            for node, event, arguments in events
            if event in HANDLERS
        ]
        return [*calls, CallKind("", action)] if action in BUDGET_ACTIONS.values() else calls

    def subject(self, event: str, arguments: Sequence[Any]) -> str:
        """Return the kind of a handler's message, timer or action; "" if it has none."""
        if event not in ("receive", "returned", "timeout", "act"):
            return ""
        value = arguments[-1]
        if type(value) is str or Packet not in type(value).__mro__:  # `isinstance` is slow here
            return kind_of(value)
        if value.digest not in self.packet_kinds:
            if len(self.packet_kinds) >= MAX_PACKETS:
                self.packet_kinds.clear()
            self.packet_kinds[value.digest] = kind_of(value.unpack())
        return self.packet_kinds[value.digest]


def kind_of(message: object) -> str:
    """Return a message's kind: its tag, such as "ping", or else its class. "" for plain data."""
    kind = type(message)
    if kind is tuple or kind is list:
        return tag_text(next(iter(message), None))  # type: ignore[call-overload]
    if isinstance(message, str | Enum):
        return tag_text(message)
    is_plain = kind.__module__ == "builtins"
    if isinstance(message, dict | frozendict):
        fields: Mapping[str, Any] = message
    else:
        fields = {} if is_plain else attributes(message)
    tags = (tag_text(fields[name]) for name in TAG_FIELDS if name in fields)
    return next(filter(None, tags), "" if is_plain else kind.__name__)


def tag_text(tag: object) -> str:
    """Return a message's tag as text, up to its first number: "ping 3" becomes "ping".

    Otherwise each number would be a kind of its own, and the high numbers, which a bound is meant
    to cut off, would cause warnings.
    """
    if isinstance(tag, Enum):
        return f"{type(tag).__name__}.{tag.name}"
    return f'"{word}"' if isinstance(tag, str) and (word := without_number(tag)) else ""


def without_number(text: str) -> str:
    # A digit between letters belongs to a name, as in "phase1a".
    return text if text.isalpha() else re.split(r"\d+(?![^\W_])", text)[0].rstrip(" :=#_-")
