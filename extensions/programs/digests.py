"""Compute the hashes by which a stored trace identifies the states of an asyncio program.

The search represents a state as a *form*: a tuple with one `Record` per object. A form names the
classes and fields of our runtime: the event loop, sockets and disk. If trace files stored the
form's hash, renaming any of those would break the files. So they store hashes of two summaries:

* The portable summary covers the program's attributes, and is the same in every version of Python.
* The detailed summary adds the variables of the user's coroutines, the user's globals, and the
  contents of written files. It shows whether an edited model still behaves alike. It is also used
  to sort the outcomes of a step.

Neither summary may contain a name defined in this package. An object of the runtime is reduced to a
fixed `Label`, or to nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import FunctionType
from typing import override

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, is_user_code, module_name, module_origin
from roamcheck.nodes.objects.adapters import FRAMES
from roamcheck.nodes.objects.forms import LINK, MAPPING, REFERENCE, TUPLE, Record, Term, digest
from roamcheck.nodes.objects.portable import MAX_DEPTH, PROGRAM_FIELDS, Label, Summarizer
from roamcheck.programs.disk.files import FileIO
from roamcheck.programs.disk.tree import Inode
from roamcheck.programs.kinds import OWN_ATTRIBUTES, is_program_class
from roamcheck.programs.runtime.jobs import Job
from roamcheck.programs.runtime.loop import Loop
from roamcheck.programs.runtime.settings import Settings
from roamcheck.programs.runtime.time import stand_ins

LABELS: dict[type, Label] = {
    Loop: Label.LOOP,
    Settings: Label.SETTINGS,
    Job: Label.JOB,
    FileIO: Label.FILE,
    stand_ins.Instant: Label.INSTANT,
    stand_ins.Elapsed: Label.ELAPSED,
    stand_ins.FloatDuration: Label.FLOAT_DURATION,
    stand_ins.IntDuration: Label.INT_DURATION,
    stand_ins.Timestamp: Label.TIMESTAMP,
    stand_ins.IntTimestamp: Label.INT_TIMESTAMP,
}
# If the runtime subclasses a class from these modules, the base class's name is the label.
IMITATED_MODULES = ("_asyncio", "_pyio", "sqlite3")
STORED_SETTINGS = 5  # only this many leading fields of `Settings` enter a digest
# Maps `Program`'s own attributes to their names in a digest. Digests omit an attribute that has no
# name in `PROGRAM_FIELDS`.
STORED_ATTRIBUTES = dict(zip(OWN_ATTRIBUTES, PROGRAM_FIELDS, strict=False))
SQLITE_MAGIC = b"SQLite format 3\0"
SQLITE_HEADER = 100  # the header's length in bytes; it includes the library's version


class ProgramSummarizer(Summarizer):
    """Computes the portable summary."""

    @override
    def label(self, name: str) -> str:
        """Return the stable label of the class, function or constant that a form calls `name`."""
        item = self.references.resolve(name)
        if not is_runtime(item):
            return super().label(name)
        if isinstance(item, type):
            if item in LABELS:
                return LABELS[item].value
            if (base := item.__bases__[-1]).__module__ in IMITATED_MODULES:
                return str(vars(item).get("_stored_label", base.__name__))
        self.has_all_names = False
        return ""

    @override
    def record(self, record: Record, depth: int) -> Term:
        """Summarize one object, down to `depth` further levels, without the runtime's fields."""
        style, name, content, names, values = record
        kind = self.references.resolve(name)
        if kind is Settings:  # a new setting must not change stored digests
            content = content[: len(content) - len(Settings._fields) + STORED_SETTINGS]
        elif is_runtime(kind):
            return self.label(name)
        elif is_program_class(kind):
            # Rename `Program`'s own attributes to their stored names, and drop those without one.
            stored = {
                STORED_ATTRIBUTES.get(attribute, attribute): value
                for attribute, value in zip(names, values, strict=True)
                if attribute in STORED_ATTRIBUTES or attribute not in OWN_ATTRIBUTES
            }
            names = stored.keys()
            values = stored.values()
        elif self.sorts_classes and is_of_library(kind):
            values = map(self.with_sorted_classes, values)
        return super().record((style, name, content, names, values), depth)

    def with_sorted_classes(self, term: Term) -> Term:
        """Sort `term` if it is a tuple of classes, and otherwise return it unchanged.

        Classes hash by address, so redis-py's `tuple(set(errors))` differs between processes.
        """
        if type(term) is tuple and term[0] == TUPLE and all(map(self.is_class, term[1])):
            return TUPLE, tuple(sorted(term[1]))
        return term

    def is_class(self, term: Term) -> bool:
        is_reference = type(term) is tuple and term[0] == REFERENCE
        return is_reference and isinstance(self.references.resolve(term[1]), type)


class DetailedSummarizer(ProgramSummarizer):
    """Computes the detailed summary."""

    @override
    def summary(self) -> str:
        # Sort and deduplicate, since the order and number of records depend on the runtime's
        # layout.
        details = {digest(part) for record in self.form[1:] for part in self.details(record)}
        return digest((super().summary(), *sorted(details)))

    @override
    def record(self, record: Record, depth: int) -> Term:
        """Summarize one object. Omit a library's object, whose caches depend on earlier runs."""
        if is_of_library(self.references.resolve(record[1])):
            return ""
        return super().record(record, depth)

    def details(self, record: Record) -> Iterator[Term]:
        """Yield the user's data in one object, if that is a coroutine, a file or the loop."""
        _, name, content, names, values = record
        kind = self.references.resolve(name)
        if kind in FRAMES and self.runs_user_code(content):
            yield names, *(self.term(value, MAX_DEPTH) for value in values)
        elif kind is Inode:
            for data in content:
                if type(data) is bytes:
                    # SQLite's header has its version, which differs between machines.
                    yield data[SQLITE_HEADER:] if data.startswith(SQLITE_MAGIC) else data
        elif kind is Loop:  # one of its dicts has the changed globals
            for style, _, entries, *_ in self.linked_records(values):
                if style == MAPPING:  # the default factory, then keys and values in turn
                    for key, value in zip(entries[1::2], entries[2::2], strict=True):
                        # The user's globals have keys such as "<model 0>.COUNT".
                        if type(key) is str and key.startswith("<model"):
                            yield key.partition(".")[2], self.term(value, MAX_DEPTH)

    def runs_user_code(self, content: tuple[Term, ...]) -> bool:
        """Return whether a frame runs the user's code. The first function in `content` decides."""
        for part in content:
            if type(part) is tuple and part[0] == REFERENCE:
                function = self.references.resolve(part[1])
                return type(function) is FunctionType and is_user_code(function)
            for _, name, closure, *_ in self.linked_records((part,)):
                if self.references.resolve(name) is FunctionType:
                    # A closure's first part is the name of its code. That name has a "module:"
                    # prefix only for a library's code.
                    return ":" not in closure[0][1]
        return False

    def linked_records(self, terms: tuple[Term, ...]) -> list[Record]:
        return [self.form[term[1] + 1] for term in terms if type(term) is tuple and term[0] == LINK]


def is_of_library(kind: object) -> bool:
    return module_origin(module_name(kind)) is Origin.LIBRARY and not is_program_class(kind)


def is_runtime(item: object) -> bool:
    definition = item if type(item) is FunctionType or issubclass(type(item), type) else type(item)
    return module_name(definition).startswith(roles.PROGRAMS)
