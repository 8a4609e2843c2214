"""Warn if a property (a condition to check) reads data that handlers change outside the nodes.

Examples are a log, a mock, and a global that the user has declared `harmless`. Such an object is
not part of the model's state, so it mixes the effects of all executions tried so far. A property
whose result is cached does not even see it change. And a log stays empty, since a check hides the
handlers' output.

Sharing a cache with the handlers is fine, though. So if the property also writes to the object,
some of its calls are repeated (`trial.py`). It gets a warning only if a result differs.
"""

from __future__ import annotations

import logging
from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterator, Sequence
from io import StringIO
from queue import Queue
from types import CellType, ModuleType

from roamcheck.nodes.analysis.origins import module_origin, origin_of
from roamcheck.nodes.analysis.tracing import started_frames
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .functions import FunctionGuards
from .reachability import Scan
from .trial import Record, Trial
from .watches import AttributeWatch, GlobalsWatch, Watch, is_same

MAX_REPEATED = 200  # The most recorded calls of one property that are repeated.
NAMESPACES = (type, ModuleType, CellType)  # a change to these is an assignment to a variable


class FullScan(Scan):
    """A `Scan` that also enters `harmless` variables and the objects that collect log records.

    If `names` is given, the scan skips code. On plain objects, it then follows only those
    attributes.
    """

    def __init__(
        self, names: Collection[str] | None = None, lazy_beyond: Sequence[object] | None = None
    ) -> None:
        super().__init__(lambda path: False, follows_code=names is None, lazy_beyond=lazy_beyond)
        self.names = names

    def is_named(self, name: str) -> bool:
        return self.names is None or name in self.names

    def visit_data(self, path: str, value: object) -> None:
        kind = type(value)
        if issubclass(kind, logging.Handler | logging.Filter):
            watch = AttributeWatch(path, value, vars)
            self.watches.append(watch)
            self.queue.extend(watch.members())
        elif issubclass(kind, logging.Logger):
            if self.is_named("handlers"):
                self.queue.extend((path, handler) for handler in vars(value)["handlers"])
        elif kind.__name__ == "LogCaptureFixture":  # pytest's `caplog`
            self.queue.append((path, getattr(value, "handler", None)))
        elif self.names is not None and is_plain_object(value):
            watch = AttributeWatch(path, value, vars)
            self.watches.append(watch)
            self.queue.extend(part for part in watch.members() if self.is_named(last_name(part[0])))
        else:
            super().visit_data(path, value)


def is_plain_object(value: object) -> bool:
    """Return whether a value has a `__dict__`, and only classes of the user or of a library."""
    kinds = type(value).__mro__[:-1]
    is_own = all(module_origin(kind.__module__).is_checked for kind in kinds)
    return is_own and type(value).__dictoffset__ != 0


def log_sinks() -> Iterator[object]:
    """Yield the objects in which the installed logging handlers would collect records."""
    for logger in (logging.root, *logging.root.manager.loggerDict.values()):
        for handler in (*getattr(logger, "handlers", ()), *getattr(logger, "filters", ())):
            yield handler
            scan = FullScan()
            scan.add("", (handler, type(handler)))
            for value in scan.visited.values():
                # Yield only empty containers. A full one is probably a constant of the logging
                # handler's code.
                is_container = type(value) in (list, dict, set, deque, defaultdict, Counter)
                if is_a(value, StringIO | Queue) or (is_container and not value):
                    yield value


