"""Format nodes and messages for display, with the user's own `__repr__` where there is one.

These texts must never be stored or compared. Traces and JSON use the fixed formats of
`nodes/objects/text.py` and `model/support/text.py` instead.

A mutable object arrives as a frozen copy made of nested tuples, called a *form*. Within it, a
`Term` encodes a value and a `Record` an object.
"""

from __future__ import annotations

import gc
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import fields
from enum import Enum
from io import StringIO
from itertools import pairwise
from time import thread_time
from types import FrameType
from typing import Any, NamedTuple
from weakref import WeakSet

from roamcheck.checker.support.text import escape_controls
from roamcheck.model.support.text import ADDRESS
from roamcheck.nodes.errors import Interruption
from roamcheck.nodes.objects.class_layout import class_layout
from roamcheck.nodes.objects.forms import LINK, MAPPING, OBJECT, Form, Record, Term
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.objects.text import FormPrinter, is_link, is_record
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.snapshot import Digested, Snapshot, node_class
from roamcheck.nodes.support.inspection import (
    contents_of,
    is_a,
    is_dataclass_type,
    stored_attribute,
)
from roamcheck.nodes.support.tracers import Tracing, is_leaving
from roamcheck.nodes.values.identity import SCALARS

from .published import message_kind, message_text
lazy from .paths import prefixes

MAX_REPR_SECONDS = 0.5  # of CPU time, so that a busy machine prints the same text
MAX_TEXT = 4_000  # the most characters kept of one value's repr
# A `__repr__` from these packages is not used. It lists the fields, as `ReadablePrinter` does, but
# prints enums as `<Status.READY: 1>` and leaves sets unsorted.
GENERIC_PACKAGES = {"roamcheck", "pydantic", "attr", "attrs", *sys.stdlib_module_names} - {
    "__main__"
}
INTERNAL = re.compile(r"__pydantic_\w+__|__fields_set__|__orig_class__")
USER_DICTS = ("__pydantic_extra__", "__pydantic_private__")  # dicts of the user's own attributes
PUNCTUATION = re.compile(r"""'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|[][(){}]|, """)
SLOW_CLASSES: WeakSet[type] = WeakSet()


class TooSlow(Interruption):
    """Interrupts a user's `__repr__`, even one that catches Exception."""


def call_safely(method: Callable[[Any], str], value: Any) -> str | None:
    """Return `repr` or `str` of a user's value, or None if that raises or is slow."""
    if type(value) in SLOW_CLASSES:
        return None
    deadline = thread_time() + MAX_REPR_SECONDS

    def watch(frame: FrameType, *_: Any) -> Any:
        if thread_time() > deadline and not is_leaving(frame):
            raise TooSlow
        return watch

    was_collecting = gc.isenabled()
    text = None
    # Discard what the method prints, which would corrupt output such as JSON.
    with redirect_stdout(StringIO()), redirect_stderr(StringIO()):
        try:
            gc.disable()  # a collection of a large heap would be blamed on the method
            with Tracing(watch):
                text = method(value)
        except Exception, SystemExit, TooSlow:  # a bad repr must not lose a counterexample
            pass
        finally:
            if thread_time() > deadline:
                SLOW_CLASSES.add(type(value))
            if was_collecting:
                gc.enable()
    return shown_text(text) if text else None


def shown_text(text: str) -> str:
    """Return a value's text cut to `MAX_TEXT`, without addresses and control characters."""
    return escape_controls(ADDRESS.sub("", text[:MAX_TEXT]))


def has_own_repr(kind: Any) -> bool:
    """Return whether the class's `__repr__` is hand-written, and not generated or generic."""
    owner = next(base for base in kind.__mro__ if "__repr__" in vars(base))
    method = getattr(kind.__repr__, "__wrapped__", kind.__repr__)
    code = getattr(method, "__code__", None)
    is_generated = code is not None and (
        code.co_filename.startswith("<attrs") or "__create_fn__" in method.__qualname__
    )
    module = getattr(method, "__module__", None) or owner.__module__
    return not is_generated and module.partition(".")[0] not in GENERIC_PACKAGES


def hidden_fields(kind: Any) -> set[str]:
    """Return the fields that a dataclass, attrs class or pydantic model has with `repr=False`."""
    declared = dict(stored_attribute(kind, "__pydantic_fields__", {}))
    declared |= {field.name: field for field in stored_attribute(kind, "__attrs_attrs__", ())}
    declared |= stored_attribute(kind, "__dataclass_fields__", {})
    return {name for name, field in declared.items() if field.repr is False}


