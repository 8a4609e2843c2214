"""Find the line of the user's code that makes each change to a node, while a call runs again.

No hook sees `self.sessions.pop(key)`, and the source does not say what an alias refers to. So a
trace function takes a *picture* of the node whenever the user's code reaches another line, and
blames the previous line for the difference. What a library changes is thus blamed on the line that
has called it.

A picture holds addresses, never objects: a reference would put off a finalizer, and so change the
call. Nor does it run any of the user's code. This is far too slow for a search.
"""

from __future__ import annotations

import sys
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum
from types import CodeType, FrameType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.support.inspection import contents_of, is_a, tuple_fields
from roamcheck.nodes.values.identity import SCALARS, attributes

from .changes import SourceLine

MAX_PARTS = 500_000  # in all pictures of one call, which take about a second
MAX_PATHS = 4  # by which one object is watched; this also ends cycles
# Where asyncio's events and locks keep what a trace shows. The rest lists their waiters.
ASYNCIO_VALUES = ("._value", "._locked")
ANY_KEY = "[…]"  # labels the entries whose keys only the user's code could print

address = object.__hash__  # a node may have a stub for `id`
Picture = dict[tuple[str, int], dict[str, object]]  # by path and address, a mark for each part


class LineWatch:
    """Watches one call of `node`. A path is as in traces, with a leading dot: ".sessions['d1']"."""

    def __init__(self, node: object) -> None:
        self.node = node
        self.changes: list[tuple[str, SourceLine]] = []  # by path, in their order
        self.running: SourceLine | None = None  # the user's innermost line, if any is on the stack
        self.picture: Picture = {}
        self.budget = MAX_PARTS
        self.is_users: dict[CodeType, bool] = {}
        self.origins: dict[type, Origin] = {}

    @contextmanager
    def watching(self) -> Iterator[None]:
        previous = sys.gettrace()
        sys.settrace(self.enter)
        try:
            yield
        finally:
            # A debugger or a stack overflow may have ended the watch, and so hidden later changes.
            if sys.gettrace() != self.enter or self.budget <= 0:
                self.changes.clear()
            sys.settrace(previous)

    def enter(self, frame: FrameType, event: str, argument: Any) -> Any:
        return self.follow(frame, event, argument) if self.is_watched(frame) else None

    def is_watched(self, frame: FrameType) -> bool:
        """Generated code, such as a dataclass's `__init__`, has no line that could be shown."""
        code = frame.f_code
        if code not in self.is_users:
            has_source = not code.co_filename.startswith("<")
            self.is_users[code] = has_source and origin_of(frame.f_globals) is Origin.USER
        return self.is_users[code]

    def follow(self, frame: FrameType, event: str, argument: Any) -> Any:
        """Take an event of the user's code."""
        try:
            if self.budget > 0:
                self.compare()
        except Exception:  # such as a stack overflow, which the user's code must not get
            self.budget = 0
        if event != "return":
            self.running = line_of(frame)
            return self.follow
        self.running = self.caller_of(frame)
        frame.f_trace = None  # a coroutine's frame outlives the call
        return None

    def caller_of(self, frame: FrameType) -> SourceLine | None:
        caller = frame.f_back
        # Beyond the handler lies the code that started the check, which may be the user's too.
        while caller and caller.f_globals.get("__name__") != "roamcheck.nodes.class_node":
            if self.is_watched(caller):
                return line_of(caller)
            caller = caller.f_back
        return None

    def compare(self) -> None:
        before = self.picture
        self.picture = self.take_picture()
        if self.running is None:
            return
        for (path, holder), marks in self.picture.items():
            old = before.get((path, holder), marks)
            if marks != old:
                labels = (each for each in old | marks if old.get(each) != marks.get(each))
                self.changes += (
                    (path + each.removesuffix(ANY_KEY), self.running) for each in labels
                )

    def roots(self) -> Iterator[tuple[str, object, dict[str, Any]]]:
        """Yield the path, the object and the parts of each place from which state is reached."""
        yield "", self.node, labelled_attributes(self.node)

    def take_picture(self) -> Picture:
        picture: Picture = {}
        visits: Counter[int] = Counter()
        queue = [(path, holder, parts, False) for path, holder, parts in self.roots()]
        for path, holder, parts, is_in_library in queue:  # it grows during the loop
            known = picture[path, address(holder)] = {}
            self.budget -= len(parts) + 1
            for label, part in parts.items():
                known[label] = mark(part)
                if type(part) in SCALARS or label == ANY_KEY or visits[address(part)] == MAX_PATHS:
                    continue
                visits[address(part)] += 1
                is_foreign = self.origin(part) is not Origin.USER and not is_container(part)
                # One object of a library leads to most of the others.
                if not (is_foreign and is_in_library) and (inner := self.parts(part)) is not None:
                    queue.append((path + label, part, inner, is_foreign or is_in_library))
        return picture

    def origin(self, value: object) -> Origin:
        kind = type(value)
        if kind not in self.origins:
            self.origins[kind] = module_origin(kind.__module__)
        return self.origins[kind]

    def parts(self, value: Any) -> dict[str, Any] | None:
        """Return a value's items or attributes by label; None if it is watched as a whole."""
        if is_a(value, dict):
            parts: dict[str, Any] = {}
            for key, item in contents_of(value):
                if is_plain(key):
                    parts[f"[{key!r}]"] = item
                else:
                    parts.setdefault(ANY_KEY, Marks()).append((mark(key), mark(item)))
            return parts
        if is_a(value, set | frozenset):
            return {ANY_KEY: Marks(map(mark, contents_of(value)))}
        if is_a(value, tuple) and (names := tuple_fields(type(value))):
            return {f".{name}": part for name, part in zip(names, contents_of(value), strict=False)}
        if is_a(value, list | tuple | deque):
            return {f"[{index}]": item for index, item in enumerate(contents_of(value))}
        if type(value) is bytearray:
            return {ANY_KEY: bytes(value)}
        if is_a(value, type | ModuleType | Enum):
            return None
        if self.origin(value) in (Origin.CHECKER, Origin.DIAGNOSTIC):
            return None
        parts = labelled_attributes(value)
        if str(type(value).__module__).startswith("asyncio."):
            if "._queue" in parts:  # a queue is shown as a list
                return self.parts(parts["._queue"])
            return {label: parts[label] for label in ASYNCIO_VALUES if label in parts}
        return parts


