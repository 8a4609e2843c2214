"""Give classes, functions and constants names that are the same in every process.

A stored (*frozen*) state refers to such objects by name instead of copying them.

* The user's definitions are named by `__qualname__` alone, since their module's name depends on how
  it was loaded. Definitions with equal names are numbered, in a reproducible order.
* A library's definitions are named `module:qualname`.
* Anything else gets a name that is unique but means nothing to another process.

A sentinel such as `MISSING = object()` needs a name too, because a copy would fail an `is` test.
`reachability.Scan` finds the user's sentinels, and this file finds those in the modules that `Scan`
skips.
"""

from __future__ import annotations

import logging
import sys
from collections import Counter, deque
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext, suppress
from enum import Enum, Flag
from functools import _lru_cache_wrapper
from importlib import import_module
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType
from typing import Any, Protocol

from roamcheck.nodes.analysis.origins import (
    Origin,
    is_roamcheck,
    is_user_code,
    module_name,
    module_origin,
)
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.counting import Symbolic
from roamcheck.nodes.runtime import Hashes, Hooks, runtime_of
from roamcheck.nodes.snapshot import PropertyCall
from roamcheck.nodes.support.inspection import is_a, is_module, own_dict
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import SCALARS, canonical_key, is_standard

from .class_layout import ClassLayout, class_layout, is_native
from .definitions import reachable
from .forms import ENUM, MAPPING, OPAQUE, REFERENCE, SEQUENCE, SET, Term, UnsupportedState, digest

DEFINITIONS = (type, FunctionType, _lru_cache_wrapper)
LOGGER = "logger "  # the prefix of a logger's name
MODULE = "module "
MAX_NAME = 200  # characters; the path to a part of a constant can be arbitrarily long


@record(frozen=True, eq=False)
class FunctionCode:
    """The parts shared by all closures of one `def` or `lambda`."""

    code: CodeType
    namespace: dict[str, Any]


class FreezerHooks(Hooks):
    def extend(self, references: References) -> None:
        """Let a `Runtime` set up `references` to freeze its own objects. By default, do nothing."""


class NodeGlobals(Protocol):
    """Gives property functions access to the globals and clocks that differ from node to node."""

    def may_be_read(self, node: Any, values: Iterable[object]) -> bool:
        """Return whether a property may read more of `node` than `values`, such as its clock."""

    def adapt(
        self, function: Callable[..., Any], call: PropertyCall, on_copies: bool = False
    ) -> PropertyCall:
        """Wrap `call`, which evaluates the property `function`, so that it sees the nodes' globals.

        `on_copies` says that the nodes passed to it will take no further step.
        """


class DynamicClasses(Container[object], Protocol):
    """The classes that node code has created while running.

    Each copy of a node has its own version of such a class, so the class counts as data.
    """

    def layout(self, layout: ClassLayout, is_step_class: bool) -> ClassLayout:
        """Return `layout` adjusted for a dynamic class. A layout says how to read an object."""

    def first_equal(self, code: CodeType) -> CodeType:
        """Return the first code object seen that equals `code`.

        This lets the copies of a class share the code of their generated methods.
        """