class ReadablePrinter(FormPrinter):
    """Prints a form with the classes' own reprs, and without the internals of libraries."""

    def __init__(self, form: Form, references: References) -> None:
        super().__init__(form, references)
        self.path = ""  # the attribute path of the value that is being formatted
        # The record numbers of the shared objects already spelled out.
        self.printed: set[int] = set()
        self.is_complete = False  # whether to show even what a class's repr leaves out

    def format_at(self, path: str, term: Term) -> str:
        """Return the text of `term`, which is the value at the attribute path `path`.

        A shared object whose canonical path is elsewhere is shown as that path.
        """
        self.path = path
        self.printed = set()
        return self.format(term)

    def text(self, term: Term) -> str:
        canonical = self.listed_at.get(term[1]) if is_link(term) else None
        if canonical and self.path in prefixes(canonical) and term[1] not in self.printed:
            self.printed.add(term[1])
            return self.nested_text(self.follow(term))
        return super().text(term)

    def follow(self, term: Term) -> Term:
        """Return a link's record as the base class does, but a frozendict's in a dict's style.

        `FormPrinter` shows the pickled parts instead, by which stored traces name their steps.
        """
        term = super().follow(term)
        if is_record(term) and term[0] != MAPPING:
            _, name, content, names, values = term
            if self.kind(term).__repr__ is frozendict.__repr__ and content:
                match content[1]:  # the arguments of `__new__`: the class and a temporary dict
                    case (_, (_, table)) if is_link(table) and self.follow(table)[0] == MAPPING:
                        return MAPPING, name, self.follow(table)[2], names, values
        return term

    def kind(self, record: Record) -> Any:
        return self.references.resolve(record[1])

    def is_value(self, record: Record) -> bool:
        """Return whether an object is immutable, so that it is replaced and never changed."""
        kind = self.kind(record)
        config = stored_attribute(kind, "model_config", None)
        is_frozen_model = isinstance(config, dict) and bool(config.get("frozen"))
        return is_frozen_model or class_layout(kind).is_frozen or issubclass(kind, BaseException)

    def children(self, term: Term) -> list[tuple[str, Term]]:
        children = super().children(term)
        record = self.follow(term)
        if is_record(record) and record[0] == MAPPING:
            printer = ReadablePrinter(self.form, self.references)
            labels = [f"[{printer.format(key)}]" for key in record[2][1::2]]
            if len(set(labels)) == len(labels):
                for index, label in enumerate(labels):
                    children[index] = label, children[index][1]
        return children

    def fields(self, record: Record) -> dict[str, Term]:
        stored = super().fields(record)
        shown = {name: term for name, term in stored.items() if not INTERNAL.fullmatch(name)}
        for name in USER_DICTS:
            if is_record(mapping := self.follow(stored.get(name))) and mapping[0] == MAPPING:
                content = mapping[2]  # the default factory, then keys and values in turn
                shown |= zip(map(str, content[1::2]), content[2::2], strict=True)
        return shown

    def special_text(self, record: Record) -> str | None:
        return super().special_text(record) or self.own_text(record)

    def own_text(self, record: Record) -> str | None:
        """Return the class's own repr of an object, if it has one that can be trusted."""
        if self.is_complete or not has_own_repr(self.kind(record)):
            return None
        numbers = (n for n, other in enumerate(self.form[1:]) if other is record)
        root = next(((LINK, number) for number in numbers), record)
        try:
            copies = [thaw((root, *self.form[1:]), self.references) for _ in range(2)]
        except Exception:  # the object cannot be rebuilt, as with a generator
            return None
        # Reject a repr that shows a memory address, which is detected by printing two copies.
        first, second = (call_safely(repr, copy) for copy in copies)
        return first if first == second else None

    def record_text(self, record: Record) -> str:
        if record[0] == OBJECT and not self.is_complete:
            hidden = hidden_fields(self.kind(record))
            pairs = zip(record[3], record[4], strict=True)
            kept = {name: term for name, term in pairs if name.removeprefix(".") not in hidden}
            record = (*record[:3], tuple(kept), tuple(kept.values()))
        return super().record_text(record)


def printer_of(value: Any) -> ReadablePrinter | None:
    """Return a printer for a class node or a mutable message; None for any other value."""
    frozen = value.frozen() if is_a(value, Digested) else None
    return frozen and ReadablePrinter(*frozen)


def readable(value: Any) -> str:
    """Return the text of a node, message or timer, on one line. A string gets no quotes."""
    if message_kind(value):
        return message_text(value)
    if type(value) is str:
        return value
    str_method: Any = type(value).__str__
    has_str = not is_a(value, Digested) and str_method is not object.__str__
    return (has_str and call_safely(str, value)) or readable_repr(value)


