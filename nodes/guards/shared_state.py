"""Detect changes to state outside the nodes: globals, class attributes, defaults and closures.

A scan finds the objects that handlers can reach, and a `Watch` keeps a shallow copy of each. To
compare all of them after every call would be too slow with a large library. So a fixed budget goes
to the likeliest ones, and the rest are compared at intervals and before any verdict. The price is
that such a change is noticed late, and not at all if it is undone in the meantime.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from types import CellType, CodeType, FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.reachability import Scan
from roamcheck.nodes.values.references import References

from .watches import Watch

COST_PER_CALL = 2_000  # in the unit of `Watch.cost`


class SharedState:
    """The objects that handlers can reach without going through their node.

    `scan` finds them, starting from the node classes (`kinds`) and from the network's arguments,
    messages and properties (`roots`). It keeps a *watch*, which is a shallow copy, of each.
    `harmless` names the variables that the user allows to change. `references` gives constants
    names, so that states refer to them and do not copy them.
    """

    def __init__(
        self,
        kinds: Iterable[type],
        harmless: Iterable[str],
        references: References,
        roots: Iterable[object],
    ) -> None:
        self.harmless = tuple(harmless)
        self.references = references
        self.scan = Scan(self.is_harmless)
        self.registered = 0  # how many of the scan's variables `references` knows
        self.calls = 0  # of handlers, so far
        for kind in kinds:
            self.scan.add("", kind)
        self.add_roots(roots)
        self.update()

    def add_roots(self, roots: Iterable[object]) -> None:
        """Watch the arguments and messages, and register those that are module-level objects.

        A bare callable is a property. It may keep state of its own, so it only supplies names.
        """
        properties = Scan(self.is_harmless)
        known = set(self.scan.visited)
        for root in roots:
            (properties if callable(root) else self.scan).add("argument", root)
        passed = self.scan.visited.keys() - known  # addresses of objects that only the roots reach
        spaces = {id(space): space for _, space in self.scan.code.values()}.values()
        named = [(f"{s.get('__name__')}.{key}", value) for s in spaces for key, value in s.items()]
        # An object that compares by address must keep its identity, so it needs a global's name.
        self.scan.variables += [
            (path, value)
            for path, value in (*named, *properties.variables)
            if id(value) in passed and type(value).__eq__ is object.__eq__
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
        if name in sys.modules:
            self.scan.add("", sys.modules[name])
            self.accept_changes(unchanged)

    def update(self) -> None:
        """Give the newly scanned variables names in `references`, and schedule the watches."""
        for path, value in self.scan.variables[self.registered :]:
            if not issubclass(type(value), type | ModuleType):
                # What a cache holds differs from one check to the next, so it gets no names.
                self.references.add_constant(path, value, with_parts=not self.is_harmless(path))
        self.registered = len(self.scan.variables)
        self.schedule()

    def schedule(self) -> None:
        """Choose the watches to compare after every call, and the interval for all the others."""
        spaces = self.scan.namespaces.values()
        own = tuple(f"{s.path}." for s in spaces if origin_of(s.target) is Origin.USER)

        def priority(watch: Watch) -> tuple[bool, bool, int]:
            """Put the user's modules before libraries, data before code, and cheap before dear."""
            is_foreign = not f"{watch.path}.".startswith(own)
            return is_foreign, callable(watch.target), watch.cost()

        self.frequent: list[Watch] = []
        budget = COST_PER_CALL
        deferred = 0
        for watch in sorted(self.scan.watches, key=priority):
            if watch.cost() <= budget and not is_boilerplate(watch):
                budget -= watch.cost()
                self.frequent.append(watch)
            else:
                deferred += watch.cost()
        # Spread over this many calls, the deferred watches add about a quarter of the budget.
        # 8 is the shortest interval. 0 means that every watch is compared after every call.
        self.interval = 8 + 4 * deferred // COST_PER_CALL if deferred else 0

    def is_full_comparison_due(self) -> bool:
        """Count a call, and return whether the watches outside `frequent` have their turn."""
        self.calls += 1
        # Three early comparisons catch the usual mistakes without waiting for a long interval.
        return bool(self.interval) and (self.calls in (4, 16, 64) or not self.calls % self.interval)

    def first_change(self, watches: Sequence[Watch]) -> str | None:
        """Describe the first change that is not declared harmless, if any."""
        for watch in [watch for watch in watches if not watch.is_untouched()]:
            for path, change in watch.changes():
                # Only this attribute is harmless, so the object's other changes still count.
                if self.is_harmless(path) and path != watch.path:
                    continue
                if not self.is_harmless(path) and not self.is_in_harmless_object(watch.target):
                    return f"{path} {change}"
                self.scan.watches.remove(watch)  # the whole object is harmless
                self.schedule()
                break
            watch.record()
        return None

    def is_harmless(self, path: str) -> bool:
        """Return whether `harmless` names the variable or its owner, with or without the module."""
        # With a dot around each component, including "[key]", only whole components match.
        dotted = f".{path.replace('[', '.[')}."
        return any(f".{name.replace('[', '.[')}." in dotted for name in self.harmless)

    def is_in_harmless_object(self, target: object) -> bool:
        """Return whether `target` is harmless under another name than the one that was scanned."""
        parts = Scan(lambda _: False, follows_code=False)
        for value in self.harmless_objects():
            parts.add("", value)
        return any(watch.target is target for watch in parts.watches)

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
        for watch in [watch for watch in watches if not watch.is_untouched()]:
            watch.record()
            for path, member in watch.members():
                if not self.is_harmless(path):
                    self.scan.add(path, member)
        self.update()


def is_boilerplate(watch: Watch) -> bool:
    """Return whether a watch covers a part of a definition that programs hardly ever assign to."""
    target = watch.target
    # A closure variable that holds a function, as in a decorator. `recorded` is (its value,).
    if type(target) is CellType:
        return callable(watch.recorded[0])
    if type(target) is FunctionType:
        return vars(target).keys() <= {"__wrapped__"}
    return False
