"""Find the globals that checked programs change, and give each program its own version of them.

All programs run in one interpreter, yet each must see only its own changes. Copying every global of
every library would be too slow. So a global stays shared until a step changes it, and then becomes
owned. From then on, `applied` swaps a program's version in for each step, and out again. A global
listed in the model's `harmless` setting may change, and stays shared.

To notice changes, `scan` keeps a `Watch`, a shallow copy, of each object that the code can reach.
All watches are compared after each new step, so the first step that changes a global is caught.
Only that step is run again. States do not depend on when a global became owned, so `replay` and
the sampler need no list of owned globals.

A program stores only the versions that differ from the initial value, in the dict `changed`, which
is part of its state. A second dict, `kept`, has data that must last but is not compared. The keys
of both are labels such as "app.SESSIONS".

Invariants:

* Between steps, `running` is None, and every global has the initial value.
* During a step, only the versions of the program `running` are swapped in.
* An owned global stays owned, for all programs.
"""

from __future__ import annotations

import re
import sys
from _thread import get_ident
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import Context, ContextVar
from functools import cached_property, partial
from itertools import islice
from operator import call
from types import CodeType
from typing import Any, Protocol, override

from roamcheck.model.classes.packets import is_immutable
from roamcheck.nodes.analysis.origins import Origin, is_user_code, module_origin, top_level
from roamcheck.nodes.guards.printed import is_global_printed
from roamcheck.nodes.guards.reachability import CachedFunction, is_declaration
from roamcheck.nodes.guards.shared_state import SharedState
from roamcheck.nodes.guards.watches import (
    UNSET,
    AttributeWatch,
    Watch,
    is_same,
    is_stand_in,
    native_base,
    touched,
)
from roamcheck.nodes.support.inspection import is_a, stored_attribute
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.refusals import RUNNING
from roamcheck.programs.sealing import SealedGlobals, take_finalizers
lazy from roamcheck.programs.runtime.loop import Loop

from .caches import LibraryCaches, has_known_layout, may_hold_state
from .classes import StepClasses
from .loggers import Loggers
from .real_times import WARNING, real_times
from .variables import Cache, Environment, Global, Store, Variable, changed_global, native_variable

# Matches an address, possibly shortened, in the `repr` of a dict key within a path.
ADDRESS = re.compile(r"(0x|\.\.\.x?)[0-9a-f]+(?=>)")
ASYNCIO = frozenset({"asyncio", "_asyncio"})
FINALIZERS = "finalizers of sealed packages"  # a label in `kept`
# Programs get deterministic versions of these modules. Other nodes get the real modules.
SERVED_MODULES = frozenset({"time", "random", "secrets", "uuid"})


class ProgramNode(Protocol):
    """What this package needs of a `Program`: the loop, which stores its changed globals."""

    _loop: Loop


class ImportAlarm:
    """An entry for `sys.meta_path` that finds nothing, and calls `ring` before the first import."""

    def __init__(self, ring: Callable[[], object]) -> None:
        self.ring = ring
        self.has_rung = False
        self.thread = get_ident()  # the imports of other threads do not count

    def find_spec(self, *_: object, **__: object) -> None:
        if not self.has_rung and get_ident() == self.thread:
            self.has_rung = True
            self.ring()


