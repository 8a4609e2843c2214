"""Let programs use a large package, such as SQLAlchemy, whose inner state the checker ignores.

Normally each program gets its own version of every global variable. But SQLAlchemy builds much of
itself on first use: it configures mappers, generates functions and fills thousands of caches. None
of that changes a result. Tracking it would take minutes, and would make the first copy of a program
differ from all later copies. So such a package is *sealed*:

* All programs share the variables of its modules and classes. That is sound only if these are
  caches, which the verdict states as an assumption.
* Its objects count as unreadable. A program that holds one is compared by the history of its
  inputs, and not by its data.
* An object that other code keeps in a global, such as an engine with its pool, is real state. Each
  program gets its own version of it.
* Listeners on SQLAlchemy's classes are not caches, so `sqlite/listeners.py` swaps them.

`references.sealed` has the names of a network's sealed packages. `Scan` stops at their code.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from types import FunctionType
from typing import Any

from roamcheck.checker.core.live.structure import Shape
from roamcheck.nodes.analysis.origins import top_level
from roamcheck.nodes.guards.reachability import is_sealed
from roamcheck.nodes.objects.adapters import Adapter
from roamcheck.nodes.objects.class_layout import PROGRAM_TYPES, ClassLayout
from roamcheck.nodes.objects.forms import OPAQUE, UnsupportedState
from roamcheck.nodes.objects.references import References

ALWAYS_SEALED = frozenset({"sqlalchemy"})
NO_PARTS = Shape(None, (), (), frozenset(), is_mutable=False, is_value=False, has_attributes=False)
READABLE = (*PROGRAM_TYPES, str, int, BaseException)  # these stay readable even in a sealed package


class SealedGlobals(dict[str, Any]):
    """The globals that a program has changed, used when they may include a sealed package's
    objects.

    States never compare this dict's contents. A global engine's caches, for example, depend on
    variables that all programs share. So equivalent copies of a program would seem to differ.
    """


def sealed_assumption(package: str) -> str:
    return f"the globals of {package} are only caches (it is sealed, so all programs share them)"


def is_opaque(kind: type, packages: Collection[str]) -> bool:
    """Return whether the instances of a class count as unreadable."""
    if kind is SealedGlobals:
        return True
    return is_sealed(kind.__module__, packages) and not issubclass(kind, READABLE)


def public_name(name: str, references: References) -> str:
    """Return the verdict's name for an unreadable class, such as "object of sqlalchemy".

    A sealed package's classes are mostly private, so their own names would not help the user.
    """
    kind = references.resolve(name)
    if kind is SealedGlobals:
        return "global of a sealed package"
    is_private = is_opaque(kind, references.sealed)
    return f"object of {top_level(kind.__module__)}" if is_private else name


def opaque_layout(kind: type) -> ClassLayout:
    adapter = Adapter(OPAQUE, refuse_to_read)
    # With `base=object`, the native traversal would assume that instances have no content.
    return ClassLayout(kind=kind, base=kind, adapter=adapter, slots={}, has_identity=True)


def shape_unless_sealed(
    shapes: Callable[[Any], Shape], packages: Collection[str], kind: Any
) -> Shape:
    """Return `shapes(kind)`, the description of an instance's parts.

    Return `NO_PARTS` for an unreadable class. States omit its instances, so the audit that checks
    state comparison must skip them too.
    """
    return NO_PARTS if is_opaque(kind, packages) else shapes(kind)


def refuse_to_read(value: object) -> Any:
    raise UnsupportedState(f"a {type(value).__name__} of a sealed package")


def take_finalizers(registry: dict[Any, Any], packages: Collection[str]) -> dict[Any, Any]:
    """Remove and return the `weakref.finalize` callbacks of sealed packages from `registry`.

    Only the copy of a program that first fills a cache registers its clean-up, so states must not
    include these callbacks.
    """
    sealed = [
        key
        for key, entry in registry.items()
        if type(entry.func) is FunctionType and is_sealed(entry.func.__module__, packages)
    ]
    return {key: registry.pop(key) for key in sealed}