class References:
    """A registry that names code and constants, in the same way in every process.

    A frozen state does not copy these objects. It holds a *term*, usually (REFERENCE, name). The
    definitions reachable from `roots` are named first, and others as they are met.

    `_aliases` has stable names for the user's modules, whose real names depend on how they were
    loaded. `local_names` mean nothing to another process.
    """

    def __init__(self, roots: Iterable[object] = (), sealed: Iterable[str] = ()) -> None:
        self.sealed = frozenset(sealed)  # packages; see `programs/sealing.py`
        self.objects: dict[str, Any] = {}  # by name
        self.terms: dict[int, Term] = {}  # the term of each definition, by address
        self.constants: dict[int, Term] = {}  # the term of each constant, by address
        self.classes: dict[type, tuple[ClassLayout, str]] = {}  # the results of `describe`
        self.layout_of: Callable[[type], ClassLayout] = class_layout  # a runtime may set this
        self.hashes: Hashes | None = None  # likewise
        self.uncollected: Callable[[], AbstractContextManager[None]] = nullcontext  # likewise
        # The next three attributes are set only for asyncio programs; see `programs/globals/`.
        self.globals: Any = None
        self.property_globals: NodeGlobals | None = None
        self.step_classes: DynamicClasses | None = None
        self.by_image: dict[bytes | None, Any] = {}  # recent results of `freeze`
        self.image_bytes = 0
        self.local_names: set[str] = set()
        self.is_searching = False  # constants added during a search get local names
        self._uses: Counter[str] = Counter()  # how often each name was already taken
        # Each function's `FunctionCode`, keyed by the addresses of its code and its globals.
        self._codes: dict[tuple[int, int], FunctionCode] = {}
        self._aliases: dict[str, str] = {}  # by the name of a module of the user
        self._namespaces: dict[int, dict[str, Any]] = {}  # the globals of the user's functions
        self._indexed: set[str] = set()  # the modules that `_index` has walked
        self._sentinel_modules: set[str] = set()  # the modules searched by `add_sentinels`
        for root in roots:
            self._add_root(root)

    def add_constant(self, name: str, value: object, with_parts: bool = True) -> None:
        """Register a module-level object and its mutable parts, for states to refer to by name.

        `name` is the object's dotted name. A part is named by its path from the object. If not
        `with_parts`, only the object itself is registered.
        """
        if module := self._user_module(name):
            name = name[len(module) + 1 :]
        queue = deque([(name, value)])
        while queue:
            path, part = queue.popleft()
            if type(part) in SCALARS:
                continue
            layout, _ = self.describe(type(part))
            # Skip what has a name already, either as a constant or as code.
            if id(part) in self.constants or (layout.is_program and self.term(part)):
                continue
            path = path if len(path) <= MAX_NAME else f"{name}#{digest(path)}"
            # A part without identity, such as a tuple, may be copied, so it needs no name.
            if layout.has_identity:
                self.constants[id(part)] = REFERENCE, self._register(path, part)
                if self.is_searching:
                    self.local_names.add(self.constants[id(part)][1])
            if with_parts and not is_roamcheck(layout.kind):
                queue += [(path + label, child) for label, child in labelled_parts(part, layout)]

    def describe(self, kind: type) -> tuple[ClassLayout, str]:
        """Return the layout and name of a class."""
        if kind not in self.classes:
            layout = self.layout_of(kind)
            term = self.term(layout.kind)
            if self.step_classes is not None:
                layout = self.step_classes.layout(layout, is_step_class=term is None)
            if term is None:  # a class created at run time has one name for all its copies
                term = REFERENCE, f"?:{kind.__qualname__}"
                self.objects.setdefault(term[1], kind)
                self.local_names.add(term[1])
            self.classes[kind] = layout, term[1]
            self._add_importable(singletons(layout))
        return self.classes[kind]

    def most_namesakes(self) -> int:
        """Return the most clashes on any one local name. Three definitions of a name give 2."""
        return max((uses for name, uses in self._uses.items() if name.startswith("?:")), default=0)

    def portable_path(self, dotted: str) -> str:
        """Return a dotted name that does not depend on how the user's modules were loaded."""
        module = self._user_module(dotted)
        return self._aliases.get(module, "") + dotted[len(module) :]

    def add_sentinels(self) -> None:
        """Register the `object()` sentinels of the standard modules that are imported so far."""
        if len(sys.modules) != len(self._sentinel_modules):
            previous = self._sentinel_modules
            self._sentinel_modules = set(sys.modules)
            for module in sorted(self._sentinel_modules - previous):
                self._add_importable(bare_sentinels(module))

    def term(self, item: Any) -> Term:
        """Return the term by which a state refers to a class, function, module, enum or the like.

        Return None for a closure or a bound method, which a state copies as data.
        """
        if id(item) in self.terms:
            return self.terms[id(item)]
        if is_a(item, Enum):
            return self._enum_term(item)
        if is_a(item, Symbolic):
            return self._define(item._symbol, item)
        if is_a(item, logging.Logger):
            name = LOGGER + self.portable_path(item.name)
            self.objects.setdefault(name, item)
            return REFERENCE, name
        if is_a(item, ModuleType):
            return self._define(MODULE + self._aliases.get(item.__name__, item.__name__), item)
        # A built-in method that is bound to an object, such as `items.append`, is data.
        if is_a(item, BuiltinFunctionType) and not isinstance(item.__self__, ModuleType | None):
            return None
        return self._definition_term(item)

    def code_of(self, function: FunctionType) -> FunctionCode:
        """Return the `FunctionCode` of a closure, and give it a name if it has none yet."""
        code = function.__code__
        if (
            self.step_classes is not None
            and (id(code), id(function.__globals__)) not in self._codes
        ):
            code = self.step_classes.first_equal(code)
        namespace = function.__globals__
        # If the code has no name yet, index its module. Failing that, give it a local name, which
        # starts with "?:".
        if (key := (id(code), id(namespace))) not in self._codes:
            self._index(str(namespace.get("__name__")))
        if key not in self._codes:
            self.local_names.update(self._add_code("?:", code, namespace))
        return self._codes[key]

    def resolve(self, name: str) -> Any:
        """Return the object with this name. Raises UnsupportedState."""
        if name not in self.objects:
            module = (
                name.removeprefix(MODULE) if name.startswith(MODULE) else name.rpartition(":")[0]
            )
            if module and module not in sys.modules:
                with suppress(ImportError):  # the process that saved the state had imported it
                    import_module(module)
            # Look the name up. If that fails, as for a lambda, `_index` names the module's other
            # definitions.
            if (item := self._find(name)) is not None:
                return self.objects.setdefault(name, item)
            self._index(module)
        if name not in self.objects:
            raise UnsupportedState(f"a reference to {name}, which this process has not defined")
        return self.objects[name]

    def _add_importable(self, constants: Iterable[tuple[str, object]]) -> None:
        """Register (name, constant) pairs whose names any process can look up."""
        for name, instance in constants:
            self.objects[name] = instance
            self.constants.setdefault(id(instance), (REFERENCE, name))

    def _add_root(self, root: object) -> None:
        """Name the sentinels, modules, definitions and code that `root` leads to."""
        walk = reachable(root)
        for path, item in walk:
            if type(item) is object:  # a sentinel, possibly unused by the nodes
                label = path.rpartition("/")[2]
                self.add_constant(label if label.isidentifier() else "sentinel", item)
        items = [item for _, item in walk if is_a(item, (*DEFINITIONS, ModuleType))]
        for item in items:
            if is_a(item, type) and issubclass(item, Node):
                FreezerHooks.of(runtime_of(item)).extend(self)
        for item in items:
            is_own = is_user_code(item)
            # A class that was created dynamically claims to belong to one of these modules.
            if is_own and module_name(item) not in ("types", "abc", "None"):
                self._aliases.setdefault(module_name(item), f"<model {len(self._aliases)}>")
            if is_a(item, ModuleType):
                self.term(item)
            # An importable library definition is named later, when it is first needed.
            elif is_own or self._find(":".join(origin(item))) is not item:
                self._define(origin(item)[1], item)
        for item in items:
            if is_a(item, FunctionType) and item.__globals__.get("__name__") in self._aliases:
                self._namespaces[id(item.__globals__)] = item.__globals__
                self._add_code("", item.__code__, item.__globals__)

    def _enum_term(self, member: Enum) -> Term:
        """Return a member's term: by name, or by value for flags. None if neither identifies it."""
        kind = type(member)
        if self.term(kind) is None:
            return None
        is_named = not isinstance(member, Flag) and kind.__members__.get(member._name_) is member
        if is_named:
            return self.terms.setdefault(id(member), (ENUM, self.term(kind)[1], member._name_))
        return (ENUM, self.term(kind)[1], member._value_) if type(member._value_) is int else None

    def _definition_term(self, item: Any) -> Term:
        """Name a newly met class or function, and return its term. Return None for a closure.

        Prefer its import name, then a name that `_index` finds in its module, then a local name.
        """
        module, qualname = origin(item)
        name = qualname if module in self._aliases else f"{module}:{qualname}"
        if self._find(name) is item and self.objects.get(name, item) is item:
            return self._define(name, item)
        self._index(module)
        if id(item) in self.terms:
            return self.terms[id(item)]
        is_closure = is_a(item, FunctionType) and "<locals>" in item.__code__.co_qualname
        if is_closure or is_a(item, _lru_cache_wrapper) or item in (self.step_classes or ()):
            return None
        term = self._define(f"?:{qualname}", item)
        self.local_names.add(term[1])
        return term

    def _index(self, module: str) -> None:
        """Name a library module's definitions, including those without an import name (lambdas)."""
        # The user's modules, which are the keys of `_aliases`, were walked from the roots.
        if module in self._indexed or module in self._aliases or module not in sys.modules:
            return
        self._indexed.add(module)
        for _, item in reachable(sys.modules[module], lambda part: module_name(part) == module):
            if is_a(item, DEFINITIONS) and origin(item)[0] == module:
                self._define(":".join(origin(item)), item)
            if is_a(item, FunctionType) and item.__globals__.get("__name__") == module:
                self._add_code(f"{module}:", item.__code__, item.__globals__)

    def _add_code(self, prefix: str, code: CodeType, namespace: dict[str, Any]) -> list[str]:
        """Name a code object and those nested in it, and return the new names.

        Each name begins with `prefix`: "module:" for a library, "" for the user's code, or "?:" for
        a local name. `namespace` is the code's globals.
        """
        if (key := (id(code), id(namespace))) in self._codes:
            return []
        source = self._codes[key] = FunctionCode(code, namespace)
        names = [self._define(f"{prefix}{code.co_qualname}()", source)[1]]
        for constant in code.co_consts:
            if isinstance(constant, CodeType):
                names += self._add_code(prefix, constant, namespace)
        return names

    def _define(self, name: str, item: object) -> Term:
        """Return the term of a definition, and register it under `name` if it is new."""
        if id(item) not in self.terms:
            if ":" in name and (owner := self._find(name)) is not None:
                # An importable object has priority for its name.
                self.objects.setdefault(name, owner)
            self.terms[id(item)] = REFERENCE, self._register(name, item)
        return self.terms[id(item)]

    def _register(self, name: str, item: object) -> str:
        """Store an object under `name`, or under `name#2`, ... if that is taken."""
        unique = name
        while self.objects.setdefault(unique, item) is not item:
            self._uses[name] += 1
            unique = f"{name}#{self._uses[name] + 1}"
        return unique

    def _user_module(self, dotted: str) -> str:
        """Return the user's module with which a dotted name starts, or an empty string."""
        while dotted and dotted not in self._aliases:
            dotted = dotted.rpartition(".")[0]
        return dotted

    def _find(self, name: str) -> Any:
        """Look a name up in the imported modules. Return None if it is not there.

        A name is "logger x", "module x", "module:qualname", or a bare qualified name from one of
        the user's modules.
        """
        if name.startswith(LOGGER):
            for module, alias in self._aliases.items():
                name = name.replace(alias, module)
            return logging.getLogger(name.removeprefix(LOGGER))
        if name.startswith(MODULE):
            return sys.modules.get(name.removeprefix(MODULE))
        module, _, qualname = name.rpartition(":")
        first, *rest = qualname.split(".")
        spaces: Iterable[dict[str, Any]] = self._namespaces.values()
        if module:
            spaces = [getattr(sys.modules.get(module), "__dict__", {})]
        item = next((space[first] for space in spaces if first in space), None)
        for part in rest:
            item = own_dict(item).get(part)
            item = item.__func__ if is_a(item, staticmethod | classmethod) else item
        # Try the built-in types that the module does not export. A name with "(" denotes a code
        # object, not a type.
        if item is None and not rest and module in sys.stdlib_module_names and "(" not in first:
            return hidden_type(module, first)
        return item


