"""Hash a user's functions, to tell whether a variant is still the same.

The hash covers their bytecode, and the values and functions that they refer to. Hashing source
files would not do: a function may come from a notebook, close over a parameter, or use a constant
that was read from the environment.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator
from hashlib import sha256
from types import CellType, CodeType, FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import Origin, is_user_code, origin_of
from roamcheck.nodes.guards.reachability import WRAPPERS
from roamcheck.nodes.guards.watches import read_cell

SCALARS = (type(None), bool, int, float, complex, str, bytes)


class Fingerprinted(ABC):
    """An object that lists its own parts for `fingerprint` to hash.

    Its pickled state cannot be hashed as usual, because that state contains the hash.
    """

    @abstractmethod
    def _hashed_parts(self) -> list[Any]: ...


def fingerprint(value: object) -> str:
    """Return a hash that is the same in every process, unless a value has no stable form."""
    return sha256("\0".join(_parts(value, {})).encode(errors="backslashreplace")).hexdigest()


def _parts(value: Any, seen: dict[int, tuple[int, object]]) -> Iterator[str]:
    if type(value) in SCALARS:
        yield repr(value)
    elif id(value) in seen:
        yield f"@{seen[id(value)][0]}"
    else:
        # `seen` keeps the value alive, so that no later object gets the same id.
        if not isinstance(value, tuple | frozenset):
            seen[id(value)] = len(seen), value
        yield f"{type(value).__name__}("
        for member in _members(value, seen):
            yield from _parts(member, seen)
        yield ")"


def _members(value: Any, seen: dict[int, tuple[int, object]]) -> list[Any]:
    if isinstance(value, tuple | list):
        return [*value]
    if isinstance(value, dict | frozendict):
        return [*value.items()]
    if isinstance(value, set | frozenset):
        return sorted("\0".join(_parts(member, dict(seen))) for member in value)
    if isinstance(value, Fingerprinted):
        return value._hashed_parts()
    if isinstance(value, CodeType):
        counts = value.co_argcount, value.co_kwonlyargcount
        return [value.co_code, value.co_exceptiontable, value.co_consts, value.co_names, counts]
    if isinstance(value, CellType):
        return [*read_cell(value)]
    if isinstance(value, FunctionType):
        namespace = value.__globals__
        if origin_of(namespace) is not Origin.USER:
            return [namespace.get("__name__"), value.__qualname__, value.__closure__]
        names = sorted({name for code in nested_code(value.__code__) for name in code.co_names})
        named = {name: namespace[name] for name in names if name in namespace}
        defaults = value.__defaults__, value.__kwdefaults__
        return [value.__code__, defaults, value.__closure__, vars(value), named]
    if isinstance(value, type | ModuleType):
        if not is_user_code(value):
            return [getattr(value, "__module__", ""), value.__name__]
        members = vars(value).items()
        own = {key: item for key, item in members if callable(item) or not key.endswith("__")}
        return [own, getattr(value, "__bases__", ())]
    if type(value) in WRAPPERS:
        name = getattr(value, "__name__", "")
        return [name, *(getattr(value, part) for part in WRAPPERS[type(value)])]
    try:
        # The recipe of pickle: a constructor, its arguments, the state, and iterators over items.
        recipe = value.__reduce_ex__(4)
        return [recipe] if isinstance(recipe, str) else [*recipe[:3], *map(_items, recipe[3:5])]
    except Exception:
        return [repr(value)]


def _items(iterator: Iterator[object] | None) -> list[object]:
    return list(iterator or ())
