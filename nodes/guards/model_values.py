"""Find every object that the checked code can reach, and so may use during a check.

The guards that prevent real side effects use this, for example to learn which C libraries a model
can call.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from types import FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import global_names, imports, nested_code
from roamcheck.nodes.analysis.origins import (
    Origin,
    is_user_code,
    module_origin,
    origin_of,
    top_level,
)
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.support.inspection import is_a, own_dict, stored_attribute

from .interception import Diversions
from .reachability import DYNAMIC_IMPORT, REFLECTION
from .watches import ATOMS


def reachable_values(model: object, needs_imports: bool = True) -> Iterator[tuple[Any, Origin]]:
    """Yield each object reachable from a model, with the `Origin` (user, library...) of its class.

    Unlike `reachability.Scan`, this walk runs and imports nothing. It also enters the variables
    declared `harmless` and the `sealed` packages, which `Scan` skips. It leaves out the names that
    a node replaces through `stubs`.

    With `needs_imports`, raises LookupError if the model imports code that is not loaded yet.
    """
    visited: dict[tuple[int, frozenset[str]], object] = {}
    queue: list[tuple[Any, frozenset[str]]] = [(model, frozenset())]
    while queue:
        value, stubs = queue.pop()
        kind = type(value)
        if kind in ATOMS or (id(value), stubs) in visited:
            continue
        visited[id(value), stubs] = value
        is_class = issubclass(kind, type)
        owner: Any = value if is_class else kind
        origin = module_origin(getattr(owner, "__module__", None))
        # Skip `Diversions`: a patched `open` refers to it, and it refers to every patched function.
        if origin is Origin.DIAGNOSTIC or kind is Diversions:
            continue
        yield value, origin
        if not stubs and issubclass(owner, Node) and is_a(stored_attribute(owner, "stubs"), dict):
            stubs = frozenset(owner.stubs)
        parts: list[object]
        if kind is FunctionType:
            parts = [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)]
            parts += named_values(value, stubs, needs_imports)
        elif issubclass(kind, ModuleType):
            parts = [own_dict(value)] if origin_of(own_dict(value)).is_checked else []
        elif is_class and not origin.is_checked and not is_user_code(value):
            parts = []
        else:
            parts = [kind, *gc.get_referents(value)]
        queue += [(part, stubs) for part in parts if part is not sys.modules]


def named_values(
    function: FunctionType, stubs: frozenset[str], needs_imports: bool
) -> Iterator[object]:
    """Yield the globals, modules and module members that a user's or library's function names."""
    namespace = function.__globals__
    if not (origin := origin_of(namespace)).is_checked:
        return
    codes = [*nested_code(function.__code__)]
    names = {name for code in codes for name in code.co_names}
    values = members(namespace, {name for code in codes for name in global_names(code)}, stubs)
    for name, _, level in (each for code in codes for each in imports(code)):
        package = str(namespace.get("__package__")).rsplit(".", level - 1)[0] if level else ""
        name = f"{package}.{name}".strip(".")
        is_unknown = needs_imports and name not in sys.modules and top_level(name) != "roamcheck"
        if is_unknown and origin is Origin.USER and module_origin(name).is_checked:
            raise LookupError(name)
        values.append(sys.modules.get(name))
    if origin is Origin.USER and names & DYNAMIC_IMPORT:
        values += [sys.modules.get(text) for code in codes for text in code.co_consts]
    if origin is Origin.USER and names & {"globals", "eval", "exec"}:
        yield namespace
    entered = set()
    for value in values:  # the list grows during the loop
        if not is_a(value, ModuleType) or names & REFLECTION or names.isdisjoint(own_dict(value)):
            yield value
        elif id(value) not in entered and origin_of(own_dict(value)).is_checked:
            entered.add(id(value))
            values += members(own_dict(value), names, stubs)


def members(namespace: dict[str, Any], names: set[str], stubs: frozenset[str]) -> list[Any]:
    module = namespace.get("__name__")
    return [namespace.get(name) for name in names if f"{module}.{name}" not in stubs]