class OutsideReads:
    """Finds the properties under `guards` that read a log or a changed `harmless` object.

    It must be created before the search, to record the first contents of what they can reach.
    """

    def __init__(self, guards: FunctionGuards) -> None:
        self.guards = guards
        # Detecting a change to a `harmless` variable needs its earlier contents. So if there is
        # such a variable, scan even large libraries right now. Logs need no earlier contents.
        self.scan = FullScan(lazy_beyond=None if guards.shared.harmless else guards.kinds)
        for function in guards.kinds:
            self.scan.add("", function)
        # Add what only the guards' scan found: the members of node classes that properties name.
        for watch in guards.shared.scan.watches:
            if id(watch.target) not in self.scan.visited and not isinstance(watch, GlobalsWatch):
                self.scan.add_variable(watch.path, watch.target)
                self.scan.finish()
        self.sinks = {id(sink) for sink in log_sinks()}
        self.found: dict[object, CodedWarning] = {}  # by property

    def warnings(self) -> list[CodedWarning]:
        for code, namespace in self.guards.used_library_code() if self.sinks else ():
            if id(code) not in self.scan.code:
                self.scan.add_running(code, namespace)
        changed = [w for w in self.scan.watches if self.is_written(w)]
        calls: dict[object, list[Record]] = {}
        for record in self.guards.trial.records if changed else ():
            calls.setdefault(record.where, []).append(record)
        for label in [label for label in calls if label not in self.found]:
            records = calls[label][:: 1 + len(calls[label]) // MAX_REPEATED]
            if (name := self.dependency(records, changed)) is not None:
                self.found[label] = CodedWarning(
                    Code.PROPERTY_STATE,
                    f"{label} reads {short_name(name)}, which handlers may write to but is no part"
                    " of the state, so its verdict cannot be trusted; record that in a node or a"
                    " monitor",
                    subject=str(label),
                )
        return [*self.found.values()]

    def is_written(self, watch: Watch) -> bool:
        """Return whether the watched object is a log, or has a change that was declared `harmless`.

        The purity guards handle all other changes.
        """
        if id(watch.target) in self.sinks:
            return True
        shared = self.guards.shared
        return any(
            shared.is_harmless(path) or shared.is_in_harmless_object(watch.target)
            for path, _ in (watch.changes() if shared.harmless else ())
        )

    def dependency(self, records: list[Record], changed: Sequence[Watch]) -> str | None:
        """Return the name of a changed object on which the recorded calls may depend, or None."""
        with started_frames() as frames:
            for record in records:
                record.is_repeatable()
        codes = {frame.f_code for frame in frames if origin_of(frame.f_globals).is_checked}
        names = {n for c in codes for n in (*c.co_names, *c.co_freevars, *c.co_varnames)}
        used = dict(self.used(changed, names))
        if not used:
            return None
        trial = Trial()
        trial.records = records
        trial.changed = [*used]
        if trial.first_failure([trial]) is not None:
            return next(iter(used.values()))
        filled = written_by(records, [*used])
        return next((name for watch, name in used.items() if watch not in filled), None)

    def used(self, changed: Sequence[Watch], names: set[str]) -> Iterator[tuple[Watch, str]]:
        """Yield (watch, variable) for each changed object that code can read through `names`."""
        for watch in changed:
            if isinstance(watch, GlobalsWatch) or is_a(watch.target, NAMESPACES):
                yield from ((watch, path) for path in named_changes(watch, names))
        for path, value in self.scan.variables:
            if last_name(path) in names:
                parts = FullScan(names)
                parts.add(path, value)
                addresses = {id(part.target) for part in parts.watches}
                for watch in changed:
                    is_unread = is_plain_object(watch.target) and not named_changes(watch, names)
                    if id(watch.target) in addresses and not is_unread:
                        yield watch, path


def named_changes(watch: Watch, names: set[str]) -> list[str]:
    return [path for path, _ in watch.changes() if last_name(path) in names]


def short_name(path: str) -> str:
    """Return a variable's dotted path for messages, or only the name of a closure variable."""
    return last_name(path) if "<" in path else path


def last_name(path: str) -> str:
    return path.rpartition(".")[2]


def written_by(records: Sequence[Record], watches: Sequence[Watch]) -> list[Watch]:
    """Repeat the recorded calls, and return the watches whose objects the calls change.

    The objects are first reset to their original contents, and are put back afterwards.
    """
    latest = [watch.contents() for watch in watches]
    try:
        for watch in watches:
            watch.restore(watch.recorded)
        before = [watch.contents() for watch in watches]  # not every object can be restored
        for record in records:
            record.is_repeatable()
        return [w for w, old in zip(watches, before, strict=True) if not is_same(old, w.contents())]
    finally:
        for watch, contents in zip(watches, latest, strict=True):
            watch.restore(contents)
