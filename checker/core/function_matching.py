"""Find which property of a model a user means by a function, as in `result[tight]`.

The function's name is not enough: all closures of one factory share a name, and so do lambdas. Nor
can the very same object be required, since loading a model's file or calling its function makes new
function objects.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from inspect import isfunction
from os.path import realpath
from types import CodeType
from typing import Any

from roamcheck.model.acyclic import acyclic_parts
from roamcheck.model.compiler.predicates.properties import function_label
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable

ATOMS = (str, bytes, bool, int, float, set, frozenset, CodeType)  # compared with `==`


def name_among(given: Any, declared: Mapping[str, tuple[object, Any]]) -> str:
    """Return the name of the property that the function `given` is. Raises UsageError.

    `declared` has each property's kind and function, by name. The function itself is preferred,
    then a copy of it, then a namesake that wraps it.
    """
    name = function_label(given)
    namesakes = {key: func for key, (_, func) in declared.items() if function_label(func) == name}
    found = (
        [key for key, func in namesakes.items() if func == given]
        or [key for key, func in namesakes.items() if _is_copy(func, given, {})]
        or [key for key, func in namesakes.items() if _wraps(func, given)]
    )
    # A function that is listed twice under one keyword has the same verdict both times.
    if found and all(_is_copy(declared[key], declared[found[0]], {}) for key in found):
        return found[0]
    problem = "is several properties" if found else "is not one that the model declares"
    choices = " or ".join(map(repr, found or namesakes))
    advice = f"; pass the name {choices} instead" if choices else ""
    raise UsageError(printable(f"unknown property: this function {name} {problem}{advice}"))


def _wraps(outer: Any, given: Any) -> bool:
    """Return whether `outer` is a decorated, partial, bound or `acyclic` form of `given`."""
    parts = [getattr(outer, name, None) for name in ("__wrapped__", "func", "__func__")]
    parts += (acyclic_parts(outer) or ())[:1]
    return any(_is_copy(part, given, {}) or _wraps(part, given) for part in filter(None, parts))


def _is_copy(first: Any, second: Any, seen: dict[tuple[int, int], object]) -> bool:
    """Return whether two values have the same source code and data; False if that is unclear.

    `seen` has the pairs met so far, which ends cycles. It keeps them alive, so no id is reused.
    """
    if first is second or (id(first), id(second)) in seen:
        return True
    seen[id(first), id(second)] = first, second
    try:
        if type(first) in ATOMS:
            return type(first) is type(second) and bool(first == second)
        pairs = zip(_parts(first), _parts(second), strict=True)
        return all(_is_copy(a, b, seen) for a, b in pairs)
    except Exception:  # the values differ in length, or one cannot be taken apart, as a lock
        return False


def _parts(value: Any) -> list[Any]:
    """Return the values that make up `value`."""
    if isfunction(value):
        code = value.__code__
        # Lambdas may share a line. A `def` is known by its place, since pytest rewrites its code.
        body = code if code.co_name == "<lambda>" else code.co_name
        place = realpath(code.co_filename), code.co_firstlineno, body
        captured = [cell.cell_contents for cell in value.__closure__ or ()]
        return [place, captured, value.__defaults__, value.__kwdefaults__]
    if isinstance(value, type):  # loading a file again makes new classes
        compared = (each for each in vars(value).items() if each[0] != "__module__")
        return [value.__name__, *(v for _, v in compared if isfunction(v) or type(v) in ATOMS)]
    if type(value) in (list, tuple):
        return [*value]
    # Take what pickle would store. It gives the items of a container as an iterator.
    return [[*part] if isinstance(part, Iterator) else part for part in value.__reduce_ex__(4)]