class OwnGlobals(SharedState):
    """The globals of a network with programs. Swaps each program's own versions in and out.

    A program's versions are in `Loop.globals`, by label.
    """

    def __init__(self, kinds: list[object], *arguments: Any) -> None:
        """Scan from the node classes `kinds`, and own `os.environ` from the start.

        `modelled` names the packages that these nodes can use without becoming nondeterministic.
        """
        are_programs = all(is_program_class(kind) for kind in kinds)
        self.modelled = ASYNCIO | SERVED_MODULES if are_programs else ASYNCIO
        if are_programs:  # programs use libraries too much to watch every cached result
            self.cache_origins = (Origin.USER,)
        self.library_caches = LibraryCaches()
        self.owned: dict[str, Global] = {}  # by label
        self.sealed_labels: set[str] = set()  # the globals inside objects of sealed packages
        self.keys: set[tuple[int, str | None]] = set()  # (id(target), name) of each owned global
        self.changers = defaultdict[str, set[str]](set)  # by label, the nodes that changed it
        self.changed_harmless: dict[str, None] = {}  # the paths that were seen to change
        self.running: ProgramNode | None = None  # the program whose versions are swapped in
        self.is_outdated = False  # whether an import has changed what programs start from
        self.is_undiscovered = False  # whether the running step has changed a shared global
        self.watches_seen = 0  # how many of the scan's watches `update` has looked at
        self.is_clock_read = False  # by any program
        self.missing_modules: dict[tuple[str, ...], str] = {}  # see `import_unless_missing`
        self.modules = len(sys.modules)  # the count when imports were last accepted
        self.unswappable: list[Watch] = []  # the watches with a change that no program can own
        self.loggers = Loggers()
        self.has_stepped = False  # whether any program has been swapped in
        super().__init__(kinds, *arguments)
        if not self.is_harmless(Environment.label):
            self.own(Environment.label, Environment())

    # ---- swapping --------------------------------------------------------------------------------

    @contextmanager
    def applied(self, program: ProgramNode | None) -> Iterator[None]:
        """Swap in `program`'s versions of the globals for this context, then store its changes.

        With None, the globals have the initial values. Contexts may nest.
        """
        outer = self.running
        # Swap with the guards' hook off, since that hook could call `suspended`
        # while a swap is half done.
        unguarded = call if RUNNING.effects is None else RUNNING.effects.unguarded
        unguarded(self.switch_to, program)
        try:
            yield
        finally:
            unguarded(self.switch_to, outer)

    def switch_to(self, program: ProgramNode | None) -> None:
        """Put the running program's versions away, and bring in those of `program`, if any."""
        try:
            if self.running is not None:
                self.swap_out()
            if program is not None:
                self.swap_in(program)
        except BaseException:  # Ctrl-C
            self.reset()
            raise

    def reset(self) -> None:
        """Give all globals the initial values, even if a swap was interrupted halfway."""
        self.running = None
        for each in self.owned.values():
            each.reset()

    def recover(self) -> None:
        """Clean up after a step that was interrupted just as it began or ended."""
        if self.running is not None:
            self.reset()

    def swap_in(self, program: ProgramNode) -> None:
        """Move a program's versions from its loop into the real globals.

        The program may now change, so drop the cache of what properties can read from it.
        """
        remains = COPIES.hold(program)
        remains.shared = self
        remains.reads.clear()
        self.running = program
        self.has_stepped = True
        changed = vars(remains.loop).pop("globals", {})
        remains.loop.finalizers.update(remains.globals.pop(FINALIZERS, ()))
        for each in self.owned.values():
            each.swap_in(changed, remains.globals)

    def swap_out(self) -> None:
        """Move the running program's versions into its loop, and restore the initial values."""
        program, self.running = self.running, None
        changed: Store = {}
        remains = COPIES.hold(program)
        for each in self.owned.values():
            each.swap_out(changed, remains.globals)
        if met := self.scan.sealed_met:
            remains.globals[FINALIZERS] = take_finalizers(remains.loop.finalizers, met)
        self.store(program, changed)
        self.is_clock_read = self.is_clock_read or remains.loop.clock.readings.may_be_read()

    def store(self, program: object, changed: Store) -> None:
        """Add changed globals to a program's state. They are sorted, so that equal states compare
        equal.
        """
        if changed:
            loop = COPIES.hold(program).loop
            versions = loop.globals | changed
            kind = dict if self.sealed_labels.isdisjoint(versions) else SealedGlobals
            loop.globals = kind(sorted(versions.items()))
            name = loop.clock.name
            for label in changed:
                self.changers[label].add(name)

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Swap the running program's globals out during a scan or an import.

        An import's changes apply to all programs, but a step's changes belong to one. To keep them
        apart, the step's changes are given to its program just before the first import. All later
        changes count as the import's.
        """
        program = self.running
        self.switch_to(None)
        alarm: Any = ImportAlarm(partial(self.own_changes, program))
        sys.meta_path.insert(0, alarm)
        try:
            yield
        finally:
            if alarm in sys.meta_path:
                sys.meta_path.remove(alarm)
            if alarm.has_rung:
                self.accept_changes([w for w in self.scan.watches if w not in self.unswappable])
            self.switch_to(program)

    # ---- finding what to own ---------------------------------------------------------------------

    def own(self, label: str, found: Global) -> None:
        """Include a global in every swap from now on. States will know it by `label`."""
        found.label = label
        self.owned[label] = found
        self.keys.add((id(found.target), found.name))

    def new_label(self, path: str) -> str:
        """Turn a path into an unused label, without addresses or the name of the model's module.

        Both differ between processes. If the label is already taken, `'` is appended.
        """
        assert self.references is not None
        label = self.references.portable_path(ADDRESS.sub("", path))
        while label in self.owned:
            label += "'"
        # The path of a closure's variable begins with the module of its function.
        if path.startswith(self.scan.sealed_paths) or top_level(path) in self.scan.sealed_met:
            self.sealed_labels.add(label)
        return label

    def own_changes(self, program: ProgramNode | None) -> None:
        """Make each shared global that has changed owned, and restore its old value.

        The new value becomes `program`'s version, or is dropped if `program` is None.
        `is_undiscovered` then tells the caller to run the step again. A change that cannot be
        swapped, as in an unknown C object, is left in `unswappable` for the caller to refuse.
        """
        changed: Store = {}
        kept = {} if program is None else COPIES.hold(program).globals
        self.unswappable = []
        for watch in touched(self.scan.watches):
            is_settled = True
            # Skip context variables, which each program has separately anyway, and `sys.modules`,
            # which all programs share.
            is_exempt = type(watch.target) is ContextVar or watch.target is sys.modules
            for path, name in () if is_exempt else changes(watch):
                if self.is_declared(path, watch):
                    self.changed_harmless[path] = None
                    if name is None:
                        self.remove(watch)
                    continue
                label = self.new_label(path)
                if (found := changed_global(watch, name, label, kept)) is None:
                    is_settled = False
                    continue
                self.is_undiscovered = True
                if (id(found.target), found.name) not in self.keys:
                    self.own(label, found)
                    found.swap_out(changed, kept)
                else:  # already owned: undo a change made between steps, as by a property
                    found.label = label
                    found.swap_out({}, kept)
                    kept.pop(label, None)
            if is_settled:
                watch.record()
            else:
                self.unswappable.append(watch)
        if program is not None:
            self.store(program, changed)

    def is_declared(self, path: str, watch: Watch) -> bool:
        """Return whether `harmless` covers a change, by this path or by an alias."""
        if not self.harmless:
            return False
        return self.is_harmless(path) or self.is_in_harmless_object(watch.target)

    @override
    def update(self) -> None:
        """Make each newly scanned stateful C object, such as an `itertools.count`, an owned global.

        This happens before any change, because a watch could not restore the old content. An SQLite
        connection cannot be owned, so its watch only detects writes.
        """
        for watch in islice(self.scan.watches, self.watches_seen, None):  # the list may grow
            if type(watch.target) is ContextVar:  # all contexts share its default
                with suppress(LookupError):
                    self.scan.add(f"{watch.path}.default", Context().run(watch.target.get))
            is_new = (
                not isinstance(watch, AttributeWatch) and (id(watch.target), None) not in self.keys
            )
            found = is_new and native_variable(watch.target)
            if found and not self.is_declared(watch.path, watch):
                self.own(self.new_label(watch.path), found)
                # Compare by value: a swap may replace the object's parts with equal ones.
                watch.read = partial(read_variable, found)
                watch.record()
            elif is_new and native_base(type(watch.target)).__module__ == "sqlite3":
                watch.read = read_database
                watch.record()
        self.watches_seen = len(self.scan.watches)
        if self.loggers.may_be_learned(self.scan):
            self.own_loggers()
        super().update()

    def own_loggers(self) -> None:
        """Own the loggers' settings, now that the user's code could observe them.

        No watch covers the settings, so earlier steps may have changed them unnoticed. If any step
        has run, the search must restart.
        """
        loggers = self.loggers
        if loggers.label in self.owned or self.is_harmless(loggers.label):
            return
        if self.has_stepped:
            loggers.take_changes()
            self.is_outdated = True
        self.own(loggers.label, loggers)

    @override
    def warnings(self, executed: Iterable[CodeType]) -> Iterator[CodedWarning]:
        """Warn of globals like `STARTED = time.time()`, which hold the real time.

        The warning is given only if some program reads its virtual clock.
        """
        if self.is_clock_read:
            ran = [*executed]
            for path in real_times(self.scan.watches, {n for code in ran for n in code.co_names}):
                if not self.is_harmless(path) and not is_global_printed(path, ran, self.scan):
                    yield CodedWarning(Code.REAL_TIME, WARNING.format(path), subject=path)

    @override
    def find_caches(self) -> None:
        """Give each program its own entries of each newly scanned `lru_cache` that may hold state.

        This cannot wait for a change, since no watch sees a cache's entries.
        """
        values: list[Any] = [*islice(self.scan.visited.values(), self.inspected, None)]
        for cache in values:
            if type(cache) is not CachedFunction:
                continue
            path = f"{cache.__module__}.{vars(cache).get('__qualname__')}"
            if self.is_harmless(path):
                continue
            if may_hold_state(cache) and has_known_layout():
                self.own(self.new_label(f"{path}()"), Cache(cache))
            elif module_origin(cache.__module__) is Origin.LIBRARY:
                self.library_caches.add(cache)
        super().find_caches()

    @override
    def add_running(self, code: CodeType, namespace: dict[str, Any]) -> None:
        """Watch the globals that `code` names, before it first runs. `namespace` is its globals.

        If the running node is not a program, the checker's stubs may still be installed during this
        scan.
        """
        if id(code) not in self.scan.code:
            self.scan.add_running(code, namespace, may_have_stubs=RUNNING.effects is None)
            self.update()

    @override
    def remove(self, watch: Watch) -> None:
        """Stop watching an object, and correct `watches_seen` for the shorter list of watches."""
        super().remove(watch)
        self.watches_seen -= 1

    @override
    def schedule(self) -> None:
        """Have every watch compared after each call, so that each change is traced to its step."""
        self.frequent = self.scan.watches
        self.deferred = self.inert = []

    @override
    def assign_turn(self, watch: Watch) -> None:
        """Do nothing: every watch is compared after every call, so none needs a schedule."""

    # ---- changes outside steps -------------------------------------------------------------------

    def accept_imports(self) -> None:
        """Accept the changes made by imports between steps, such as those of a diagnosis."""
        if self.modules != len(sys.modules):
            self.accept_changes(self.scan.watches)

    @override
    def accept_changes(self, watches: Iterable[Watch]) -> None:
        """Treat the globals' present values as the initial values. No program may be swapped
        in.

        States store only how an owned global differs from the initial value. So if an owned global
        has changed, the known states are wrong, and `is_outdated` asks for a new search.
        """
        watches = touched(watches)
        for watch in watches:
            for _, name in changes(watch):
                self.is_outdated |= (id(watch.target), name) in self.keys
        for each in self.owned.values():
            each.rebase()
        self.loggers.rebase()  # the loggers may become owned later
        super().accept_changes(watches)
        self.modules = len(sys.modules)

    @contextmanager
    def preserved(self) -> Iterator[None]:
        """Undo all changes that are made to globals within this context.

        It surrounds the garbage collection of discarded programs, whose finalizers may change
        globals. Changes from before the context stay in place, so that the watches still notice
        them.
        """
        before = {watch: watch.contents() for watch in touched(self.scan.watches)}
        variables = [
            (each, each.read()) for each in self.owned.values() if isinstance(each, Variable)
        ]
        assert self.references is not None
        assert isinstance(self.references.step_classes, StepClasses)
        self.references.step_classes.forget()
        environment = Environment()
        environment.swap_in({}, {})
        try:
            yield
        finally:
            environment.swap_out({}, {})
            for watch in {*touched(self.scan.watches), *before}:
                if not is_same(contents := before.get(watch, watch.recorded), watch.contents()):
                    watch.restore(contents)
            for variable, value in variables:
                if not is_same(variable.read(), value):
                    variable.write(value)


def read_variable(variable: Variable, _target: object) -> tuple[object]:
    """Return a C object's swappable value. This serves as the `read` function of its watch."""
    return (variable.read(),)


