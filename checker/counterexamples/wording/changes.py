"""Describe what a step has changed, for the lines of a counterexample's trace.

These functions compare the old and the new value of a slot.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import field, fields, is_dataclass, replace
from functools import cache
from typing import Any, NamedTuple

from roamcheck.model.compiler.budget import NetworkBudget
from roamcheck.model.compiler.layout import slot_runtime
from roamcheck.model.interface import Value
from roamcheck.model.support.text import stable_repr, stable_str
from roamcheck.nodes.analysis.origins import short_path
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.snapshot import Snapshot
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import identity, index_of, is_same, node_identity
lazy from roamcheck.checker.hooks import CheckerHooks

from .published import message_kind, message_text
from .readable import readable
lazy from .edits import format_change
lazy from .object_diff import diff_objects
lazy from .paths import PathText, diff_paths

MAX_LINES = 3  # the most source lines that are shown for one change


class SourceLine(NamedTuple):
    """A line of the user's code."""

    path: str
    number: int

    def __str__(self) -> str:
        return f"{short_path(self.path)}:{self.number}"


@record(frozen=True, slots=True)
class SlotChange:
    """One difference between two states."""

    slot: str  # "b2", "b2→b3" or "(overlay)"
    description: str  # "T(s3) (1, 3) → (1, 2)"
    shown: str = field(default="", compare=False)  # replaces the description, except in JSON
    path: str | None = field(default=None, compare=False)  # within a node, as in ".log[0]"
    sent: tuple[str, str, Any] | None = field(default=None, compare=False)  # from, to, message
    # The source lines that made the change. JSON omits them.
    lines: tuple[SourceLine, ...] = field(default=(), compare=False)
    is_sentence: bool = field(default=False, compare=False)  # `shown` needs no slot in front

    def made_by(self, lines: Iterable[SourceLine]) -> SlotChange:
        return replace(self, lines=tuple(dict.fromkeys(lines))[-MAX_LINES:])

    def __str__(self) -> str:
        text = self.shown or self.description
        if self.lines:
            text += f" (at {', '.join(map(str, self.lines))})"
        # Omit the name of a built-in slot such as "(overlay)", but not of a node called "(0, 1)".
        is_built_in = re.fullmatch(r"\([a-z][^,→]*\)", self.slot)
        return text if is_built_in or self.is_sentence else f"{self.slot}: {text}"


def sending(sender: str, receiver: str, message: str, suffix: str = "") -> SlotChange:
    """Return the change by which a message, given as text, enters a channel."""
    shown = f"{sender} sends {message} to {receiver}{suffix}"
    return SlotChange(f"{sender}→{receiver}", f"+ {message}{suffix}", shown, is_sentence=True)


def display_value(value: Any) -> str:
    """Format a value for display. Messages of the published protocols use their own notation."""
    return message_text(value) if message_kind(value) else stable_str(value)


def queue_update(old: Any, new: Any) -> tuple[Any, Any]:
    """Return the items removed from the head of a FIFO queue, and those appended to it."""
    # `kept` is the length of the longest suffix of `old` that is also a prefix of `new`.
    kept = next(
        k for k in range(min(len(old), len(new)), -1, -1) if is_same(old[len(old) - k :], new[:k])
    )
    return old[: len(old) - kept], new[kept:]


def diff_queue(old: Any, new: Any, show: Callable[[Any], str] = display_value) -> Iterator[str]:
    removed, added = queue_update(old, new)
    yield from (f"− {show(message)}" for message in removed)
    yield from (f"+ {show(message)}" for message in added)


def diff_multiset(old: Any, new: Any, show: Callable[[Any], str] = display_value) -> Iterator[str]:
    """Yield the items removed from and added to an unordered collection."""
    removed = [*old]
    added = []
    for message in new:
        if identity(message) in map(identity, removed):
            del removed[index_of(removed, message)]
        else:
            added.append(message)
    yield from (f"− {show(message)}" for message in removed)
    yield from (f"+ {show(message)}" for message in added)


