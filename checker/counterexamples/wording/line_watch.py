"""Find the line of the user's code that makes each change to a node, so that a trace can cite it.

A change such as `self.sessions.pop(key)` cannot be intercepted, and aliases defeat reading the
source. So the node's handler is run again under `sys.settrace`. At each new line of the user's
code, the tracer records the node's contents: all values that the node holds. Any difference from
the previous record is attributed to the previous line, even if a library that the line called made
it.

The record holds the addresses of objects, since a reference could delay a finalizer and so change
what the handler does. Reading the contents runs none of the user's code, but is far too slow for
use during a search.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum
from types import CodeType, FrameType, ModuleType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.support.inspection import contents_of, is_a, tuple_fields
from roamcheck.nodes.support.tracers import Tracing
from roamcheck.nodes.values.identity import SCALARS, attributes

from .changes import SourceLine

MAX_PARTS = 500_000  # the most values that are read during one call; so many take about a second
MAX_PATHS = 4  # the most paths under which one object is watched; this also ends cycles
# The attributes of asyncio's events and locks that a trace shows. The other attributes list
# waiters.
ASYNCIO_VALUES = ("._value", "._locked")
# The label for the contents of a set or bytearray, and for dict entries whose keys cannot be
# printed without running user code.
ANY_KEY = "[…]"

address = object.__hash__  # used in place of `id`, which a model may replace with a stub
# Maps the path and address of each object to the `mark` of each of its items or attributes.
Contents = dict[tuple[str, int], dict[str, object]]


class LineWatch:
    """Records which source line changes which value of `node`, during one call of a handler.

    A value is named by its attribute path, with a leading dot: ".sessions['d1']".
    """

    def __init__(self, node: object) -> None:
        self.node = node
        self.changes: list[tuple[str, SourceLine]] = []  # (path, line), in the order of execution
        self.running: SourceLine | None = None  # the user's innermost line, if any is on the stack
        self.contents: Contents = {}
        self.budget = MAX_PARTS
        self.is_users: dict[CodeType, bool] = {}
        self.origins: dict[type, Origin] = {}

    @contextmanager
    def watching(self) -> Iterator[None]:
        tracing = Tracing(self.enter)
        try:
            with tracing:
                yield
        finally:
            # If the watch ended early, as after a stack overflow or under a debugger, later changes
            # were missed. Report none then.
            if tracing.was_removed or self.budget <= 0:
                self.changes.clear()

    def enter(self, frame: FrameType, event: str, argument: Any) -> Any:
        return self.follow(frame, event, argument) if self.is_watched(frame) else None

    def is_watched(self, frame: FrameType) -> bool:
        """Return whether the frame runs user code that has source lines.

        Generated code, such as a dataclass's `__init__`, has none.
        """
        code = frame.f_code
        if code not in self.is_users:
            has_source = not code.co_filename.startswith("<")
            self.is_users[code] = has_source and origin_of(frame.f_globals) is Origin.USER
        return self.is_users[code]

    def follow(self, frame: FrameType, event: str, argument: Any) -> Any:
        """Handle a trace event: record the changes since the last event, and the current line."""
        try:
            if self.budget > 0:
                self.compare()
        except Exception:  # such as RecursionError, which must not reach the user's code
            self.budget = 0
        if event != "return":
            self.running = line_of(frame)
            return self.follow
        self.running = self.caller_of(frame)
        frame.f_trace = None  # a coroutine's frame outlives the call
        return None

    def caller_of(self, frame: FrameType) -> SourceLine | None:
        caller = frame.f_back
        # Stop at the handler's caller: the code that started the check may be the user's too.
        while caller and caller.f_globals.get("__name__") != roles.HANDLER_CALLER:
            if self.is_watched(caller):
                return line_of(caller)
            caller = caller.f_back
        return None

    def compare(self) -> None:
        before = self.contents
        self.contents = self.read_contents()
        if self.running is None:
            return
        for (path, holder), marks in self.contents.items():
            old = before.get((path, holder), marks)
            if marks != old:
                labels = (each for each in old | marks if old.get(each) != marks.get(each))
                self.changes += (
                    (path + each.removesuffix(ANY_KEY), self.running) for each in labels
                )

    def roots(self) -> Iterator[tuple[str, object, dict[str, Any]]]:
        """Yield (path, object, attributes by label) for each object at which the walk starts."""
        yield "", self.node, labelled_attributes(self.node)

    def read_contents(self) -> Contents:
        contents: Contents = {}
        visits: Counter[int] = Counter()
        queue = [(path, holder, parts, False) for path, holder, parts in self.roots()]
        for path, holder, parts, is_in_library in queue:  # the queue grows during the loop
            known = contents[path, address(holder)] = {}
            self.budget -= len(parts) + 1
            for label, part in parts.items():
                known[label] = mark(part)
                if type(part) in SCALARS or label == ANY_KEY or visits[address(part)] == MAX_PATHS:
                    continue
                visits[address(part)] += 1
                is_foreign = self.origin(part) is not Origin.USER and not is_container(part)
                # Do not follow references from one library object to another, since they all refer
                # to each other.
                if not (is_foreign and is_in_library) and (inner := self.parts(part)) is not None:
                    queue.append((path + label, part, inner, is_foreign or is_in_library))
        return contents

    def origin(self, value: object) -> Origin:
        kind = type(value)
        if kind not in self.origins:
            self.origins[kind] = module_origin(kind.__module__)
        return self.origins[kind]

    def parts(self, value: Any) -> dict[str, Any] | None:
        """Return a value's items or attributes by label; None if it is watched as a whole."""
        if is_a(value, dict | frozendict):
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
    """Records only the last line that has run, in `running`. It skips hidden files."""

    def __init__(self, node: object, hides_file: Callable[[str], bool]) -> None:
        super().__init__(node)
        self.hides_file = hides_file

    def follow(self, frame: FrameType, event: str, argument: Any) -> Any:
        # Ignore returns, or the last line would be the caller's, which only dispatches the message.
        if event == "line" and not self.hides_file(frame.f_code.co_filename):
            self.running = line_of(frame)
        return self.follow


class Marks(list[object]):
    """The results of `mark` for items that have no path of their own, such as those of a set."""


def mark(value: object) -> object:
    """Return a token that changes if the value is replaced: a scalar itself, or an address."""
    kind = type(value)
    if kind is float:
        return repr(value)  # NaN differs from itself
    return (kind, value) if kind in SCALARS or kind is Marks else address(value)


def is_plain(key: object) -> bool:
    if type(key) is int:
        return key.bit_length() < 1_000  # `repr` refuses an int with too many digits
    return all(map(is_plain, key)) if type(key) is tuple else type(key) in SCALARS


def is_container(value: object) -> bool:
    return is_a(value, (dict, frozendict, list, tuple, set, frozenset, deque, bytearray))


def labelled_attributes(value: object) -> dict[str, Any]:
    return {f".{name}": part for name, part in attributes(value).items()}


def line_of(frame: FrameType) -> SourceLine:
    return SourceLine(frame.f_code.co_filename, frame.f_lineno or frame.f_code.co_firstlineno)


def lines_changing(path: str, changes: list[tuple[str, SourceLine]]) -> list[SourceLine]:
    """Return the source lines that gave the value at `path` its present content.

    These are the last line that replaced the value or an enclosing object, and all later lines that
    changed the value in place.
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