def readable_repr(value: Any) -> str:
    """Return the value's hand-written repr if it has one, or else a text like `Class(field=…)`."""
    kind = type(value)
    if printer := printer_of(value):
        if is_a(value, Snapshot):
            return node_text(value, printer)
        return printer.format(printer.form[0])
    if kind in SCALARS:  # no user code runs, and `call_safely` is slow for a state's many items
        try:
            return shown_text(repr(value))
        except ValueError:  # repr refuses a huge integer
            return hex(value)
    if has_own_repr(kind) and (text := call_safely(repr, value)):
        return text
    if is_a(value, Enum):
        return f"{kind.__name__}.{value.name}" if value.name else f"{kind.__name__}({value.value})"
    if is_a(value, frozenset) and value:
        return f"frozenset({{{', '.join(sorted(map(readable_repr, value)))}}})"
    if is_a(value, frozendict) and value:
        items = (f"{readable_repr(k)}: {readable_repr(v)}" for k, v in contents_of(value))
        return f"{kind.__name__}({{{', '.join(items)}}})"
    if is_a(value, tuple) and not hasattr(kind, "_fields"):
        return f"({', '.join(map(readable_repr, value))}{',' * (len(value) == 1)})"
    if (names := field_names(value)) is not None:
        hidden = hidden_fields(kind)
        parts = (f"{n}={readable_repr(getattr(value, n, None))}" for n in names if n not in hidden)
        return f"{kind.__name__}({', '.join(parts)})"
    return call_safely(repr, value) or f"<{kind.__name__}>"


def field_names(value: Any) -> list[str] | None:
    """Return the fields of a dataclass, attrs instance or named tuple; None for other values."""
    if is_dataclass_type(type(value)):
        return [field.name for field in fields(value)]
    if stored_attribute(type(value), "__attrs_attrs__") is not None:
        return [field.name for field in value.__attrs_attrs__]
    return [*value._fields] if is_a(value, tuple) and hasattr(value, "_fields") else None


def node_text(node: Snapshot, printer: ReadablePrinter) -> str:
    root = printer.follow(printer.form[0])
    inside = ", ".join(f"{name}={text}" for name, text in node_attributes(node).items())
    return printer.own_text(root) or f"{node_class(node).__name__}({inside})"


def node_attributes(node: Snapshot) -> dict[str, str]:
    """Return the text of each attribute and running timer of a class node."""
    paths = node.displayed_paths()
    if (printer := printer_of(node)) is None:
        return dict(paths)
    for path, term in printer.walk():
        record = printer.follow(term)
        if is_link(term) and record[0] == OBJECT and not printer.is_value(record):
            printer.listed_at[term[1]] = path
    texts = {
        label.removeprefix("."): printer.format_at(label, term)
        for label, term in printer.children(printer.form[0])
    }
    # Hide `name` if `displayed_paths` omits it because it only repeats the node's name.
    if not any(prefixes(path)[0] == "name" for path in paths):
        texts.pop("name", None)
    # A library's base class may hide its own attributes, or list them after the user's.
    for name in stored_attribute(node.kind, "__not_shown__", ()):
        texts.pop(name, None)
    for name in stored_attribute(node.kind, "__shown_last__", ()):
        if name in texts:
            texts[name] = texts.pop(name)
    return texts | running_timers(node)


def running_timers(node: Snapshot) -> dict[str, str]:
    paths = node.displayed_paths()
    return {path: text for path, text in paths.items() if path.startswith("timer ")}


class Bracketed(NamedTuple):
    """The text of a container or an object, split into its opening, its items and its closing."""

    opening: str  # the text before the first item, as in "log=deque("
    items: list[str]
    closing: str


def bracketed(text: str) -> Bracketed | None:
    """Split a text such as "f(a, [b, c])" into "f(", its top-level items and ")".

    Return None if the text does not end in balanced brackets that contain an item.
    """
    depth = 0
    cuts: list[int] = []  # the offset at which each top-level item begins
    end = 0
    for token in PUNCTUATION.finditer(text):
        if token[0] in ("(", "[", "{"):
            depth += 1
            if depth == 1:
                cuts = [token.end()]
        elif token[0] in (")", "]", "}"):
            depth -= 1
            end = token.start()
        elif token[0] == ", " and depth == 1:
            cuts.append(token.end())
    # A user's repr need not have balanced brackets.
    if depth or not cuts or end <= cuts[0] or end != len(text) - 1:
        return None
    items = [text[start:stop].removesuffix(", ") for start, stop in pairwise([*cuts, end])]
    return Bracketed(text[: cuts[0]], items, text[end:])


def fold(text: str, width: int = 72) -> Iterator[str]:
    """Yield a value's text as lines. A text wider than `width` gets an indented line per item."""
    parts = bracketed(text) if len(text) > width >= 40 else None
    if parts is None:
        yield text
        return
    yield parts.opening
    for number, item in enumerate(parts.items, 1):
        *lines, last = fold(item, width - 3)
        yield from (f"  {line}" for line in (*lines, last + "," * (number < len(parts.items))))
    yield parts.closing
