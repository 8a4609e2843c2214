"""Find the code and data outside a node, such as globals, that the node's handlers can reach.

Handlers must not change such data, because it is no part of the state that the checker searches. So
each mutable object that is found gets a watch.

The scan follows the names that bytecode uses, not whole modules. So whatever else a test module or
a notebook defines is neither visited nor watched. A *sealed* package, such as SQLAlchemy, is run
but never scanned.
"""

from __future__ import annotations

import io
import random
import sys
from collections import deque, namedtuple
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from functools import cache, cached_property, partial, partialmethod, singledispatchmethod
from itertools import islice
from types import (
    BuiltinFunctionType,
    CodeType,
    FunctionType,
    GetSetDescriptorType,
    LazyImportType,
    MemberDescriptorType,
    MethodDescriptorType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    UnionType,
    WrapperDescriptorType,
)
from typing import Any

from roamcheck.nodes.analysis.bytecode import (
    assigned_attributes,
    global_names,
    imports,
    nested_code,
)
from roamcheck.nodes.analysis.origins import (
    Origin,
    is_in_large_library,
    is_roamcheck,
    is_user_code,
    module_origin,
    origin_of,
    top_level,
)
from roamcheck.nodes.support.inspection import is_a, is_module, own_dict

from .watches import ATOMS, UNSET, AttributeWatch, GlobalsWatch, Watch, read_cell, watches_for

CachedFunction: type = type(cache(len))
TupleField: type = type(vars(namedtuple("Single", "field"))["field"])
GLOBAL_RANDOM = vars(random)["_inst"]
WRAPPERS: dict[type, tuple[str, ...]] = {
    staticmethod: ("__func__",),
    classmethod: ("__func__",),
    property: ("fget", "fset", "fdel"),
    cached_property: ("func",),
    partial: ("func", "args", "keywords"),
    partialmethod: ("func", "args", "keywords"),
    singledispatchmethod: ("dispatcher",),
    CachedFunction: ("__wrapped__",),
    MethodType: ("__func__", "__self__"),
    MethodWrapperType: ("__self__",),
    BuiltinFunctionType: ("__self__",),
    MemberDescriptorType: (),
    GetSetDescriptorType: (),
    CodeType: (),
    io.TextIOWrapper: (),
}
# The attributes in which a wrapper, such as `singledispatch`, may hold functions under test.
HELD_FUNCTIONS = ("__wrapped__", "registry", "acyclic_parts")
# Immutable types whose instances classes often hold. They are skipped, since watching them would
# need the slow pickle protocol.
STATELESS = frozenset(
    {MethodDescriptorType, TupleField, UnionType, WrapperDescriptorType, sentinel}
)
SENTINELS = (object, sentinel)
# Modules whose objects are immutable, although some cache derived values in attributes.
VALUE_MODULES = frozenset(
    {"typing", "typing_extensions", "dataclasses", "re", "pathlib", "ipaddress", "_struct"}
    | {"datetime", "inspect", "attr", "pydantic", "pydantic_core", "os"}
)
DYNAMIC_IMPORT = frozenset({"__import__", "import_module", "modules"})
REFLECTION = frozenset({"getattr", "setattr", "vars", "__dict__"})
# The modules of SQLAlchemy's tables, mappers and statements, which describe data but hold none.
# SQLAlchemy finishes setting them up along with its own globals, which all nodes share. So nodes
# must share these objects too, wherever they are stored.
DECLARATIONS = ("sqlalchemy.sql.", "sqlalchemy.orm.", "sqlalchemy.ext.associationproxy")
# The modules within DECLARATIONS whose objects do hold state: connections and rows.
SESSIONS = tuple(f"sqlalchemy.orm.{name}" for name in ("session", "scoping", "identity", "state"))


