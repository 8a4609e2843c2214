"""Detect a handler's changes to globals, class attributes, defaults and closure variables.

Such values are no part of the state that the checker searches, so a change could make a verdict
wrong. A `Scan` finds the objects that handlers can reach, and a `Watch` keeps a shallow copy of
each.

Comparing all objects after every call would be too slow with a large library. So a fixed budget
goes to the objects most likely to change. The rest are compared at intervals and before any
verdict. A change to those is noticed late, or not at all if it is undone in the meantime.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice
from types import CellType, CodeType, FunctionType, MappingProxyType, ModuleType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.support.inspection import contents_of, is_a, is_routine
from roamcheck.nodes.values.set_slots import CACHES
from roamcheck.nodes.warning_codes import CodedWarning
lazy from roamcheck.nodes.objects.references import References

from .determinism import Traits
from .external import declaration
from .outside import is_view_of_a_file
from .reachability import CachedFunction, Checkpoint, Scan
from .watches import AttributeWatch, Change, Watch, touched

COST_PER_CALL = 2_000  # the budget for comparisons after each call, in units of `Watch.cost`
MIN_INTERVAL = 8  # calls between two comparisons of the deferred watches


class Cache(NamedTuple):
    path: str
    function: object


class SharedState:
    """The objects that handlers can reach without going through their node, each with a watch.

    `scan` finds the objects. It starts from classes and functions (`kinds`), and from the network's
    arguments, messages and properties (`roots`). `harmless` names the variables that the user
    allows to change. Constants are registered by name in `references`, so that states refer to them
    instead of copying them.
    """

    modelled: frozenset[str] = frozenset()  # the packages that a runtime makes deterministic
    # The results of a cached function are watched if its code has one of these origins.
    cache_origins: Collection[Origin] = (Origin.USER, Origin.LIBRARY)

    def __init__(
        self,
        kinds: Iterable[object],
        harmless: Iterable[str],
        references: References | None,
        roots: Iterable[object],
        sealed: Collection[str] = (),
    ) -> None:
        self.harmless = tuple(harmless)
        self.references = references
        kinds = [*kinds]
        # With `references`, scan even large libraries up front. A node may hold one of their
        # constants, which must be registered before the node is first stored.
        lazy_beyond = kinds if references is None else None
        self.scan = Scan(self.is_harmless, sealed=sealed, lazy_beyond=lazy_beyond)
        self.checkpoint: Checkpoint | None = None  # see `forget_inputs`
        self.traits = Traits(self.scan, self.modelled)
        # Cached results differ between runs, so they get their own scan, and no name in
        # `references`.
        self.results = Scan(self.is_harmless, follows_code=False)
        self.cached: dict[int, Cache] = {}  # the cached functions, by address of their code
        self.result_caches: dict[Watch, Cache] = {}  # for each watch of a cached result, its cache
        self.inspected = 0  # how many of the scan's values `find_caches` has seen
        self.registered = 0  # how many of the scan's variables `references` knows
        self.calls = 0  # the number of handler calls so far
        self.passed: set[int] = set()  # the addresses of the objects that only the roots reach
        for kind in kinds:
            self.scan.add("", kind)
        if references is not None:
            self.add_roots(roots)
        self.update()

    def add(self, path: str, value: object) -> None:
        """Watch one more value, and all that it leads to."""
        if id(value) not in self.scan.visited:
            self.scan.add(path, value)
            self.update()

    def forget_inputs(self) -> list[CodeType]:
        """Stop watching the values added since the previous `forget_inputs`, if that is safe.

        Return the code objects that were dropped with them.
        """
        scan = self.scan
        checkpoint = self.checkpoint
        if checkpoint is None or not checkpoint.can_restore():
            self.checkpoint = Checkpoint(scan)
            return []
        dropped = checkpoint.new_code()
        inputs = {*islice(scan.visited, checkpoint.visited, None)}
        if not inputs and not dropped:
            return []
        # Drop the results of forgotten cached functions too. If such a function is found again,
        # `find_caches` watches its results anew.
        if any(id(cache.function) in inputs for cache in self.cached.values()):
            results = self.result_caches.items()
            self.result_caches = {w: c for w, c in results if id(c.function) not in inputs}
            self.results.visited = {id(watch.target): watch.target for watch in self.result_caches}
        checkpoint.restore(kept=self.result_caches)
        self.inspected = len(scan.visited)
        self.update()
        return dropped

    def add_named_members(self, kind: type) -> None:
        """Watch those methods and attributes of a class whose names the scanned code uses."""
        members = {name: v for base in reversed(kind.__mro__) for name, v in vars(base).items()}
        while named := [name for name in members if name in self.scan.attributes]:
            for name in named:
                self.add(f"{kind.__module__}.{kind.__qualname__}.{name}", members.pop(name))

    def find_caches(self) -> None:
        """Note the `functools.cache` functions under test, and watch the results that they hold.

        Raises ModelError for a new value through which a write cannot be stopped.
        """
        values: list[Any] = [*islice(self.scan.visited.values(), self.inspected, None)]
        self.inspected += len(values)
        if "open" not in self.harmless and any(map(is_view_of_a_file, values)):
            raise ModelError(
                "the model holds a writable view of a mapped file, through which it could change a"
                f" real file unseen: map it read-only, copy it, or add {declaration('open')}"
            )
        for cache in values:
            function = vars(cache).get("__wrapped__") if type(cache) is CachedFunction else None
            if type(function) is not FunctionType:
                continue
            if origin_of(function.__globals__) in self.cache_origins:
                path = f"{function.__module__}.{function.__qualname__}"
                if not self.is_harmless(path):
                    self.cached[id(function.__code__)] = Cache(path, cache)
                    CACHES[id(function.__code__)] = cache
                    for result in cached_results(cache):
                        self.add_result(Cache(path, cache), result)

    def warnings(self, executed: Iterable[CodeType]) -> Iterable[CodedWarning]:
        """Return extra warnings about the globals. `executed` is the code that has run."""
        return ()

    def add_result(self, cache: Cache, result: object) -> None:
        """Watch what a cached function has returned, since later calls get the same object."""
        # A library's value, such as a parsed URL, may still fill in attributes on first use.
        if module_origin(cache.function.__module__) is Origin.LIBRARY and is_value(result):
            return
        self.results.add(f"{cache.path}.<result>", result)
        # Fit each new watch into the remaining budget. There may be too many results to redo the
        # whole `schedule` each time.
        for watch in self.results.watches:
            self.scan.watches.append(watch)
            self.result_caches[watch] = cache
            self.assign_turn(watch)
        self.results.watches.clear()

    def add_roots(self, roots: Iterable[object]) -> None:
        """Watch the network's arguments and messages, and record which globals refer to them.

        A callable root is a property (a condition to check). Properties may keep state, so they are
        not watched. They are scanned only to find the names of variables.
        """
        roots = [*roots]
        properties = Scan(self.is_harmless, sealed=self.scan.sealed, lazy_beyond=roots)
        known = set(self.scan.visited)
        for root in roots:
            (properties if callable(root) else self.scan).add("argument", root)
        self.passed = self.scan.visited.keys() - known
        spaces = {id(space): space for _, space in self.scan.code.values()}.values()
        named = [(f"{s.get('__name__')}.{key}", value) for s in spaces for key, value in s.items()]
        # An object that compares by address must not be copied into states. So record the variable
        # that holds it, by which states can refer to it.
        self.scan.variables += [
            (path, value)
            for path, value in (*named, *properties.variables)
            if id(value) in self.passed and type(value).__eq__ is object.__eq__
        ]

    def add_running(self, code: CodeType, namespace: dict[str, Any]) -> None:
        """Start to watch the globals that `code` names, unless it has been scanned already.

        `namespace` is the code's globals. The initial scan follows names, so it can miss code that
        is called indirectly. Call this before the code runs, so that the watches record the values
        from before any change.
        """
        if id(code) not in self.scan.code:
            self.scan.add_running(code, namespace)
            self.update()

    def add_imported(self, name: str, unchanged: Iterable[Watch]) -> None:
        """Watch a module that a handler has imported, and accept what the import has changed.

        `name` is the module's name. `unchanged` are the watches that showed no change before the
        import, so any change in them is the import's and not the handler's.
        """
        # The checker loads parts of itself on first use, which must not affect what is watched.
        if name in sys.modules and module_origin(name) is not Origin.CHECKER:
            self.scan.add("", sys.modules[name])
            self.accept_changes(unchanged)

    def update(self) -> None:
        """Give the newly scanned variables names in `references`, and schedule the watches."""
        for path, value in self.scan.variables[self.registered :]:
            if self.references is not None and not issubclass(type(value), type | ModuleType):
                # The parts of a `harmless` cache differ between checks, so they get no names.
                self.references.add_constant(path, value, with_parts=not self.is_harmless(path))
        self.registered = len(self.scan.variables)
        self.traits.update()
        self.schedule()
        self.find_caches()

    def by_priority(self) -> list[Watch]:
        spaces = self.scan.namespaces.values()
        own = tuple(f"{s.path}." for s in spaces if origin_of(s.target) is Origin.USER)

        def priority(watch: Watch) -> tuple[bool, bool, int]:
            """Sort user modules before libraries, data before code, and cheap watches first."""
            is_foreign = not f"{watch.path}.".startswith(own)
            return is_foreign, callable(watch.target), watch.cost()

        return sorted(self.scan.watches, key=priority)

    def schedule(self) -> None:
        """Choose the watches to compare after every call, and the interval for all the others."""
        self.frequent: list[Watch] = []  # compared after every call
        self.deferred: list[Watch] = []  # at intervals
        self.inert: list[Watch] = []  # compared only before a verdict
        self.budget = COST_PER_CALL
        self.deferred_cost = 0
        for watch in self.by_priority():
            self.assign_turn(watch)

    def assign_turn(self, watch: Watch) -> None:
        """Decide how often a watch is compared."""
        traits = self.traits
        has_no_mutators = issubclass(type(watch.target), tuple | frozenset | frozendict | CellType)
        needs_assignment = has_no_mutators or isinstance(watch, AttributeWatch)
        if needs_assignment and traits.is_known_pure and not traits.assigns:
            self.inert.append(watch)
        elif watch.cost() <= self.budget and not is_boilerplate(watch):
            self.budget -= watch.cost()
            self.frequent.append(watch)
        else:
            self.deferred_cost += watch.cost()
            self.deferred.append(watch)

    def is_full_comparison_due(self) -> bool:
        """Count a handler call, and return whether to compare the `deferred` watches now."""
        self.calls += 1
        if not self.deferred:
            return False
        # At this interval, the deferred watches cost about COST_PER_CALL / 4 per call on average.
        interval = MIN_INTERVAL + 4 * self.deferred_cost // COST_PER_CALL
        # Three early comparisons catch the usual mistakes without waiting for a long interval.
        return self.calls in (4, 16, 64) or not self.calls % interval

    def first_change(self, watches: Sequence[Watch]) -> Change | None:
        """Return the first change that is not declared harmless, if any."""
        for watch in touched(watches):
            for path, change in watch.changes():
                # Only this attribute is harmless, so the object's other changes still count.
                if self.is_harmless(path) and path != watch.path:
                    continue
                if not self.is_harmless(path) and not self.is_in_harmless_object(watch.target):
                    return path, change
                self.remove(watch)  # the whole object is harmless
                break
            watch.record()
        return None

    def remove(self, watch: Watch) -> None:
        self.scan.watches.remove(watch)
        self.schedule()

    def is_harmless(self, path: str) -> bool:
        return is_declared(self.harmless, path)

    def is_in_harmless_object(self, target: object) -> bool:
        """Return whether `target` is, or is part of, an object that `harmless` names.

        The scan may have found the same object under another name.
        """
        return is_part(target, self.harmless_objects())

    def harmless_objects(self) -> Iterator[object]:
        """Yield the values that `harmless` names, including all globals of a named module."""
        yield from (value for path, value in self.scan.variables if self.is_harmless(path))
        for path in self.harmless:
            module, _, name = path.rpartition(".")
            yield getattr(sys.modules.get(module), name, None)
            members = getattr(sys.modules.get(path), "__dict__", {})
            yield from (value for key, value in members.items() if not key.endswith("__"))

    def unchanged(self) -> list[Watch]:
        """Return the watches that show no change at present."""
        return [w for w in self.scan.watches if w.is_untouched() or not any(w.changes())]

    def accept_changes(self, watches: Iterable[Watch]) -> None:
        """Record the current contents, and watch the objects that have been added."""
        self.checkpoint = None  # `forget_inputs` must not drop the added objects
        for watch in touched(watches):
            watch.record()
            for path, member in watch.members():
                if not self.is_harmless(path):
                    self.scan.add(path, member)
        self.update()


def is_part(target: object, owners: Iterable[object]) -> bool:
    """Return whether a mutable object is one of the owners, or among their data."""
    parts = Scan(lambda _: False, follows_code=False)
    for value in owners:
        parts.add("", value)
    return any(watch.target is target for watch in parts.watches)


def cached_results(cache: Any) -> list[object]:
    """Return the results that a `functools.cache` holds. For a bounded cache, the keys too."""
    parts = [p for p in gc.get_referents(cache) if p is not vars(cache) and not callable(p)]
    if cache.cache_info().maxsize is None:
        return [result for part in parts if type(part) is dict for result in part.values()]

    # A bounded cache refers to its results directly, and to a table of the links that hold them.
    def is_table(part: Any) -> bool:
        links = part.values() if type(part) is dict else [None]
        return all(type(link).__name__ == "_lru_list_elem" for link in links)

    tables = [part for part in parts if is_table(part)]
    table = max(reversed(tables), key=len, default=None)  # a result may be an empty dict
    return [part for part in parts if part is not table]


def is_value(result: Any) -> bool:
    """Return whether an object is hashed by its content, and so is not meant to change."""
    if is_a(result, tuple | frozenset):
        return all(map(is_value, contents_of(result)))
    if type(result) in (frozendict, MappingProxyType):
        return all(map(is_value, result.values()))
    if result is None or is_a(result, type) or is_routine(result):
        return True
    hasher: object = type(result).__hash__
    return hasher not in (None, object.__hash__)


def is_boilerplate(watch: Watch) -> bool:
    """Return whether a watch's target hardly ever changes, like a function without attributes."""
    target = watch.target
    # A closure variable that holds a function, as in a decorator. `recorded` is (its value,).
    if type(target) is CellType:
        return callable(watch.recorded[0])
    if type(target) is FunctionType:
        return vars(target).keys() <= {"__wrapped__"}
    return False


def is_declared(harmless: Iterable[str], path: str) -> bool:
    """Return whether `harmless` names a variable or its owner, with or without the module."""
    # With a dot around each component, including "[key]", only whole components match.
    dotted = f".{path.replace('[', '.[')}."
    return any(f".{name.replace('[', '.[')}." in dotted for name in harmless)
