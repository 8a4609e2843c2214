"""All programs run in one interpreter, yet each must see only its own changes to a global.

To copy every global of every library would be too slow. So a global is *owned* only once a step
has changed it. From then on each step swaps its program's version in, and out again (`applied`).

Everything is compared after each new step, so the step that is found to change a global is the
first to do so. All earlier states therefore remain right, and only that step is run again. A state
does not depend on when a global was found, so `replay` and `search` need not be told.
"""

from __future__ import annotations

import re
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import Context, ContextVar
from functools import cached_property, partial
from itertools import islice
from operator import call
from types import CodeType
from typing import Any

from roamcheck.model.classes.packets import is_immutable
from roamcheck.nodes.analysis.origins import is_user_code
from roamcheck.nodes.guards.reachability import CachedFunction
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
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.refusals import RUNNING

from .caches import has_known_layout, may_hold_state, read_entries
from .classes import StepClasses
from .real_times import WARNING, real_times
from .variables import Cache, Environment, Global, Store, Variable, changed_global, native_variable

ADDRESS = re.compile(r"(0x|\.\.\.x?)[0-9a-f]+(?=>)")  # in the text of a dict's key, maybe shortened
ASYNCIO = frozenset({"asyncio", "_asyncio"})
SERVED_MODULES = frozenset({"time", "random", "secrets", "uuid"})  # other nodes get the real ones


class ImportAlarm:
    """An entry for `sys.meta_path` that finds nothing, and calls `ring` before the first import."""

    def __init__(self, ring: Callable[[], object]) -> None:
        self.ring = ring
        self.has_rung = False

    def find_spec(self, *_: object, **__: object) -> None:
        if not self.has_rung:
            self.has_rung = True
            self.ring()