class Scan:
    """Finds the code and mutable objects reachable from some values, and watches them for changes.

    The walk is breadth first, in the same order in every process. A `path` is a value's dotted name
    in messages. `is_harmless(path)` says whether the user allows that variable to change. If
    `follows_code` is false, functions, classes and modules are not entered. The code of the
    packages in `sealed` is never entered (see `programs/sealing.py`).

    `lazy_beyond` saves time: one name of networkx leads to thousands of functions, of which only a
    dozen may run. Pass the model's own functions and classes. A large library that defines none of
    them is then scanned only as its code runs, through `add_running`.
    """

    def __init__(
        self,
        is_harmless: Callable[[str], bool],
        follows_code: bool = True,
        sealed: Collection[str] = (),
        lazy_beyond: Iterable[object] | None = None,
    ) -> None:
        self.own_packages = None if lazy_beyond is None else {*map(package_of, lazy_beyond)}
        self.postponed: set[str] = set()  # the libraries whose code is scanned only as it runs
        self.sealed = sealed
        self.sealed_met: set[str] = set()
        self.sealed_paths: tuple[str, ...] = ()  # prefixes of the paths inside sealed objects
        self.sealed_objects: dict[str, object] = {}  # by path
        self.is_harmless = is_harmless
        self.follows_code = follows_code
        self.visited: dict[int, Any] = {}  # by address
        self.code: dict[int, tuple[CodeType, dict[str, Any]]] = {}  # with its globals
        self.variables: list[tuple[str, object]] = []  # globals, class attributes and defaults
        self.watches: list[Watch] = []
        self.namespaces: dict[int, GlobalsWatch] = {}  # by the address of a module's globals
        self.modules: list[ModuleType] = []  # the modules that the code holds as values
        # For each of `modules`: its globals, and whether it is the user's.
        self.module_globals: list[tuple[dict[str, Any], bool]] = []
        # Each attribute name that the scanned code uses, and whether any code assigns to it.
        self.attributes: dict[str, bool] = {}
        self.queue: deque[tuple[str, object]] = deque()  # (path, value) pairs still to visit
        self.is_in_handler = False

    def add(self, path: str, value: object) -> None:
        """Scan a value and all that it leads to. `path` names it in messages."""
        self.queue.append((path, value))
        self.finish()

    def add_running(
        self, code: CodeType, namespace: dict[str, Any], may_have_stubs: bool = True
    ) -> None:
        """Scan code that a running handler is about to execute. `namespace` is the code's globals.

        The top-level function or class that contains the code is scanned too. If `may_have_stubs`,
        callable globals are not watched for rebinding, since stubs may replace them while the
        handler runs.
        """
        self.is_in_handler = may_have_stubs
        try:
            self.visit_code(code, namespace)
            if not self.stops_at(namespace.get("__name__")):
                self.add("", namespace.get(top_level(code.co_qualname)))
        finally:
            self.is_in_handler = False

    def finish(self) -> None:
        """Visit values until the queue is empty, each value only once."""
        while self.queue:
            path, value = self.queue.popleft()
            if type(value) not in ATOMS and id(value) not in self.visited:
                self.visited[id(value)] = value
                self.visit(path, value)

    def visit(self, path: str, value: Any) -> None:
        """Watch one value if it can change, and queue its parts."""
        kind = type(value)
        if kind in (tuple, frozenset):
            members = (item for item in enumerate(value) if type(item[1]) not in ATOMS)
            self.queue.extend((f"{path}[{index}]", member) for index, member in members)
        elif kind in WRAPPERS:
            self.queue.extend((path, getattr(value, name)) for name in WRAPPERS[kind])
        elif not issubclass(kind, type | ModuleType | FunctionType):
            self.visit_data(path, value)
        elif not self.follows_code:
            return
        elif kind is FunctionType:
            self.visit_function(value)
        elif issubclass(kind, type):
            self.visit_class(value)
        else:
            self.visit_module(value)

    def stops_at(self, module: object) -> bool:
        """Return whether a module is sealed, and note its package if so."""
        if found := is_sealed(module, self.sealed):
            self.sealed_met.add(top_level(str(module)))
        return found

    def visit_data(self, path: str, value: object) -> None:
        """Watch an object that is not code, and queue its class and members."""
        kind = type(value)
        if self.stops_at(kind.__module__):
            if is_declaration(value):
                return
            self.sealed_paths += f"{path}.", f"{path}["
            self.sealed_objects[path] = value
        # Nodes restored from a state hold the checker's subclasses of `set`. Treat them as sets.
        if kind not in (list, dict, set) and not (issubclass(kind, set) and is_roamcheck(kind)):
            # Calls of the `random` module's generator are refused separately, by the guards' hook.
            if value is GLOBAL_RANDOM or not has_watchable_state(kind):
                return
            self.queue.append((path, kind))
        for watch in watches_for(path, value):
            self.watches.append(watch)
            self.queue.extend(watch.members())

    def visit_class(self, kind: type) -> None:
        """Watch the attributes of a class under test, and queue them, its bases and metaclass."""
        if not module_origin(kind.__module__).is_checked and not is_user_code(kind):
            return
        if self.stops_at(kind.__module__):
            return
        watch = AttributeWatch(f"{kind.__module__}.{kind.__qualname__}", kind, vars)
        self.watches.append(watch)
        for path, value in watch.members():
            # Of the double-underscore names, only methods count; the rest is metadata.
            if callable(value) or type(value) in WRAPPERS or not path.endswith("__"):
                self.add_variable(path, value)
        self.queue.extend(("", base) for base in (*kind.__bases__, type(kind)))

    def visit_function(self, function: FunctionType) -> None:
        """Follow a function's attributes, defaults, closure and code, if it is under test."""
        path = f"{function.__module__}.{function.__qualname__}"
        code = function.__code__
        if not origin_of(function.__globals__).is_checked:  # such as singledispatch
            self.queue.extend((path, vars(function).get(n)) for n in HELD_FUNCTIONS)
            return
        # A library's function is watched only if it already has attributes.
        if origin_of(function.__globals__) is Origin.USER or vars(function):
            watch = AttributeWatch(path, function, vars)
            self.watches.append(watch)
            self.queue.extend(watch.members())
        for name, value in defaults(function):
            self.add_variable(f"{path}.{name}", value)
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            # Skip the cell through which lazy annotations see the class body, since the class has
            # its own watch. If `slots=True` has replaced the class, the garbage collector may also
            # empty this cell's dict at any time.
            if name == "__classdict__":
                continue
            self.add_variable(f"{path}.{name}", *read_cell(cell))
            # Watch the cell too, since `nonlocal` can rebind the variable.
            if not self.is_harmless(f"{path}.{name}"):
                self.queue.append((f"{path}.{name}", cell))
        if not self.postpones(function.__globals__):
            self.visit_code(code, function.__globals__)

    def postpones(self, namespace: dict[str, Any]) -> bool:
        """Return whether a module's code is scanned only as it runs, and note its package if so."""
        module = namespace.get("__name__")
        package = top_level(str(module))
        if self.own_packages is None or package in self.own_packages or self.stops_at(module):
            return False
        if is_large := is_in_large_library(namespace):
            self.postponed.add(package)
        return is_large

    def postponed_globals(self) -> Iterator[object]:
        """Yield all globals of the `postponed` libraries, whose unscanned code may use any."""
        for name, module in [*sys.modules.items()] if self.postponed else ():
            if top_level(name) in self.postponed:
                yield from own_dict(module).values()

    def visit_code(self, outer: CodeType, namespace: dict[str, Any]) -> None:
        """Add the globals, attribute names and imports that some code mentions."""
        if self.stops_at(namespace.get("__name__")):
            return
        for code in nested_code(outer):
            self.code[id(code)] = code, namespace
            names = dict.fromkeys(global_names(code))
            # Code that calls these can reach globals that its bytecode does not name.
            if not {"globals", "eval", "exec"}.isdisjoint(names):
                self.add_all_globals(code, namespace)
            for name in names:
                self.add_global(namespace, name)
                module = namespace.get(name)
                # `getattr(module, name)` and the like can reach any global of that module.
                if is_module(module) and not REFLECTION.isdisjoint(code.co_names):
                    self.add_all_globals(code, vars(module))
            assigned = {*assigned_attributes(code)}
            for name in code.co_names:
                self.add_attribute(name, name in assigned)
            self.queue.extend(("", module) for module in imported_modules(code, namespace))

    def visit_module(self, module: ModuleType) -> None:
        """Watch the globals of a module under test that scanned code may use as `module.name`."""
        origin = origin_of(vars(module))
        if origin.is_checked and not self.stops_at(vars(module).get("__name__")):
            self.modules.append(module)
            namespace = vars(module)
            is_users = origin is Origin.USER
            self.module_globals.append((namespace, is_users))
            for name in self.attributes:
                if name in namespace or (is_users and self.may_appear(name, namespace)):
                    self.add_global(namespace, name)

    def add_attribute(self, name: str, is_assigned: bool = True) -> None:
        """Record an attribute name, and watch the global of that name in every module found so far.

        Bytecode does not say which object has the attribute, so any module might.
        """
        is_new = name not in self.attributes or (is_assigned and not self.attributes[name])
        if is_new and not name.endswith("__"):
            self.attributes[name] = is_assigned
            for namespace, is_users in self.module_globals:
                if name in namespace or (is_users and self.may_appear(name, namespace)):
                    self.add_global(namespace, name)

    def may_appear(self, name: str, namespace: dict[str, Any]) -> bool:
        """Return whether an assignment or a module's `__getattr__` may create the global `name`.

        A global that does not exist yet is watched only if it may appear. Watching every name in
        every module would take minutes for a large project.
        """
        return self.attributes[name] or "__getattr__" in namespace

    def add_all_globals(self, code: CodeType, namespace: dict[str, Any]) -> None:
        """Add every global that `code` could look up or create by reflection."""
        if origin_of(namespace).is_checked:
            for name in (*namespace, *code.co_consts):
                if isinstance(name, str) and name.isidentifier() and not name.endswith("__"):
                    self.add_global(namespace, name)

    def add_global(self, namespace: dict[str, Any], name: str) -> None:
        """Watch one global for rebinding, and follow its value."""
        watch = self.namespaces.get(id(namespace))
        if watch is None:
            watch = self.namespaces[id(namespace)] = GlobalsWatch(namespace)
            self.watches.append(watch)
            # Record all of the module's sentinels, since one may reach a node in a message without
            # any handler naming it.
            sentinels = [key for key, value in namespace.items() if type(value) in SENTINELS]
            self.variables += [(f"{watch.path}.{key}", namespace[key]) for key in sentinels]
        if name not in watch.names:
            value = resolve_global(namespace, name)
            if not (self.is_in_handler and callable(value)):  # a stub may be in its place
                watch.add(name)
            self.add_variable(f"{watch.path}.{name}", value)

    def add_variable(self, path: str, value: object) -> None:
        """Record a named value, and queue it unless it is data that was declared harmless."""
        if type(value) in ATOMS or value is UNSET:
            return
        self.variables.append((path, value))
        if callable(value) or not self.is_harmless(path):
            self.queue.append((path, value))