def slot_differences(
    slot: str, old: Value, new: Value, is_stored: bool = False
) -> Iterator[SlotChange]:
    """Yield a `SlotChange` for each difference between the old and the new value of a slot.

    For a `NodeState`, this includes links that go up or down, a crash and a restart.
    """
    if not (isinstance(old, NodeState) and isinstance(new, NodeState)):
        for text in diff_values(old, new, is_stored):
            yield SlotChange(slot, str(text), path=text.path if type(text) is PathText else None)
        return
    if node_identity(old.node) != node_identity(new.node):
        yield from slot_differences(slot, old.node, new.node, is_stored)
    yield from wording_of(slot_runtime(new)).link_changes(slot, old, new)
    if new.up and not old.up:
        yield SlotChange(slot, "it is up again", "restarted")
    elif old.up and not new.up:
        yield SlotChange(slot, "it is down", "crashed")


def diff_values(old: Value, new: Value, is_stored: bool = False) -> Iterator[str]:
    """Yield the differences between two values, recursing into the fields of dataclasses.

    A `Snapshot` (the frozen state of a node) is compared attribute by attribute. With `is_stored`,
    the texts are worded as in JSON files, whose format must not change.
    """
    show = display_value if is_stored else readable

    def replacement(was: Any, now: Any) -> str:
        if is_stored:
            return f"{show(was)} → {show(now)}"
        return format_change(show(was), show(now))

    match old, new:
        case Snapshot(), Snapshot():
            yield from wording_of(new.kind.__runtime__).changes(old, new, is_stored)
        # The remaining budget is bookkeeping, so its changes are not shown.
        case NetworkBudget(), NetworkBudget():
            return
        case frozenset(), frozenset():
            yield from diff_multiset(
                sorted(old, key=stable_repr), sorted(new, key=stable_repr), show
            )
        case tuple(), tuple() if type(old) is type(new) is tuple and is_queue_update(old, new):
            yield from diff_queue(old, new, show)
        case _ if type(old) is type(new) and is_dataclass(old) and not isinstance(old, type):
            for part in fields(old):
                a, b = getattr(old, part.name), getattr(new, part.name)
                if is_same(a, b):
                    continue
                if type(a) is type(b) is tuple and len(a) == len(b):  # a record, not a queue
                    yield f"{part.name} {replacement(a, b)}"
                else:
                    yield from (f"{part.name} {text}" for text in diff_values(a, b, is_stored))
        case _:
            yield replacement(old, new)


def is_queue_update(old: tuple[Any, ...], new: tuple[Any, ...]) -> bool:
    """Return whether `new` looks like the queue `old` after some pops and appends.

    That is so if a suffix of `old` is a prefix of `new`, or if either tuple is empty.
    """
    return (
        any(is_same(old[-kept:], new[:kept]) for kept in range(1, min(len(old), len(new)) + 1))
        or not old
        or not new
    )


class NodeWording:
    """Words the changes of a node for traces. A kind of node (`Runtime`) may have a subclass."""

    def changes(self, old: Snapshot, new: Snapshot, is_stored: bool) -> Iterable[str]:
        if is_stored:
            return diff_paths(old.paths(), new.paths())
        return diff_objects(old, new)

    def link_changes(self, node: str, old: NodeState, new: NodeState) -> Iterable[SlotChange]:
        for peer in sorted(old.links - new.links):
            yield SlotChange(node, f"its link to {peer} falls", f"link to {peer} goes down")
        for peer in sorted(new.links - old.links):
            yield SlotChange(node, f"a link to {peer} opens", f"link to {peer} comes up")

    def clocks(self, node: NodeState) -> Iterable[tuple[Any, ...]]:
        """Return the countdowns of the timers whose deadlines are shown."""
        return node.clocks


@cache
def wording_of(runtime: Runtime) -> NodeWording:
    """Return the wording for the nodes of a `Runtime`."""
    return CheckerHooks.of(runtime).wording(NodeWording())


def remembering[T](describe: Callable[[Any], T]) -> Callable[[Any], T]:
    """Return a version of `describe` that caches its result for each object.

    This pays because a step leaves most slots unchanged. The cache is keyed by `id`, since equality
    would confuse 1 with True.
    """
    # Each entry keeps its object alive, so that no other object gets the same `id`.
    known: dict[int, tuple[Any, T]] = {}

    def described(value: Any) -> T:
        if id(value) not in known:
            known[id(value)] = value, describe(value)
        return known[id(value)][1]

    return described
