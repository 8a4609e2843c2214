"""Format a saved node or message for display, as in a counterexample.

The text of a form resembles `repr`, but has no addresses and runs no user's `__repr__`.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from types import BuiltinMethodType, CellType, FunctionType, MethodType, MethodWrapperType

from roamcheck.nodes.counting import Symbolic
from roamcheck.nodes.support.inspection import stored_attribute, tuple_fields
from roamcheck.nodes.support.records import record

from .class_layout import CACHED_HASH, PYTHON_VALUE_MODULES, class_layout, package
from .forms import (
    BOOL,
    DOUBLE,
    ENUM,
    FLOAT,
    LINK,
    MAPPING,
    NATIVE,
    OBJECT,
    OPAQUE,
    RECORD_LENGTH,
    REFERENCE,
    SEQUENCE,
    SET,
    TUPLE,
    Form,
    Record,
    Term,
    UnsupportedState,
    digest,
    links,
    subterms,
)
from .references import References
from .thawing import thaw
from .traversal import FreezeOptions, run_freezer

MAX_DEPTH = 24  # Parts that are nested more deeply are printed as "…".
MAX_OBJECTS = 2_000  # The most objects that one formatted value shows.
MAX_DECIMAL_BITS = 2_000
QUALIFIER = re.compile(r"^[\w.?]+:|[\w.<>]*<locals>\.")
PRINTABLE_MODULES = ("datetime", "decimal", "re", "array", *PYTHON_VALUE_MODULES)
BRACKETS = {list: "[{}]", dict: "{{{}}}", set: "{{{}}}", tuple: "({})"}


@record(frozen=True)
class Verbatim:
    """A placeholder that prints as `text`, for a value that is only displayed."""

    text: str
    serial: int = 0  # tells apart the keys of a dict that print alike


def format_form(form: Form, references: References) -> str:
    """Return a frozen value as one line."""
    return FormPrinter(form, references).format(form[0])


def paths(form: Form, references: References) -> dict[str, str]:
    """Flatten a form into {path: text}, with a path such as `streams[1].state` for each leaf.

    If several paths lead to one object, its parts are listed under the shortest path only.
    """
    printer = FormPrinter(form, references)
    for path, term in printer.walk():
        # A link is (LINK, record number). The walk meets each object first by its shortest path.
        if is_link(term) and printer.is_expanded(term):
            printer.listed_at[term[1]] = path
    return {path.removeprefix("."): text for path, text in printer.leaves("", form[0], 0)}


def path_to(record: Record, form: Form, references: References) -> str:
    """Return the shortest path to a record of `form`, such as `.x['z']`."""
    printer = FormPrinter(form, references)
    parts = printer.walk(is_exhaustive=True)
    return next((path for path, term in parts if printer.follow(term) is record), "")


def is_link(term: Term) -> bool:
    return type(term) is tuple and term[0] == LINK


def is_record(term: Term) -> bool:
    return type(term) is tuple and len(term) == RECORD_LENGTH


def short_name(name: str) -> str:
    """Return a reference's name without its module and enclosing functions."""
    return printable(QUALIFIER.sub("", name))


def printable(text: str) -> str:
    return text if text.isprintable() else repr(text)