class OwnGlobals(SharedState):
    """The shared state of a network with programs, and which parts of it each program owns.

    A program's versions are in `Loop.globals`, by *label*: a name that any process gives alike.
    """

    def __init__(self, kinds: list[object], *arguments: Any) -> None:
        are_programs = all(is_program_class(kind) for kind in kinds)
        self.modelled = ASYNCIO | SERVED_MODULES if are_programs else ASYNCIO
        self.owned: dict[str, Global] = {}  # by label
        self.keys: set[tuple[int, str | None]] = set()  # the targets' addresses, and the names
        self.changers = defaultdict[str, set[str]](set)  # by label, the nodes that changed it
        self.changed_harmless: dict[str, None] = {}  # the paths that were seen to change
        self.running: Any = None  # the program whose versions are swapped in
        self.is_outdated = False  # whether an import has changed what programs start from
        self.is_undiscovered = False  # whether the running step has changed a shared global
        self.watches_seen = 0
        self.is_clock_read = False  # by any program
        self.missing_modules: dict[tuple[str, ...], str] = {}  # see `import_unless_missing`
        self.modules = len(sys.modules)  # when the changes of imports were last accepted
        self.unswappable: list[Watch] = []  # those with a change that no program can own
        super().__init__(kinds, *arguments)
        if not self.is_harmless(Environment.label):
            self.own(Environment.label, Environment())

    # ---- swapping --------------------------------------------------------------------------------

    @contextmanager
    def applied(self, program: Any) -> Iterator[None]:
        """Give the globals the values that they have in this program, and store its changes."""
        outer = self.running
        # The profile hook would suspend a swap that is half done.
        unguarded = call if RUNNING.effects is None else RUNNING.effects.unguarded
        unguarded(self.switch_to, program)
        try:
            yield
        finally:
            unguarded(self.switch_to, outer)

    def switch_to(self, program: Any) -> None:
        try:
            if self.running is not None:
                self.swap_out()
            if program is not None:
                self.swap_in(program)
        except BaseException:  # Ctrl-C
            self.reset()
            raise

    def reset(self) -> None:
        """Give all globals the import's values, wherever a swap has stopped."""
        self.running = None
        for each in self.owned.values():
            each.reset()

    def recover(self) -> None:
        """Clean up after a step that was interrupted just as it began or ended."""
        if self.running is not None:
            self.reset()

    def swap_in(self, program: Any) -> None:
        remains = COPIES.hold(program)
        remains.shared = self
        remains.reads.clear()
        self.running = program
        changed = vars(remains.loop).pop("globals", {})
        for each in self.owned.values():
            each.swap_in(changed, remains.globals)

    def swap_out(self) -> None:
        program, self.running = self.running, None
        changed: Store = {}
        remains = COPIES.hold(program)
        for each in self.owned.values():
            each.swap_out(changed, remains.globals)
        self.store(program, changed)
        self.is_clock_read = self.is_clock_read or remains.loop.clock.readings.may_be_read()

    def store(self, program: Any, changed: Store) -> None:
        if changed:
            loop = COPIES.hold(program).loop
            loop.globals = dict(sorted((loop.globals | changed).items()))
            name = loop.clock.name
            for label in changed:
                self.changers[label].add(name)

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Leave a step, to scan or import. What an import changes is changed for all programs."""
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
        found.label = label
        self.owned[label] = found
        self.keys.add((id(found.target), found.name))

    def new_label(self, path: str) -> str:
        assert self.references is not None
        label = self.references.portable_path(ADDRESS.sub("", path))
        while label in self.owned:
            label += "'"
        return label

    def own_changes(self, program: Any) -> None:
        """Move what a program's step has changed in shared globals into that program, if any."""
        changed: Store = {}
        kept = {} if program is None else COPIES.hold(program).globals
        self.unswappable = []
        for watch in touched(self.scan.watches):
            is_settled = True
            # A program has a context of its own already. Imports are for all programs.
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
                else:  # it was changed between steps, as by a property, and is only put back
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
        if not self.harmless:
            return False
        return self.is_harmless(path) or self.is_in_harmless_object(watch.target)

    def update(self) -> None:
        """Also own the new C objects. A watch could not tell what they held before a change."""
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
                # A swap may leave other objects inside it, with the same meaning.
                watch.read = partial(read_variable, found)
                watch.record()
            elif is_new and native_base(type(watch.target)).__module__ == "sqlite3":
                watch.read = read_database
                watch.record()
        self.watches_seen = len(self.scan.watches)
        super().update()

    def warnings(self, executed: Iterable[CodeType]) -> Iterator[str]:
        if self.is_clock_read:
            paths = real_times(self.scan.watches, {n for code in executed for n in code.co_names})
            yield from (WARNING.format(path) for path in paths if not self.is_harmless(path))

    def find_caches(self) -> None:
        values: list[Any] = [*islice(self.scan.visited.values(), self.inspected, None)]
        for cache in values:
            if type(cache) is CachedFunction and may_hold_state(cache) and has_known_layout():
                path = f"{cache.__module__}.{vars(cache).get('__qualname__')}"
                if not self.is_harmless(path):
                    self.own(self.new_label(f"{path}()"), Cache(cache))
        super().find_caches()

    def shared_results(self, cache: Any) -> list[object]:
        if not has_known_layout():
            return super().shared_results(cache)
        return [] if (id(cache), None) in self.keys else [r for _, r in read_entries(cache)]

    def add_running(self, code: CodeType, namespace: dict[str, Any]) -> None:
        if id(code) not in self.scan.code:
            self.scan.add_running(code, namespace, may_have_stubs=RUNNING.effects is None)
            self.update()

    def remove(self, watch: Watch) -> None:
        super().remove(watch)
        self.watches_seen -= 1

    def schedule(self) -> None:
        """Compare everything after each call. A change that is noticed late has no culprit."""
        self.frequent = self.scan.watches
        self.deferred = self.inert = []

    def assign_turn(self, watch: Watch) -> None:
        pass

    # ---- changes outside steps -------------------------------------------------------------------

    def accept_imports(self) -> None:
        """Allow for imports between steps, as by a diagnosis, which builds the network again."""
        if self.modules != len(sys.modules):
            self.accept_changes(self.scan.watches)

    def accept_changes(self, watches: Iterable[Watch]) -> None:
        watches = touched(watches)
        for watch in watches:
            for _, name in changes(watch):
                self.is_outdated |= (id(watch.target), name) in self.keys
        for each in self.owned.values():
            each.rebase()
        super().accept_changes(watches)
        self.modules = len(sys.modules)

    @contextmanager
    def preserved(self) -> Iterator[None]:
        """Undo what happens meanwhile. The finalizers of discarded copies change globals too."""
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
    return (variable.read(),)


def read_database(target: Any) -> tuple[object, ...]:
    """Notice a write to an import's SQLite connection, of which no program can have a copy."""
    try:
        return (getattr(target, "connection", target).total_changes,)
    except Exception:  # it is closed, or is a row
        return ()


def changes(watch: Watch) -> Iterator[tuple[str, str | None]]:
    """Yield the path of each change, and the attribute's name unless the content has changed."""
    if not isinstance(watch, AttributeWatch):
        yield from ((path, None) for path, _ in [*watch.changes()])
        return
    kind = type(watch.target)
    for name, old, new in [*watch.differences()]:
        # A package's lazy `__getattr__` may set `__module__`, as its import would have.
        if name == "__module__" or is_stand_in(new):
            continue
        # A `cached_property` may hold a connection, or a stale value.
        is_cached = old is UNSET and isinstance(getattr(kind, str(name), None), cached_property)
        is_state = is_cached and (is_user_code(kind) or not is_immutable(new))
        if is_state or watch.is_relevant(str(name), old, new):
            yield f"{watch.path}.{name}", name
