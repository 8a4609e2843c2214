"""Test cheaply whether node code may have a limit, such as a window size.

If not, `reading.py` is never imported.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum
from itertools import chain
from opcode import opmap
from types import FunctionType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.reachability import Scan, defaults
from roamcheck.nodes.support.inspection import contents_of, is_a, stored_attribute

LEAST_LIMIT = 3  # smaller constants are ignored, since ordinary runs exceed them anyway
LARGE = 64  # a smaller constant counts only if it is an `int` that clearly bounds something
C_INTEGERS = {
    f"c_{sign}int{bits}": 2 ** (bits - (not sign)) for sign in ("", "u") for bits in (8, 16)
}
# These calls limit a number, although the code states no large constant.
PACKERS = frozenset({"pack", "pack_into", "to_bytes", "bytes", "bytearray", *C_INTEGERS})


def scan_of(roots: Sequence[Any]) -> Scan:
    """Return the code and the objects that some nodes, blueprints, classes or functions lead to."""
    blueprints = [each for each in roots if is_a(each, Blueprint)]
    plain = [each.kind if is_a(each, Blueprint) else each for each in roots]
    scan = Scan(is_harmless=lambda _: False, lazy_beyond=plain)
    scan.add("", (*plain, *map(type, plain)))
    scan.add("", [(each.args, each.kwargs) for each in blueprints])
    return scan


def is_users(namespace: Mapping[str, Any]) -> bool:
    """Return whether a module's globals belong to code that the user can edit.

    That excludes the base classes in `pubsub`, although the purity guards treat them as user code.
    """
    is_bundled = str(namespace.get("__name__")).startswith(roles.PUBSUB)
    return origin_of(namespace) is Origin.USER and not is_bundled


def whole_number(value: Any) -> int | None:
    """Return a constant as an int if it is a whole number, or else None.

    Floats and enum members count only from LARGE up.
    """
    if type(value) is int:
        return value
    if is_a(value, Enum) and is_a(value, int):
        value = int.__int__(value)
    is_whole = type(value) is int or (type(value) is float and value.is_integer())
    return int(value) if is_whole and abs(value) >= LARGE else None


def is_large(value: object) -> bool:
    if type(value) is slice:  # `[:9]` is one constant
        return is_large(value.start) or is_large(value.stop)
    if is_a(value, Enum):
        value = stored_attribute(value, "_value_")
    if type(value) is tuple:
        return any(map(is_large, value))
    return abs(whole_number(value) or 0) >= LEAST_LIMIT


def may_have_limits(nodes: Sequence[Any]) -> bool:
    scan = scan_of(nodes)
    classes = (watch.target for watch in scan.watches if is_a(watch.target, type))
    functions = (each for each in scan.visited.values() if type(each) is FunctionType)
    codes = [code for code, namespace in scan.code.values() if is_users(namespace)]
    values = chain(
        *(code.co_consts for code in codes),
        (value for function in functions for _, value in defaults(function)),
        # A class has its line number among its attributes.
        (v for kind in classes for name, v in vars(kind).items() if name != "__firstlineno__"),
        *(watch.recorded for watch in scan.watches if not is_a(watch.target, type)),
        *(contents_of(each) for each in scan.visited.values() if is_a(each, tuple)),
    )
    if any(map(is_large, values)) or any(PACKERS.intersection(c.co_names) for c in codes):
        return True
    # A small number is no constant, but the argument of an instruction.
    small = opmap["LOAD_SMALL_INT"]
    pairs = (pair for c in codes for pair in zip(c.co_code[::2], c.co_code[1::2], strict=True))
    return any(op == small and n >= LEAST_LIMIT for op, n in pairs)