class FormPrinter:
    """A formatter for the parts of one form.

    `references` resolves the names of classes and constants. The *canonical path* of a shared
    object is the one path under which its parts are listed.
    """

    def __init__(self, form: Form, references: References) -> None:
        self.form = form
        self.references = references
        self.listed_at: dict[int, str] = {}  # the canonical paths, by record number
        self.ancestors: list[Record] = []  # the records being formatted, to detect cycles
        self.remaining = MAX_OBJECTS  # how many more objects the current text may show

    def follow(self, term: Term) -> Term:
        """Return the record to which a link refers, or any other term as it is."""
        return self.form[term[1] + 1] if is_link(term) else term

    def walk(self, is_exhaustive: bool = False) -> Iterator[tuple[str, Term]]:
        """Yield each part of the form once, with its path, in breadth-first order.

        A value that is printed on one line, such as a set, is entered only if `is_exhaustive`.
        """
        queue = deque([("", self.form[0], 0)])
        seen = set()
        while queue:
            path, term, depth = queue.popleft()
            if is_link(term):
                if term in seen:
                    continue
                seen.add(term)
            yield path, term
            if is_exhaustive or (depth < MAX_DEPTH and self.is_expanded(term)):
                queue += [(path + label, part, depth + 1) for label, part in self.children(term)]
            # Enter the built-in content, record[2]. Parts such as dict keys have no label, so they
            # get their container's path.
            if is_exhaustive and is_record(record := self.follow(term)):
                queue += [(path, part, depth + 1) for part in record[2] if type(part) is tuple]

    def leaves(self, path: str, term: Term, depth: int) -> Iterator[tuple[str, str]]:
        """Yield (path, text) for each leaf of a term.

        A shared object counts as a leaf if its parts are listed under another path.
        """
        record = self.follow(term)
        if is_link(term) and self.listed_at.get(term[1], path) != path:
            yield path, self.format(term)
        elif depth < MAX_DEPTH and self.is_expanded(term):
            # record[0] is the style and record[1] the class name. A generator or a nested object
            # gets a heading line before its parts.
            if record[0] == OPAQUE:
                yield path, self.format(record)
            elif record[0] == OBJECT and path:
                yield path, f"{short_name(record[1])}(…)"
            for label, part in self.children(term):
                yield from self.leaves(path + label, part, depth + 1)
        # Yield the value as one line. Skip it if it is the root (empty path) and an object without
        # attributes.
        elif path or not is_record(record) or record[0] != OBJECT:
            yield path, self.format(record)

    def is_expanded(self, term: Term) -> bool:
        """Return whether a value is listed part by part, and not as one text."""
        term = self.follow(term)
        if type(term) is not tuple:
            return False
        # term[0] is the tag or style. In a record, 1 is the class, 2 the content, 3 the attribute
        # names.
        if term[0] in (TUPLE, SEQUENCE):  # expanded only if it holds an expanded object
            parts = map(self.follow, subterms(term[1] if term[0] == TUPLE else term[2]))
            return any(part[0] in (OBJECT, OPAQUE) and self.is_expanded(part) for part in parts)
        if term[0] == OBJECT:  # expanded if it has attributes, and is mutable or the root
            layout = class_layout(self.references.resolve(term[1]))
            is_value = layout.is_frozen or issubclass(layout.kind, BaseException)
            return bool(term[3]) and (not is_value or term is self.follow(self.form[0]))
        return term[0] in (MAPPING, OPAQUE) and bool(term[2][1:] or term[3])  # if not empty

    def children(self, term: Term) -> list[tuple[str, Term]]:
        """Return a term's items and attributes, each with a label such as "[0]" or ".x"."""
        term = self.follow(term)
        if not is_record(term):
            items = term[1] if type(term) is tuple and term[0] == TUPLE else ()
            return [(f"[{index}]", item) for index, item in enumerate(items)]
        style, _, content, _, _ = term
        parts = dict(self.children((TUPLE, content[1:]))) if style == SEQUENCE else {}
        if style == MAPPING:
            printer = FormPrinter(self.form, self.references)  # labels ignore `listed_at`
            for key, item in zip(content[1::2], content[2::2], strict=True):
                label = f"[{printer.format(key)}]"
                # Different keys may print alike, so a repeated label gets a number.
                parts[f"{label}#{len(parts) + 1}" if label in parts else label] = item
        return [*parts.items(), *((f".{name}", part) for name, part in self.fields(term).items())]

    def fields(self, record: Record) -> dict[str, Term]:
        """Return a record's attributes by name, with a dataclass's fields in declaration order."""
        # Positions 3 and 4 hold the names and the values. The name of a slot starts with a dot.
        names = [printable(name.removeprefix(".")) for name in record[3]]
        stored = dict(zip(names, record[4], strict=True))
        stored.pop(CACHED_HASH, None)
        declared = stored_attribute(self.references.resolve(record[1]), "__match_args__", ())
        return {name: stored[name] for name in declared if name in stored} | stored

    def format(self, term: Term) -> str:
        """Return a term as one line that shows at most MAX_OBJECTS objects."""
        self.remaining = MAX_OBJECTS
        return self.text(term)

    def text(self, term: Term) -> str:
        """Return a term as one line, and count its objects against `self.remaining`."""
        if type(term) is not tuple:
            # repr() refuses an integer with too many digits.
            is_huge = type(term) is int and term.bit_length() > MAX_DECIMAL_BITS
            return hex(term) if is_huge else repr(term)
        tag = term[0]
        if tag in (BOOL, FLOAT):
            return repr(bool(term[1]) if tag == BOOL else DOUBLE.unpack(term[1])[0])
        if tag == REFERENCE:
            return self.reference_text(term[1])
        if tag == ENUM:
            # The term is (ENUM, class name, member name or flags). Flags may have no name.
            member = thaw((term,), self.references)._name_
            return short_name(term[1]) + (f".{printable(member)}" if member else f"({term[2]})")
        # The object is listed elsewhere, so give its path.
        if tag == LINK and term[1] in self.listed_at:
            return f"<self{self.listed_at[term[1]]}>"
        return self.nested_text(self.follow(term))

    def reference_text(self, name: str) -> str:
        """Return the name of a class, function or global, or the value of a frozen constant."""
        value = self.references.resolve(name)
        if issubclass(type(value), Symbolic):
            # Hide a counter's value. Otherwise the report on unbounded states would list it as
            # growing.
            return "counter"
        layout = self.references.describe(type(value))[0]
        if (
            layout.is_program
            or id(value) in self.references.terms
            or not (layout.is_frozen and layout.has_identity)
        ):
            return short_name(name)
        options = FreezeOptions(copies_containers=True, copies_frozen=True)
        return format_form(run_freezer(value, self.references, options)[1], self.references)

    def nested_text(self, term: Term) -> str:
        """Format a tuple or record, or elide it if it is cyclic, too deep or over the budget."""
        self.remaining -= 1
        is_cycle = any(term is ancestor for ancestor in self.ancestors)
        if is_cycle or self.remaining < 0 or len(self.ancestors) >= MAX_DEPTH:
            return "…"
        self.ancestors.append(term)
        if term[0] == TUPLE:
            text = f"({', '.join(map(self.text, term[1]))}{',' * (len(term[1]) == 1)})"
        else:
            text = self.special_text(term) or self.record_text(term)
        self.ancestors.pop()
        return text

    def special_text(self, record: Record) -> str | None:
        """Format functions, generators and standard values. Return None for anything else."""
        style, name, content, _, _ = record
        kind = self.references.resolve(name)
        if style == OPAQUE:
            # A generator's content begins with the offset of its last instruction.
            has_position = content and type(content[0]) is int
            position = f" at instruction {content[0]}" if has_position else ""
            return f"<{short_name(name)}{position}>"
        if kind is Verbatim:
            return printable(str(self.fields(record)["text"]))
        if kind is FunctionType:  # the content is (code, name, qualified name, ..., closure)
            variables = ", ".join(map(self.text, content[-1][1])) if content[-1] else ""
            return f"<function {short_name(content[2])}{variables and ' with '}{variables}>"
        if kind is CellType and content:
            return self.text(content[0])
        # The content is (function, receiver); for a built-in method, (receiver, name, class).
        if kind is MethodType:
            return f"<method {self.text(content[0])} of {self.text(content[1])}>"
        if kind in (BuiltinMethodType, MethodWrapperType):
            return f"<method {content[1]} of {self.text(content[0])}>"
        if package(kind) == "random":
            return f"<{short_name(name)} in state {digest(content)[:8]}>"
        is_printable = package(kind) in PRINTABLE_MODULES or kind in (range, complex)
        # Rebuild a standard value such as a date, to get its repr. That is impossible if its record
        # links to other records.
        if style == NATIVE and is_printable and not links(record):
            with suppress(UnsupportedState):
                return repr(thaw((record,), self.references))
        return None

    def record_text(self, record: Record) -> str:
        """Format a record as a literal such as `[1, 2]`, or as a call such as `Vote(term=1)`."""
        style, name, content, _, _ = record
        kind = self.references.resolve(name)
        fields = self.fields(record)
        # Show an exception as the call that creates it, with `args` as positional arguments.
        if issubclass(kind, BaseException):
            fields.pop("__suppress_context__", None)
            arguments = fields.pop("args", (TUPLE, ()))
            content = arguments[1] if arguments[0] == TUPLE else (arguments,)
        # The content of a pickled value is (constructor, arguments, state, items, pairs).
        is_pickled = style != MAPPING and class_layout(kind).adapter.is_reduced
        if is_pickled and content[1:] and content[1][0] == TUPLE:
            # Show the constructor's arguments, and whichever other pickled parts are not empty.
            others = [part for part in content[2:] if part not in (None, (TUPLE, ()))]
            content = (*content[1][1], *others)
        if style in (SEQUENCE, MAPPING):
            content = content[1:]  # without the maximum length or default factory
        items = [*map(self.text, content)]
        if style == MAPPING:
            items = [f"{key}: {item}" for key, item in zip(items[::2], items[1::2], strict=True)]
        # An empty set has no literal, since `{}` is a dict.
        if kind in BRACKETS and (items or kind is not set):
            return BRACKETS[kind].format(", ".join(items))
        if style == SEQUENCE and len(tuple_fields(kind)) == len(items):  # a NamedTuple
            items = [f"{kind._fields[index]}={item}" for index, item in enumerate(items)]
        elif items and style in (SEQUENCE, MAPPING, SET):
            items = [BRACKETS[list if style == SEQUENCE else set].format(", ".join(items))]
        items += [f"{field}={self.text(part)}" for field, part in fields.items()]
        return f"{short_name(name)}({', '.join(items)})"
