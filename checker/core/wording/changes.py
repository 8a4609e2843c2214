"""Describe the difference between two values: nodes, channels, sets and dataclasses."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any

from roamcheck.checker.core.hooks import CheckerHooks
from roamcheck.model.compiler.budget import NetworkBudget
from roamcheck.model.compiler.layout import slot_runtime
from roamcheck.model.interface import Value
from roamcheck.model.text import stable_repr, stable_str
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.records import record
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.snapshot import Snapshot
from roamcheck.nodes.values.identity import identity, index_of, is_same, node_identity

from .display import display_change
from .paths import diff_paths
from .published import message_kind, message_text
from .readable import readable

PAUSE = "pauses while its loop is still busy"  # said of a program
OVERLAP = f"{PAUSE} (an overlap)"  # unlike the pause of a loop that never becomes idle


@record(frozen=True, slots=True)
class SlotChange:
    """One difference between two states."""

    slot: str  # "b2", "b2→b3" or "(overlay)"
    description: str  # "T(s3) (1, 3) → (1, 2)"
    shown: str = ""  # replaces the description, except in JSON

    def __str__(self) -> str:
        text = self.shown or display_change(self.description)
        return text if self.slot.startswith("(") else f"{self.slot}: {text}"


def display_value(value: Any) -> str:
    """Format a value for display. Messages of the published protocols use their own notation."""
    return message_text(value) if message_kind(value) else stable_str(value)


def diff_queue(old: Any, new: Any, show: Callable[[Any], str] = display_value) -> Iterator[str]:
    """Yield the items removed from the head of a FIFO queue, then those appended to it."""
    # The length of the longest end of `old` with which `new` begins.
    kept = next(
        k for k in range(min(len(old), len(new)), -1, -1) if is_same(old[len(old) - k :], new[:k])
    )
    for message in old[: len(old) - kept]:
        yield f"− {show(message)}"
    for message in new[kept:]:
        yield f"+ {show(message)}"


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


def diff_values(old: Value, new: Value, is_stored: bool = False) -> Iterator[str]:
    """Yield the differences between two values, recursing into the fields of dataclasses.

    A `NodeState` is a node with its links and crash flag. A `Snapshot` is the frozen state of a
    node object, which is compared by attribute path. `is_stored` asks for the wording of JSON,
    which cannot change.
    """
    show = display_value if is_stored else readable
    match old, new:
        case NodeState(), NodeState():
            if node_identity(old.node) != node_identity(new.node):
                yield from diff_values(old.node, new.node, is_stored)
            yield from wording_of(slot_runtime(new)).link_changes(old, new)
            if old.up != new.up:
                yield "it is up again" if new.up else "it is down"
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
            for field in fields(old):
                a, b = getattr(old, field.name), getattr(new, field.name)
                if is_same(a, b):
                    continue
                if type(a) is type(b) is tuple and len(a) == len(b):  # a record, not a queue
                    yield f"{field.name} {show(a)} → {show(b)}"
                else:
                    yield from (f"{field.name} {text}" for text in diff_values(a, b, is_stored))
        case _:
            yield f"{show(old)} → {show(new)}"


def is_queue_update(old: tuple[Any, ...], new: tuple[Any, ...]) -> bool:
    """Return whether `new` looks like `old` after FIFO operations, rather than a changed record.

    It does if some end of `old` begins `new`, or if either is empty.
    """
    return (
        any(is_same(old[-kept:], new[:kept]) for kept in range(1, min(len(old), len(new)) + 1))
        or not old
        or not new
    )


class NodeWording:
    """What traces say about the state of one node. A `Runtime` may supply its own."""

    def changes(self, old: Snapshot, new: Snapshot, is_stored: bool) -> Iterable[str]:
        if is_stored:
            return diff_paths(old.paths(), new.paths())
        from .object_diff import diff_objects

        return diff_objects(old, new)

    def link_changes(self, old: NodeState, new: NodeState) -> Iterable[str]:
        yield from (f"its link to {other} falls" for other in sorted(old.links - new.links))
        yield from (f"a link to {other} opens" for other in sorted(new.links - old.links))

    def clocks(self, node: NodeState) -> Iterable[tuple[Any, ...]]:
        """Return the countdowns of the timers whose deadlines are shown."""
        return node.clocks


@cache
def wording_of(runtime: Runtime) -> NodeWording:
    """Return the wording for the nodes of a `Runtime`."""
    return CheckerHooks.of(runtime).wording()