def origin(item: Any) -> tuple[str, str]:
    """Return the module and the qualified name of a definition."""
    owner = item if is_a(item, type) else getattr(item, "__objclass__", item)
    name = getattr(item, "__qualname__", None) or getattr(item, "__name__", None)
    if name is None:
        name = repr(item) if item in (..., NotImplemented) else type(item).__name__
    return str(getattr(owner, "__module__", None) or "builtins"), name


# The results of `hidden_type`, by module and name. Each check asks for the same few, and `object`
# may have thousands of subclasses to search. A miss is not cached, since an import may yet define
# the type.
HIDDEN_TYPES: dict[tuple[str, str], type] = {}


def hidden_type(module: str, name: str) -> type | None:
    """Find a built-in type that its module does not export, such as `list_iterator`."""
    if (module, name) in HIDDEN_TYPES:
        return HIDDEN_TYPES[module, name]
    for base in (object, type({}.keys()), type({}.values()), type({}.items()), BuiltinFunctionType):
        for kind in type.__subclasses__(base):
            if kind.__name__ == name and kind.__module__ == module and is_native(kind):
                HIDDEN_TYPES[module, name] = kind
                return kind
    return None


def labelled_parts(value: Any, layout: ClassLayout) -> list[tuple[str, Any]]:
    """Return the parts of a constant, in an order that does not depend on the hash seed.

    Each has a label: "[key]" or "[index]" for an item, "{key}" for a key or set member, and ".name"
    for an attribute. `layout` says how to read instances of the value's class.
    """
    parts: list[tuple[str, Any]] = []
    style = layout.adapter.style
    read = layout.adapter.read
    with suppress(Exception):  # skip content that cannot be read
        content = [*read(value)] if read and style != OPAQUE else []
        if style == MAPPING:
            # A mapping's content is its default factory, then keys and values in turn.
            pairs = zip(content[1::2], content[2::2], strict=True)
            parts += [(f"[{key_label(k)}]", v) for k, v in pairs if type(v) not in SCALARS]
        if style in (MAPPING, SET):
            keys = content[1::2] if style == MAPPING else content
            parts += [(f"{{{key_label(k)}}}", k) for k in keys if type(k) not in SCALARS]
        else:
            items = content[1:] if style == SEQUENCE else content  # without the maximum length
            parts += [(f"[{n}]", part) for n, part in enumerate(items)]
    if layout.has_dict:
        parts += [(f".{k}", v) for k, v in own_dict(value).items()]
    for name, slot in layout.slots.items():
        with suppress(AttributeError):
            parts.append((name, slot.__get__(value)))
    return sorted(parts, key=lambda part: part[0])


