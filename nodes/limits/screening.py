"""Tell cheaply that a model has no limit. Most small ones then need not load the reader."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain
from opcode import opmap
from types import FunctionType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.reachability import Scan, defaults
from roamcheck.nodes.inspection import contents_of, is_a

LEAST_LIMIT = 3  # usual runs pass smaller numbers


def scan_of(roots: Sequence[Any]) -> Scan:
    """Return the code and the objects that some nodes, blueprints, classes or functions lead to."""
    blueprints = [each for each in roots if is_a(each, Blueprint)]
    plain = [each.kind if is_a(each, Blueprint) else each for each in roots]
    scan = Scan(is_harmless=lambda _: False, lazy_beyond=plain)
    scan.add("", (*plain, *map(type, plain)))
    scan.add("", [(each.args, each.kwargs) for each in blueprints])
    return scan


def is_users(namespace: Mapping[str, Any]) -> bool:
    """The guards treat the base classes of `pubsub` as a user's code, but nobody can edit them."""
    is_bundled = str(namespace.get("__name__")).startswith("roamcheck.pubsub.")
    return origin_of(namespace) is Origin.USER and not is_bundled


def is_large(value: object) -> bool:
    if type(value) is slice:  # from Python 3.14, `[:9]` is one constant
        return is_large(value.start) or is_large(value.stop)
    return type(value) is int and abs(value) >= LEAST_LIMIT


def may_have_limits(nodes: Sequence[Any]) -> bool:
    scan = scan_of(nodes)
    classes = (watch.target for watch in scan.watches if is_a(watch.target, type))
    functions = (each for each in scan.visited.values() if type(each) is FunctionType)
    values = chain(
        *(code.co_consts for code, namespace in scan.code.values() if is_users(namespace)),
        (value for function in functions for _, value in defaults(function)),
        # From Python 3.13, a class has its line number among its attributes.
        (v for kind in classes for name, v in vars(kind).items() if name != "__firstlineno__"),
        *(watch.recorded for watch in scan.watches if not is_a(watch.target, type)),
        *(contents_of(each) for each in scan.visited.values() if is_a(each, tuple)),
    )
    if any(map(is_large, values)):
        return True
    # From Python 3.14, a small number is no constant, but the argument of an instruction.
    small = opmap.get("LOAD_SMALL_INT")
    codes = (code.co_code for code, namespace in scan.code.values() if is_users(namespace))
    pairs = (pair for code in codes for pair in zip(code[::2], code[1::2], strict=True))
    return small is not None and any(op == small and n >= LEAST_LIMIT for op, n in pairs)
