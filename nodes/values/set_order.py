"""Replace the sets in a value by views, and word the warnings and errors about set orders.

`set_schedules.py` chooses the orders in which the views iterate. It loads on first use.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from roamcheck.nodes.analysis.origins import format_places
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.mutation import ACTIVE
from roamcheck.nodes.support.class_caches import on_forget
from roamcheck.nodes.support.inspection import is_a, is_dataclass_type
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .identity import (
    MUTABLE,
    SCALARS,
    SET,
    attributes,
    identity,
    is_standard,
    node_identity,
)
from .sets import CHOICE_SETS, PLAIN_SETS

MAX_CACHED_VIEWS = 10_000
SORT_OR_LIST = "iterate over sorted(...) if the members can be compared, or else use a list"


class AgreeingOrders(CodedWarning):
    """A warning that some set orders were not tried, though all tried orders gave one verdict."""


SOME_ORDERS = CodedWarning(
    Code.SET_ORDER,
    "a set is iterated at {}, and only some of its orders were tried; " + SORT_OR_LIST,
)


def sample_warning(places: Iterable[str]) -> CodedWarning:
    return SOME_ORDERS.reworded(SOME_ORDERS.format(format_places(sorted(places))))


def note_sampled(places: set[str]) -> None:
    if (guards := ACTIVE.value) is not None:
        guards.sampled_sets |= places


def convert_sets(value: Any, target: Mapping[type, type], is_node: bool = False) -> Any:
    """Return `value` with its sets replaced by views, or back. No constructor of the user's runs.

    `target` is CHOICE_SETS (to views) or PLAIN_SETS (back). Containers and objects that hold sets
    are copied. A value that is cyclic or compares by address is returned unchanged, unless
    `is_node`.
    """
    kind: Any = type(value)
    if kind in SCALARS:
        return value
    if not is_node:
        encoding = identity(value)
        # An encoding marks each cycle with MUTABLE and "^", and each set with SET.
        is_cyclic = f"{MUTABLE}^" in encoding
        if SET not in encoding or is_cyclic or kind.__eq__ is object.__eq__:
            return value
        base: Any = PLAIN_SETS.get(kind, kind)
        if base in CHOICE_SETS:
            convert = target.get(kind, kind)
            if encoding.count(SET) == 1:  # no sets inside this one
                return convert(value)
            return convert([convert_sets(part, target) for part in base.__iter__(value)])
        if kind is tuple or kind is list:
            return kind([convert_sets(part, target) for part in value])
        if kind is dict:
            return dict(convert_sets(item, target) for item in value.items())
    # What remains is copied attribute by attribute. Other built-in and standard types may hold
    # state elsewhere, so they are returned as they are.
    if is_a(value, tuple):
        copy = tuple.__new__(kind, [convert_sets(part, target) for part in tuple.__iter__(value)])
    elif kind.__new__ is object.__new__ and (is_dataclass_type(kind) or not is_standard(kind)):
        copy = object.__new__(kind)
    else:
        return value
    for name, part in attributes(value).items():
        object.__setattr__(copy, name, convert_sets(part, target))
    return copy


def property_view(name: str, node: Any) -> Any:
    """Return an immutable node with its sets as views, cached by the node's name and state."""
    encoding = node_identity(node)
    if SET not in encoding:
        return node
    if (view := property_views.get((name, encoding))) is None:
        if len(property_views) >= MAX_CACHED_VIEWS:
            property_views.clear()
        view = property_views[name, encoding] = convert_sets(node, CHOICE_SETS, is_node=True)
    return view


property_views: dict[tuple[str, str], Any] = {}
on_forget(property_views.clear)


def order_error(where: object, reason: str) -> ModelError:
    return ModelError(f"{where} depends on the iteration order of a set, {reason}; {SORT_OR_LIST}")
