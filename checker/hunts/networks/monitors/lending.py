"""Pass the nodes of a random run to the user's properties, without letting those change the run.

Copying each node for each call would cost more than the run. So a property borrows the run's own
node objects. It may change them by accident: even reading `node.table[key]` writes to a
`defaultdict`.

So the fields that a property can reach are compared before and after every call. If a node has
changed, it is rebuilt by replaying its inputs, and that property gets copies from then on. This
repair draws no random number, so the rest of the run is unaffected.

Comparing the same fields across a step also shows whether the properties need to be called again.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from operator import is_
from typing import Any

from roamcheck.checker.core.live.live_nodes import LiveObjects, LiveState, Wire
from roamcheck.model.classes.property_writes import lost_write, repeat_reads
from roamcheck.model.compiler.predicates.projections import PropertyReads
from roamcheck.nodes.analysis.field_reads import ABSENT, NodeReads, field_getter, fields_behind
from roamcheck.nodes.objects.freezing import fingerprint, freeze
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.values.identity import PLAIN, is_atomic, node_identity
from roamcheck.nodes.values.sets import CHOICE_SETS
from roamcheck.nodes.warning_codes import CodedWarning

Getter = Callable[[Any], tuple[Any, ...]]
UNCHANGING = frozenset({type(None), bool, int, float, str, bytes, type(ABSENT)})


def is_record(value: Any) -> bool:
    """Return whether `value` is a `NamedTuple` of plain values, as most messages are."""
    kind = type(value)
    is_named = kind.__base__ is tuple and not kind.__dictoffset__ and hasattr(kind, "_fields")
    if not is_named:
        return False
    parts = (*tuple.__iter__(value),)
    return PLAIN.issuperset(map(type, parts)) or is_atomic(parts)


class QuickWire(Wire):
    def record(self, noun: str, original: Any, packed: Any) -> None:
        """Skip the check that a copy equals its original: a failure's replay uses copies too."""

    def pack(self, message: Any, noun: str = "message") -> Any:
        if (
            noun == "message"
            and is_record(message)
            and id(message) not in self.references.constants
        ):
            return message
        return super().pack(message, noun)

    def for_handler(self, message: Any, sets: Mapping[type, type] = CHOICE_SETS) -> Any:
        if is_record(message) and id(message) not in self.references.constants:
            # The record is immutable. Copy it anyway, or `is` would reveal that it is shared.
            return tuple.__new__(type(message), tuple.__iter__(message))
        return super().for_handler(message, sets)


class LentObjects(LiveObjects):
    wire_class = QuickWire
    borrower: Borrower | None = None  # belongs to the property that is being called

    @cached_property
    def lost_writes(self) -> set[CodedWarning]:
        """A warning for each property that has changed a node by more than reading it."""
        return set()

    def view(self, node: Any) -> Any:
        if type(node) is not LiveState:
            return node
        return copy_of(node) if self.borrower is None else self.borrower.view(node)


def copy_of(state: LiveState) -> Any:
    """Return a copy of the node that a property may change without affecting the run."""
    node = state.restore()
    references = state.live.definition.references
    frozen = freeze(node, references, lenient=True)
    if frozen.is_thawable and not frozen.unreadable:
        return thaw(frozen.form, references, CHOICE_SETS)
    state.spoil()
    return node


@class_cache
def getter_for(all_reads: tuple[NodeReads, ...], kind: type) -> Getter | None:
    names: set[str] = set()
    for reads in all_reads:
        if (fields := fields_behind(reads, kind)) is None:
            return None
        names.update(fields)
    return field_getter(tuple(sorted(names)), kind)


def are_unchanging(values: tuple[Any, ...]) -> bool:
    for value in values:  # noqa: SIM110 (a generator would triple the cost, in every step)
        if type(value) not in UNCHANGING and not is_record(value):
            return False
    return True


def fields_fingerprint(values: tuple[Any, ...], state: LiveState) -> tuple[Hashable, bool]:
    present = [() if value is ABSENT else (value,) for value in values]
    return fingerprint(present, state.live.definition.references)


