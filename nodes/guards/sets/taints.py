"""Describe where a value contains sets, for the static analysis of set order in `flow.py`.

Each step of a taint's path is an attribute (".votes"), a MEMBER of a container, or the RESULT of a
call. The last element is the kind of set. So (".votes", MEMBER, BUILT) says that `value.votes`
contains sets built by the code.

A set stored in a node usually becomes a view.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from types import FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.guards.reachability import is_declaration
from roamcheck.nodes.support.inspection import contents_of, own_dict, tuple_fields
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.values.sets import PLAIN_SETS

type Taint = frozenset[tuple[str, ...]]
type Taints = dict[str, Taint]  # by variable, or by ".attribute" of any object

MEMBER = "[]"
FIRST = ".0"  # the first item of a pair
SECOND = ".1"
KEY = ".<key>"  # a key of a value that is known to be a dict
VALUE = ".<value>"
RESULT = "()"
STORED = ".<argument>"  # a pseudo attribute: what a call has put into one of its arguments
BUILT = "built"  # a set that becomes a view once it is stored in a node
FIXED = "fixed"  # a set that never becomes a view, such as an instance of a subclass
VIEW = "view"  # a set whose iteration orders the checker explores
EMPTY = "empty"  # an empty default set; its order matters only once it has two members
ADDED = ".<added>"  # a pseudo attribute: whether EMPTY sets have gained ONE member or MANY
SUBSET = "subset"  # a tuple from `combinations`, which has the order of its set
TYPE = "type"  # a result of `type`, which for a view is not the built-in class
CLASS = "class"  # set or frozenset itself
ITERABLE = "iterable"  # an object whose `__iter__` is under test, and may run over a set
KEYS = "keys"  # a result of `dict.keys` or `dict.items`, whose operators build a set
SENDS = "sends"  # a handler's messages or outcomes, listed in a set's order

CLEAN: Taint = frozenset()
NEW_SET: Taint = frozenset({(BUILT,)})
ONE: Taint = frozenset({("one",)})
MANY: Taint = frozenset({("many",)})
ANY_SET: Taint = frozenset({(BUILT,), (FIXED,), (VIEW,), (EMPTY,)})
MAX_PATH = 6
MAX_MEMBERS = 64  # the most members that are inspected in each constant container


def joined(taints: Iterable[Taint]) -> Taint:
    return CLEAN.union(*taints)


def wrapped(taint: Taint, step: str = MEMBER) -> Taint:
    """Return the taint of an outer value, given the taint of its part at `step`."""
    return frozenset((step, *path) for path in taint if len(path) < MAX_PATH)


def followed(taint: Taint, step: str = MEMBER) -> Taint:
    """Return the taint of a value's part at `step`, given the taint of the whole value."""
    return frozenset(path[1:] for path in taint if path[0] == step)


def parts_of(taint: Taint) -> Taint:
    """Return the taint of any member or attribute, since a NamedTuple's fields are both."""
    return frozenset(path[1:] for path in taint if path[0] == MEMBER or path[0][0] == ".")


def members_of(taint: Taint) -> Taint:
    """Return the taint of what an iteration gives."""
    return parts_of(frozenset(path for path in taint if path[0] != VALUE))


def values_of(taint: Taint) -> Taint:
    return followed(taint) | followed(taint, VALUE)


def part_at(taint: Taint, index: object) -> Taint:
    """Return the taint of `value[index]`, given that of `value`. A pair's items are kept apart."""
    other = {0: SECOND, 1: FIRST}.get(index) if type(index) is int else None
    return parts_of(frozenset(path for path in taint if path[0] not in (other, KEY)))


def renamed(taint: Taint, old: str, new: str) -> Taint:
    """Return `taint` with each set of the kind `old` changed to the kind `new`."""
    return frozenset((*path[:-1], new) if path[-1] == old else path for path in taint)


def type_of(taint: Taint) -> Taint:
    """Return the taint of the class of a value with this taint."""
    sets = renamed(taint & ANY_SET, EMPTY, BUILT)
    return wrapped(sets, RESULT) | ({(TYPE,), (CLASS,)} if sets else {(TYPE,)})