def key_label(key: object) -> str:
    """Return a text for a dict key or set member that is the same in every process."""
    if is_a(key, Enum):
        return f"{type(key).__name__}.{key._name_}"
    return repr(key) if type(key) in SCALARS else f"#{digest(canonical_key(key))[:8]}"


def singletons(layout: ClassLayout) -> Iterator[tuple[str, Any]]:
    """Yield a standard class's well-known instances, such as `dataclasses.MISSING`.

    Each is a global of the class's module, and comes with its name, "module:name". Code may compare
    it with `is`, so a state must refer to it and not copy it.
    """
    kind = layout.kind
    module = str(kind.__module__)
    # A timezone is compared by value, but code also tests `tz is UTC`.
    is_special = (layout.has_identity and module != "builtins") or kind.__name__ == "timezone"
    if is_special and not layout.is_program and is_unscanned(kind):
        for name, item in sorted(getattr(sys.modules.get(module), "__dict__", {}).items()):
            if type(item) is kind:
                yield f"{module}:{name}", item


def is_unscanned(kind: type) -> bool:
    """Return whether a class belongs to a module whose globals `reachability.Scan` skips."""
    is_general = module_origin(kind.__module__) is Origin.STANDARD
    return is_general or is_standard(kind) or is_roamcheck(kind)


def bare_sentinels(module_name: str) -> Iterator[tuple[str, object]]:
    """Yield each `object()` among a standard module's globals and class attributes, by name."""
    module = sys.modules.get(module_name)
    if not is_module(module) or module_origin(module_name) is not Origin.STANDARD:
        return
    for name, item in [*vars(module).items()]:
        if type(item) is object:
            yield f"{module_name}:{name}", item
        elif issubclass(type(item), type) and vars(item).get("__module__") == module_name:
            for attribute, value in vars(item).items():
                if type(value) is object:
                    yield f"{module_name}:{name}.{attribute}", value
