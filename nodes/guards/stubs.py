"""Replace the functions named in `Node.stubs` while a handler runs."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from inspect import getattr_static
from pkgutil import resolve_name
from types import ModuleType
from typing import Any, NamedTuple

from roamcheck.nodes.class_node import CURRENT, Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.references import References


class Patch(NamedTuple):
    owner: Any  # a module, class or object
    name: str
    original: Any
    replacement: Any


class Stubs:
    """A context manager that installs the stubs of one node class."""

    def __init__(self, kind: type[Node], references: References) -> None:
        if not isinstance(kind.stubs, Mapping) or not all(map(callable, kind.stubs.values())):
            raise ModelError(
                f'{kind.__name__}.stubs must look like {{"os.urandom": lambda node, n: bytes(n)}}'
            )
        self.patches = [patch for path in kind.stubs for patch in patches(kind, path, references)]

    def __enter__(self) -> None:
        for patch in self.patches:
            setattr(patch.owner, patch.name, patch.replacement)

    def __exit__(self, *_: object) -> None:
        for patch in self.patches:
            setattr(patch.owner, patch.name, patch.original)


def patches(kind: type[Node], path: str, references: References) -> Iterator[Patch]:
    """Yield the patch for a dotted name, and those for its `from ... import` aliases.

    `path` is a key of `kind.stubs`, such as "os.urandom". A patch says which attribute to replace
    while a handler runs. Raises ModelError if the name cannot be found or assigned.
    """
    prefix, _, name = str(path).rpartition(".")
    try:
        owner = resolve_name(prefix)
        function = getattr(owner, name)
        # From a class, take the raw descriptor, so that a static method is restored as one.
        original = getattr_static(owner, name) if isinstance(owner, type) else function
        setattr(owner, name, original)  # fails now if the attribute is read-only
    except (ImportError, AttributeError, TypeError, ValueError) as error:
        raise ModelError(f"{kind.__name__}.stubs: cannot replace {path!r}: {error}") from None
    replacement = dispatcher(function, kind.stubs[path])
    references.add_constant(f"stub of {path}", replacement)  # a node may store the function
    # As a plain function on a class, the replacement would receive the instance as well.
    is_static = isinstance(original, staticmethod | classmethod)
    yield Patch(owner, name, original, staticmethod(replacement) if is_static else replacement)
    for module_name in importers(kind, prefix):
        module = sys.modules.get(module_name)
        if issubclass(type(module), ModuleType):
            namespace = object.__getattribute__(module, "__dict__")  # does not load a lazy module
            for alias, value in [*namespace.items()]:
                if value is function and f"{module_name}.{alias}" not in kind.stubs:
                    yield Patch(module, alias, function, replacement)


def importers(kind: type[Node], prefix: str) -> list[str]:
    """Return the modules in which aliases of a function from `prefix` are replaced too.

    These are the node's own modules and, for a standard function, all third-party modules.
    """
    names = [base.__module__ for base in kind.__mro__[:-2]]  # without Node and object
    if prefix.partition(".")[0] in sys.stdlib_module_names:
        excluded = {*sys.stdlib_module_names, "roamcheck"}
        names += [name for name in [*sys.modules] if name.partition(".")[0] not in excluded]
    return [*dict.fromkeys(names)]


def dispatcher(original: Callable[..., Any], stub: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function that calls `stub` inside a handler. Other threads get the original."""

    def dispatch(*args: Any, **kwargs: Any) -> Any:
        node = getattr(CURRENT.get(), "node", None)
        return original(*args, **kwargs) if node is None else stub(node, *args, **kwargs)

    return dispatch