class LastLineWatch(LineWatch):
    """Takes no pictures, so `running` is just the last line that has run and is not hidden."""

    def __init__(self, node: object, hides_file: Callable[[str], bool]) -> None:
        super().__init__(node)
        self.hides_file = hides_file

    def follow(self, frame: FrameType, event: str, argument: Any) -> Any:
        # A return does not count: it would name the line that only dispatches on the message.
        if event == "line" and not self.hides_file(frame.f_code.co_filename):
            self.running = line_of(frame)
        return self.follow


class Marks(list[object]):
    """The marks of several parts, which have no labels of their own."""


def mark(value: object) -> object:
    """Return what differs once a part has been replaced."""
    kind = type(value)
    if kind is float:
        return repr(value)  # NaN differs from itself
    return (kind, value) if kind in SCALARS or kind is Marks else address(value)


def is_plain(key: object) -> bool:
    if type(key) is int:
        return key.bit_length() < 1_000  # `repr` refuses one with too many digits
    return all(map(is_plain, key)) if type(key) is tuple else type(key) in SCALARS


def is_container(value: object) -> bool:
    return is_a(value, dict | list | tuple | set | frozenset | deque | bytearray)


def labelled_attributes(value: object) -> dict[str, Any]:
    return {f".{name}": part for name, part in attributes(value).items()}


def line_of(frame: FrameType) -> SourceLine:
    return SourceLine(frame.f_code.co_filename, frame.f_lineno or frame.f_code.co_firstlineno)


def lines_changing(path: str, changes: list[tuple[str, SourceLine]]) -> list[SourceLine]:
    """Return the lines that have made the value at `path` what it is.

    They are the last that has replaced the value or its holder, and all that have since changed it
    in place.
    """
    lines: list[SourceLine] = []
    for changed, line in changes:
        if is_within(path, changed):
            lines = [line]
        elif is_within(changed, path):
            lines.append(line)
    return lines


def is_within(inner: str, outer: str) -> bool:
    return inner == outer or inner.startswith((f"{outer}.", f"{outer}["))