class Checkpoint:
    """A saved position of a `Scan`. `restore` makes the scan forget what it has found since."""

    def __init__(self, scan: Scan) -> None:
        self.scan = scan
        self.visited = len(scan.visited)
        self.code = len(scan.code)
        self.variables = len(scan.variables)
        self.namespaces = [*scan.namespaces.values()]
        self.watches = {*scan.watches}
        self.names = self.count_names()

    def count_names(self) -> tuple[int, int, int]:
        watched_globals = sum(len(watch.names) for watch in self.namespaces)
        return watched_globals, len(self.scan.attributes), len(self.scan.modules)

    def new_code(self) -> list[CodeType]:
        return [code for code, _ in islice(self.scan.code.values(), self.code, None)]

    def can_restore(self) -> bool:
        """Return whether the scan may forget what it has found since the checkpoint.

        It may not if it has found new source code or names. Those must be kept, and may lead to any
        of the new objects. A model's source is finite, so the refusals end. Generated code is
        ignored, since `@dataclass` generates more on every run.
        """
        has_source = any(not code.co_filename.startswith("<") for code in self.new_code())
        return not has_source and self.names == self.count_names()

    def restore(self, kept: Collection[Watch]) -> None:
        scan = self.scan
        truncate(scan.visited, self.visited)
        truncate(scan.code, self.code)
        truncate(scan.namespaces, len(self.namespaces))
        del scan.variables[self.variables :]
        scan.watches = [watch for watch in scan.watches if watch in self.watches or watch in kept]


