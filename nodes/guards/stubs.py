"""Replace functions such as `os.urandom` with the user's stubs while a node's handler runs.

A node class lists its stubs by dotted name in `Node.stubs`.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from importlib import import_module
from inspect import getattr_static, unwrap
from itertools import compress
from types import CodeType, FrameType, LazyImportType, ModuleType
from typing import Any, NamedTuple
lazy from pkgutil import resolve_name

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import is_debuggers_call, top_level
from roamcheck.nodes.analysis.syntax_trees import parse
from roamcheck.nodes.class_node import CURRENT, Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.inspection import is_module, source_text
lazy from roamcheck.nodes.support.host_threads import Shield

from .loaded_modules import may_hold
from .reachability import resolve_global

# The deepest recursion allowed for one stub: beyond real use, and short of Python's own limit.
MAX_NESTING = 100


class Patch(NamedTuple):
    owner: Any  # a module, class or object
    name: str
    original: Any
    replacement: Any


class Stubs:
    """A context manager that installs the stubs of one node class.

    The class's `Runtime` may have stubs too, such as a virtual clock. Those define how the node
    runs, so the verdict does not list them as assumptions. The class's own stubs take precedence.
    """

    def __init__(
        self,
        kind: type[Node],
        references: References,
        only: Mapping[str, Callable[..., Any]] | None = None,
    ) -> None:
        """Prepare the stubs in `only` if it is given, or else the class's and its runtime's."""
        if not isinstance(kind.stubs, Mapping) or not all(map(callable, kind.stubs.values())):
            raise ModelError(
                f'{kind.__name__}.stubs must look like {{"os.urandom": lambda node, n: bytes(n)}}'
            )
        self.kind = kind
        self.references = references
        self.paths: set[str] = set()
        self.called: set[str] = set()  # the paths whose stub has run
        self.patches: list[Patch] = []
        self.shield: Shield | None = None  # made with the first patch
        self.prepared = 0  # how many of `patches` are covered by `make` and `undo`
        self.make: list[Callable[[], object]] = []
        self.undo: list[Callable[[], object]] = []
        # Each stubbed standard-library function and its replacement, by the function's address.
        self.standard: dict[int, tuple[Any, Any]] = {}
        self.searched: set[str] = set()  # the modules searched for aliases of those functions
        # Maps the address of each function that the user has stubbed to (the stub's code, the
        # function to run when the stub calls the original).
        self.wrapped: dict[int, tuple[CodeType, Any]] = {}
        self.add({**kind.__runtime__.stubs, **kind.stubs} if only is None else only)

    def __enter__(self) -> None:
        if self.standard and len(sys.modules) != len(self.searched):
            self.search_new_modules()
        if self.prepared != len(self.patches):
            self.prepared = len(self.patches)
            self.make = assignments((p.owner, p.name, p.replacement) for p in self.patches)
            self.undo = assignments((p.owner, p.name, p.original) for p in reversed(self.patches))
        if self.shield:
            self.shield.put_up()
        for assign in self.make:
            assign()

    def __exit__(self, *_: object) -> None:
        for assign in self.undo:
            assign()
        if self.shield:
            self.shield.take_down()

    def add(self, stubs: Mapping[str, Callable[..., Any]]) -> None:
        """Add stubs by dotted name, such as "os.urandom". Raises ModelError for a wrong name.

        Aliases, as from `from os import urandom`, are replaced too: in the node's own modules and,
        for a standard function, in all third-party modules.
        """
        self.paths.update(stubs)
        functions = {}
        for path, stub in stubs.items():
            function, replacement = self.add_patch(str(path), stub)
            functions[id(function)] = function, replacement
            if top_level(str(path)) in sys.stdlib_module_names:
                self.standard[id(function)] = function, replacement
        own_modules = {base.__module__ for base in self.kind.__mro__[:-2]}  # without Node, object
        self.add_aliases(own_modules, functions)
        self.searched.clear()

    def add_patch(self, path: str, stub: Callable[..., Any]) -> tuple[Any, Any]:
        """Add a patch for the function named `path`. Return that function and its replacement."""
        # Import `library_adapters` before any stub is installed, since its table must hold the real
        # types. Otherwise a handler might be the first to import it.
        import_module("roamcheck.nodes.objects.library_adapters")
        prefix, _, name = path.rpartition(".")
        try:
            owner = resolve_name(prefix)
            function = getattr(owner, name)
            # From a class, take the raw descriptor, so that a static method is restored as one.
            original = getattr_static(owner, name) if isinstance(owner, type) else function
            setattr(owner, name, original)  # fails now if the attribute is read-only
        except (ImportError, AttributeError, TypeError, ValueError) as error:
            raise ModelError(
                f"{self.kind.__name__}.stubs: cannot replace {path!r}: {error}"
            ) from None
        note_call = partial(self.called.add, path)
        if stub is self.kind.stubs.get(path) and (code := code_of(stub)):
            # If the runtime stubs this function too, as it does a program's clock, the user's stub
            # wraps the runtime's stub and not the real function.
            modelled = self.kind.__runtime__.stubs.get(path)
            below = function if modelled is None else dispatcher(function, modelled, note_call)
            self.wrapped[id(function)] = code, below
            note_call = partial(self.note_users_call, path, code)
        replacement = dispatcher(function, stub, note_call)
        self.references.add_constant(f"stub of {path}", replacement)  # a node may store it
        # As a plain function on a class, the replacement would receive the instance as well.
        is_static = isinstance(original, staticmethod | classmethod)
        member = staticmethod(replacement) if is_static else replacement
        self.patches.append(Patch(owner, name, original, member))
        self.shield = self.shield or Shield()
        self.shield.add(owner, name)
        return function, replacement

    def note_users_call(self, path: str, stub: CodeType) -> None:
        """Record a call of the user's stub, and reject the model if the stub recurses without end.

        Otherwise the RecursionError would be reported as a bug in the node.
        """
        self.called.add(path)
        depth = 0
        frame: FrameType | None = sys._getframe(1)
        while frame is not None:
            depth += frame.f_code is stub
            frame = frame.f_back
        if depth > MAX_NESTING and CURRENT.value is not None:
            CURRENT.value.refuse(
                f"the stub of {path} calls itself; write `original = {path}` at the top of its"
                " file, and use that name only in the stub"
            )

    def uncalled_stubs_named(self, function: str) -> list[str]:
        """Return the names of the user's unused stubs that end like `function`.

        For example, "mylib.sleep" ends like "time.sleep".
        """
        ending = f".{function.rpartition('.')[2]}"
        return [
            path for path in self.kind.stubs if path.endswith(ending) and path not in self.called
        ]

    def search_new_modules(self) -> None:
        loaded = set(sys.modules)
        excluded = {*sys.stdlib_module_names, "roamcheck"}
        new = [*loaded - self.searched]
        suspects = compress(new, may_hold([*map(sys.modules.get, new)], self.standard))
        names = [name for name in suspects if top_level(name) not in excluded]
        self.add_aliases(names, self.standard)
        self.searched = loaded

    def add_aliases(self, modules: Iterable[str], functions: Mapping[int, tuple[Any, Any]]) -> None:
        """Add a patch for each global of these modules that is one of `functions`, by address."""
        for module_name in modules:
            module = sys.modules.get(module_name)
            if not issubclass(type(module), ModuleType):
                continue
            namespace = object.__getattribute__(module, "__dict__")  # does not load a lazy module
            if LazyImportType in map(type, [*namespace.values()]):
                self.resolve_aliases(namespace)
            if functions.keys().isdisjoint(map(id, [*namespace.values()])):
                continue
            for alias, value in [*namespace.items()]:
                if id(value) in functions and f"{module_name}.{alias}" not in self.paths:
                    _, replacement = functions[id(value)]
                    stub, below = self.wrapped.get(id(value), (None, None))
                    if stub and is_only_read_by(stub, alias, namespace):
                        replacement = below
                    self.patches.append(Patch(module, alias, value, replacement))

    def resolve_aliases(self, namespace: dict[str, Any]) -> None:
        """Resolve each lazy import of a stubbed function. In a handler, it would keep the stub."""
        texts = {f"<lazy_import {path!r}>" for path in self.paths}  # only `repr` shows the target
        for alias, value in [*namespace.items()]:
            if type(value) is LazyImportType and repr(value) in texts:
                resolve_global(namespace, alias)


def code_of(stub: Callable[..., Any]) -> CodeType | None:
    while isinstance(stub, partial):
        stub = stub.func
    function = stub if hasattr(stub, "__code__") else type(stub).__call__
    return getattr(unwrap(function), "__code__", None)


def is_only_read_by(stub: CodeType, alias: str, namespace: dict[str, Any]) -> bool:
    """Return whether only the stub reads the global `alias`, as for `real_sleep = asyncio.sleep`.

    Such an alias is left unpatched, so that the stub calls the original directly. If the call went
    through `dispatcher`, it would seem to come from the checker. The purity checks would then miss
    a read of the real clock.
    """
    if namespace.get("__file__") != stub.co_filename:
        return False
    tree = parse(source_text(stub.co_filename, namespace))
    names = (node for node in ast.walk(tree) if isinstance(node, ast.Name) and node.id == alias)
    reads = {name.lineno for name in names if isinstance(name.ctx, ast.Load)}
    own_lines = {line for code in nested_code(stub) for _, _, line in code.co_lines()}
    return bool(reads) and reads <= own_lines


def assignments(changes: Iterable[tuple[Any, str, Any]]) -> list[Callable[[], object]]:
    """Return functions that set the attributes given as (owner, name, value).

    There may be dozens, so a single `update` sets all attributes of one module.
    """
    calls: list[Callable[[], object]] = []
    by_module: dict[ModuleType, dict[str, Any]] = {}
    for owner, name, value in changes:
        if is_module(owner):
            by_module.setdefault(owner, {})[name] = value
        else:
            calls.append(partial(setattr, owner, name, value))
    return calls + [partial(vars(module).update, new) for module, new in by_module.items()]


def dispatcher(
    original: Callable[..., Any], stub: Callable[..., Any], note_call: Callable[[], None]
) -> Callable[..., Any]:
    """Return a function that calls `stub` inside a handler. Other threads get the original."""

    def dispatch(*args: Any, **kwargs: Any) -> Any:
        node = getattr(CURRENT.value, "node", None)
        # At a breakpoint, the debugger waits and reads the clock on top of the handler's frame.
        if node is None or ("pydevd" in sys.modules and is_debuggers_call(sys._getframe(1))):
            return original(*args, **kwargs)
        note_call()
        return stub(node, *args, **kwargs)

    return dispatch