def read_database(target: Any) -> tuple[object, ...]:
    """Return the write count of a global SQLite connection, so that its watch notices writes."""
    try:
        return (getattr(target, "connection", target).total_changes,)
    except Exception:  # the connection is closed, or `target` is a row
        return ()


def changes(watch: Watch) -> Iterator[tuple[str, str | None]]:
    """Yield (path, attribute name) for each change. The name is None if the content changed.

    `app.count = 1` gives ("app.count", "count"), and `app.LOG.append(1)` gives ("app.LOG", None).
    The checker's own replacements, and attributes that the watch finds irrelevant, are left out.
    """
    if not isinstance(watch, AttributeWatch):
        yield from ((path, None) for path, _ in [*watch.changes()])
        return
    kind = type(watch.target)
    for name, old, new in [*watch.differences()]:
        # A package's lazy `__getattr__` may set `__module__`, as its import would have.
        if name == "__module__" or is_stand_in(new):
            continue
        # SQLAlchemy adds a `backref` to a mapped class only once for all programs.
        if is_a(watch.target, type) and old is UNSET and is_declaration(new):
            continue
        # A newly filled `cached_property` can be state: it may hold a connection, or a stale value.
        is_cached = old is UNSET and is_a(stored_attribute(kind, str(name)), cached_property)
        is_state = is_cached and (is_user_code(kind) or not is_immutable(new))
        if is_state or watch.is_relevant(str(name), old, new):
            yield f"{watch.path}.{name}", name