def resolve_global(namespace: dict[str, Any], name: str) -> object:
    """Return a global, or UNSET. If a `lazy import` has bound it, carry that import out first."""
    if type(value := namespace.get(name, UNSET)) is LazyImportType:
        with suppress(Exception, SystemExit):  # the code's own use of the name will raise again
            value = namespace[name] = value.resolve()
    return value


def truncate(table: dict[int, Any], length: int) -> None:
    while len(table) > length:
        table.popitem()


def package_of(value: Any) -> str:
    """Return the package that defines a function or a class, or the class of an object."""
    while type(value) in (partial, MethodType, CachedFunction):
        value = getattr(value, WRAPPERS[type(value)][0])
    definition = value if is_a(value, type | FunctionType) else type(value)
    return top_level(str(definition.__module__))


def is_sealed(module: object, packages: Collection[str]) -> bool:
    """Return whether a module belongs to a library in `packages`. User code is never sealed."""
    return top_level(str(module)) in packages and module_origin(module) is Origin.LIBRARY


def is_declaration(value: object) -> bool:
    module = str(type(value).__module__)
    return module.startswith(DECLARATIONS) and not module.startswith(SESSIONS)


def has_watchable_state(kind: type) -> bool:
    """Return False for the checker's objects, loggers and the like, and immutable values."""
    origins = [module_origin(base.__module__) for base in kind.__mro__]
    if origins[0] is Origin.CHECKER or Origin.DIAGNOSTIC in origins or kind in STATELESS:
        return False
    return top_level(str(kind.__module__)) not in VALUE_MODULES