class ReadFields(dict[type, Getter | None]):
    """Maps a node class to a getter for the fields that properties read, or None if unknown."""

    def __init__(self, analyses: Iterable[PropertyReads]) -> None:
        self.analyses = [*analyses]

    def __missing__(self, kind: type) -> Getter | None:
        reads = tuple(p.reads for each in self.analyses for p in each.by_parameter.values())
        is_analyzed = all(each.is_analyzed for each in self.analyses)
        getter = self[kind] = getter_for(reads, kind) if is_analyzed else None
        return getter

    def mutable_fingerprint(self, state: LiveState) -> tuple[Hashable, bool] | None:
        """Return a fingerprint of the fields that properties read, or None if all are immutable."""
        if (getter := self[state.kind]) is None:
            return self.fingerprint(state)
        values = getter(state.restore())
        return None if are_unchanging(values) else fields_fingerprint(values, state)

    def fingerprint(self, state: LiveState) -> tuple[Hashable, bool]:
        node = state.restore()
        if (getter := self[state.kind]) is None:
            return fingerprint(node, state.live.definition.references, ignore=state.kind.ignore)
        return fields_fingerprint(getter(node), state)


class Borrower:
    """Lends nodes to one property during one run. Wrap each call of the property in `with`."""

    def __init__(self, objects: object, analysis: PropertyReads, needs_copies: bool) -> None:
        self.objects = objects if isinstance(objects, LentObjects) else None
        self.fields = ReadFields([analysis])
        self.needs_copies = needs_copies
        self.func = analysis.func
        self.copied: list[LiveState] = []  # the nodes copied for the current call
        self.copying_calls = 0
        # By node, the state that was last lent, and its fingerprint if a call could change it.
        self.known: dict[str, tuple[LiveState, Hashable]] = {}
        self.exposed: list[tuple[LiveState, Hashable]] = []  # the nodes that this call could change
        self.copies: dict[str, Any] = {}  # reused within a call, so `a is net.nodes["a"]` holds

    def __enter__(self) -> None:
        if self.objects is not None:
            self.objects.borrower = self

    def argument(self, node: Any) -> Any:
        return self.view(node) if type(node) is LiveState else node

    def view(self, state: LiveState) -> Any:
        name = state.name
        if self.needs_copies:
            if name not in self.copies:
                self.copies[name] = copy_of(state)
                self.copied.append(state)
            return self.copies[name]
        known = self.known.get(name)
        if known is None or known[0] is not state:
            known = self.known[name] = state, self.fields.mutable_fingerprint(state)
        if known[1] is not None:
            self.exposed.append(known)
        return state.restore()

    def __exit__(self, *_: object) -> None:
        if self.objects is not None:
            self.objects.borrower = None
        for state, before in self.exposed:
            if self.fields.fingerprint(state) != before:
                used = state.restore()
                state.spoil()
                self.needs_copies = True
                self.look_for_write(state, used)
        if self.copied:
            self.copying_calls += 1
            if self.copying_calls.bit_count() == 1:  # only at powers of two, as it needs a copy
                for state in self.copied:
                    self.look_for_write(state, self.copies[state.name])
            self.copied.clear()
        self.exposed.clear()
        self.copies.clear()

    def look_for_write(self, state: LiveState, used: Any) -> None:
        """Warn that the property wrote to the node `used`, unless mere reads explain the change."""
        fresh = copy_of(state)
        with suppress(Exception):  # the user's code may fail, and the forms then differ
            repeat_reads(fresh, used, seen=set())
        references = state.live.definition.references
        old, new = (
            freeze(node, references, ignore=state.kind.ignore, lenient=True)
            for node in (fresh, used)
        )
        if self.objects is not None and not old.unreadable and old.form != new.form:
            self.objects.lost_writes.add(lost_write(self.func, f"a {state.kind.__name__}"))


class FieldWatch:
    """Tells whether a step changed a field that properties read. Most periodic steps do not."""

    def __init__(self, analyses: Iterable[PropertyReads]) -> None:
        self.fields = ReadFields(analyses)
        self.values: dict[str, tuple[Any, ...]] = {}  # by node
        self.fingerprints: dict[str, Hashable] = {}  # by node

    def forget(self) -> None:
        self.values.clear()
        self.fingerprints.clear()

    def is_unchanged(self, name: str, node: Any) -> bool:
        """Return whether the watched fields of node `name` are the same as at the last call."""
        key: Hashable
        if type(node) is not LiveState:
            key = node_identity(node)
            is_partial = False
        elif (getter := self.fields[node.kind]) is None:
            key, is_partial = self.fields.fingerprint(node)
        else:
            values = getter(node.restore())
            if name in self.values and all(map(is_, values, self.values[name])):
                return True
            if are_unchanging(values):
                self.values[name] = values
            else:
                self.values.pop(name, None)
            key, is_partial = fields_fingerprint(values, node)
        is_same = self.fingerprints.get(name) == key and not is_partial
        self.fingerprints[name] = key
        return is_same