def is_set(taint: Taint) -> bool:
    return (BUILT,) in taint or (FIXED,) in taint or (SUBSET,) in taint


def holds_set(taint: Taint) -> bool:
    return any(path[-1] in (BUILT, FIXED, SUBSET, SENDS) and RESULT not in path for path in taint)


def outside_objects(taint: Taint) -> Taint:
    """Return `taint` without the paths that go through an object's attribute."""
    return frozenset(p for p in taint if {*p[:-1]} <= {MEMBER, FIRST, SECOND, KEY, VALUE})


def taint_of(value: Any, leaf: str | None = None) -> Taint:
    """Return the taint of an existing value. `leaf` overrides the kind of its sets."""
    # Memoize by address, since very many paths of an object graph may lead to one part. Each entry
    # holds its part, so that the address is not reused.
    known: dict[tuple[int, int], tuple[object, Taint]] = {}

    def visit(part: object, depth: int) -> Taint:
        if (key := (id(part), depth)) not in known:
            known[key] = part, taint_from_parts(part, leaf, depth, visit)
        return known[key][1]

    return visit(value, MAX_PATH - 1)


def taint_from_parts(
    value: Any, leaf: str | None, depth: int, visit: Callable[[object, int], Taint]
) -> Taint:
    kind = type(value)
    if kind is type and issubclass(value, set | frozenset):
        is_builtin = value in (set, frozenset)
        return frozenset({(RESULT, BUILT), (CLASS,)} if is_builtin else {(RESULT, FIXED)})
    if issubclass(kind, type) and has_checked_iterator(value):
        return frozenset({(RESULT, ITERABLE)})
    taint = frozenset({(VIEW,)}) if kind in PLAIN_SETS else CLEAN
    if has_checked_iterator(kind):
        taint |= {(ITERABLE,)}
    if issubclass(kind, defaultdict) and value.default_factory is set:
        taint = frozenset({(VALUE, EMPTY)})
    if depth and issubclass(kind, dict | frozendict):
        base: Any = dict if issubclass(kind, dict) else frozendict
        for key in islice(base.keys(value), MAX_MEMBERS):
            taint |= wrapped(visit(key, depth - 1), KEY)
    if issubclass(kind, set | frozenset) and kind not in PLAIN_SETS and contents_of(value)[1:]:
        # A mutable constant set is FIXED: a node stores a reference to it, and not a copy that
        # would become a view.
        taint = frozenset({(leaf or (BUILT if kind is frozenset else FIXED),)})
    for step, part in contents(value) if depth else ():
        taint |= wrapped(visit(part, depth - 1), step)
    return taint


def has_checked_iterator(kind: type) -> bool:
    method = next((vars(c)["__iter__"] for c in kind.__mro__ if "__iter__" in vars(c)), None)
    return type(method) is FunctionType and origin_of(method.__globals__) is Origin.USER


def contents(value: Any) -> Iterable[tuple[str, Any]]:
    """Return (path step, part) for each attribute of an object, or a container's first members."""
    kind: Any = type(value)
    if names := tuple_fields(kind):
        return zip((f".{name}" for name in names), contents_of(value), strict=False)
    # Skip code and SQLAlchemy's declarations. A mapped class's `Column` contains sets, but reading
    # that attribute of an instance never gives the `Column`.
    if issubclass(kind, type | FunctionType | ModuleType) or is_declaration(value):
        return ()
    if module_origin(kind.__module__).is_checked or kind.__name__ == "SimpleNamespace":
        parts = attributes(value) | own_dict(value)  # with its cached properties
        return [(f".{name}", part) for name, part in parts.items() if str(name)[:2] != "__"]
    if issubclass(kind, Mapping):
        return [(VALUE, part) for part in islice(value.values(), MAX_MEMBERS)]
    if issubclass(kind, tuple | list | set | frozenset) or kind.__name__ == "deque":
        return [(MEMBER, part) for part in islice(value, MAX_MEMBERS)]
    return ()


def attributes_in(taints: Taints) -> Taints:
    return {name: taint for name, taint in taints.items() if taint and name.startswith(".")}