def defaults(function: FunctionType) -> Iterator[tuple[str, object]]:
    """Yield the name and default value of each parameter that has one."""
    positional = function.__code__.co_varnames[: function.__code__.co_argcount]
    yield from zip(reversed(positional), reversed(function.__defaults__ or ()), strict=False)
    yield from (function.__kwdefaults__ or {}).items()


def imported_modules(code: CodeType, namespace: dict[str, Any]) -> Iterator[object]:
    """Yield the modules that `code` would import when it runs, and import them now.

    The modules' constants must be registered by name before the first node is stored as a state or
    restored from one. A library's optional dependencies are not imported. They are found later if
    their code runs.
    """
    # With `import_module` or `sys.modules`, any string constant may name a module.
    if not DYNAMIC_IMPORT.isdisjoint(code.co_names) and origin_of(namespace) is Origin.USER:
        names = [name for name in (namespace.get("__name__"), *code.co_consts) if type(name) is str]
        yield from map(sys.modules.get, names)
    for name, members, level in imports(code):
        # Whether the import stays within the code's own package.
        is_internal = level or top_level(name) == top_level(str(namespace.get("__name__")))
        if is_internal or (origin_of(namespace) is Origin.USER and module_origin(name).is_checked):
            with suppress(Exception, SystemExit):  # the handler's own import will raise again
                # For `import a.b`, `__import__` returns the package `a`, so yield `a.b` as well.
                yield __import__(name, namespace, None, members, level)
                yield None if level else sys.modules.get(name)
