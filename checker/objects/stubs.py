"""Replace the functions named in `Node.stubs` while a handler runs."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from inspect import getattr_static
from pkgutil import resolve_name
from types import ModuleType
from typing import Any, NamedTuple

from roamcheck.spec.class_node import CURRENT, Node
from roamcheck.spec.errors import ModelError

from .references import References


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
    """Yield the patch for a dotted name, and for `from ... import` in the node's own modules."""
    prefix, _, name = str(path).rpartition(".")
    try:
        owner = resolve_name(prefix)
        function = getattr(owner, name)
        original = getattr_static(owner, name) if isinstance(owner, type) else function
        setattr(owner, name, original)
    except (ImportError, AttributeError, TypeError, ValueError) as error:
        raise ModelError(f"{kind.__name__}.stubs: cannot replace {path!r}: {error}") from None
    replacement = dispatcher(function, kind.stubs[path])
    references.add_constant(f"stub of {path}", replacement)  # a node may store the function
    is_static = isinstance(original, staticmethod | classmethod)
    yield Patch(owner, name, original, staticmethod(replacement) if is_static else replacement)
    for module in dict.fromkeys(sys.modules.get(base.__module__) for base in kind.__mro__[:-2]):
        for alias, value in vars(module).items() if isinstance(module, ModuleType) else ():
            if value is function:
                yield Patch(module, alias, function, replacement)


def dispatcher(original: Callable[..., Any], stub: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function that calls `stub` inside a handler. Other threads get the original."""

    def dispatch(*args: Any, **kwargs: Any) -> Any:
        node = getattr(CURRENT.get(), "node", None)
        return original(*args, **kwargs) if node is None else stub(node, *args, **kwargs)

    return dispatch
