"""Describe how a value that is computed at import time may differ between processes.

`import_flow.py` interprets the user's modules on these descriptions. The tables here say how
library calls affect them.

A value may differ in two ways. `uuid4()` differs in content. `list(a_set)` differs only in order,
which does not affect `sorted`, `len` or `in`. Using a position, as in `list(a_set)[0]`, turns a
difference in order into one in content.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import islice
from typing import Any, NamedTuple

UNKNOWN: Any = object()
MAX_MEMBERS = 200  # the most members of a real collection that are inspected
MAPPINGS = (dict, frozendict)
COLLECTIONS = (list, tuple, set, frozenset, range, *MAPPINGS)
SET_ORDER = "the order of a set"
PICKED = "a member that a library took from a set"
TIE = "a tie"
# What `varying_reads.py` has seen during imports, by file and by the line and column at which the
# user's expression ends: one of the three causes above, or a call such as "uuid.uuid4()".
OBSERVED: dict[str, dict[tuple[int | None, int | None], set[str]]] = {}

CLOCKS = ("time", "monotonic", "perf_counter", "process_time", "thread_time", "clock_gettime")
# The functions whose result differs between processes, whatever their arguments.
VARYING = {
    *(f"time.{clock}{unit}" for clock in CLOCKS for unit in ("", "_ns")),
    *(f"datetime.datetime.{name}" for name in ("now", "utcnow", "today")),
    *(f"uuid.{name}" for name in ("uuid1", "uuid4", "uuid6", "uuid7", "getnode")),
    *(f"os.{name}" for name in ("getpid", "getppid", "urandom", "getrandom", "uname", "times")),
    *(f"secrets.token_{form}" for form in ("hex", "bytes", "urlsafe")),
    *(f"secrets.{name}" for name in ("choice", "randbelow", "randbits")),
    *(f"tempfile.{name}" for name in ("mkdtemp", "mkstemp", "mktemp")),
    *("datetime.date.today", "socket.gethostname", "platform.node", "platform.uname", "id"),
    *("threading.get_ident", "threading.get_native_id", "multiprocessing.current_process"),
}
# Functions whose result varies if they get fewer arguments than the number listed.
VARYING_BY_DEFAULT = {
    **dict.fromkeys(("time.localtime", "time.gmtime", "time.ctime", "time.asctime"), 1),
    "time.strftime": 2,
    "socket.getfqdn": 1,
}
RANDOM_MODULES = ("random", "numpy.random")
GENERATORS = ("Random", "SystemRandom", "default_rng", "RandomState")
# Functions whose result does not depend on the order of their argument.
AGGREGATES = {"sorted", "min", "max", "sum", "any", "all", "bool", "math.fsum", "math.prod"}
# Functions whose result reveals almost nothing about their argument.
OPAQUE = {"isinstance", "type", "callable", "hasattr", "print"}
NUMBERS = {"int", "float", "ord", "range", "round", "zlib.crc32", "zlib.adler32"}
DICTS = {"dict", "dict.fromkeys", "frozendict", "frozendict.fromkeys", "types.MappingProxyType"} | {
    f"collections.{name}" for name in ("OrderedDict", "defaultdict", "Counter")
}
# Functions whose result keeps the iteration order of a set, as do `itertools` and `str.join`.
ITERATING = {"list", "tuple", "iter", "reversed", "map", "filter", "collections.deque", *DICTS}
PRINTING = {"str", "repr", "format", "pickle.dumps"}
# Functions that pick or pair members by their position.
POSITIONAL = {"next", "enumerate", "zip", "enum.Enum", "enum.IntEnum"} | {
    f"itertools.{name}" for name in ("islice", "pairwise", "batched", "zip_longest")
}
PICKING_METHODS = {"pop", "popleft", "popitem", "index", "choice", "choices", "sample"}
SET_METHODS = {"union", "intersection", "difference", "symmetric_difference"}
SET_TESTS = {"issubset", "issuperset", "isdisjoint", "count"}
MUTATORS = {"append", "appendleft", "extend", "insert", "add", "update", "setdefault", "put"}


class Source(NamedTuple):
    """Why a value differs between processes."""

    cause: str  # such as "uuid.uuid4()"
    place: str
    variable: str = ""  # the variable that holds the value after the import


class Shape(Enum):
    OTHER = auto()
    SEQUENCE = auto()
    SET = auto()
    DICT = auto()
    OBJECT = auto()  # a module, class or instance of the user's


class Value:
    """What the analysis knows of one object. It is mutable, so all aliases see a change."""

    def __init__(
        self,
        shape: Shape = Shape.OTHER,
        content: Source | None = None,
        order: Source | None = None,
        *,
        is_numeric: bool = False,
        name: str = "",
    ) -> None:
        self.shape = shape
        self.content = content
        self.order = order
        self.is_numeric = is_numeric  # holds only numbers, which have one hash in all processes
        self.name = name  # in a library, such as "uuid.uuid4" or "logging.getLogger().info"
        self.parts: dict[object, Value] = {}  # by attribute, constant key or position
        self.member: Value | None = None  # stands for the members that are not among the parts
        self.literal: Any = UNKNOWN  # the value itself, if the source gives it
        self.real: Any = UNKNOWN  # the actual object, or one example if this stands for several
        self.bases: list[Value] = []  # where else attributes are found: its class, or its bases
        self.definition: ast.AST | None = None  # of a function or class of the user's
        self.scope: Scope | None = None  # the scope in which `definition` appears
        self.receiver: Value | None = None  # of a bound method
        self.factory: ast.expr | None = None  # the `default_factory` of a field
        self.is_unseeded = False  # whether it is a random generator that the system has seeded

    def observe(self, real: object) -> Value:
        """Update the shape and `is_numeric` from the actual object `real`, and return `self`."""
        self.real = real
        # An empty collection does not show whether its earlier members were numbers.
        is_empty = type(real) in COLLECTIONS and not real
        if self.definition is None and not is_empty:
            self.is_numeric = is_numeric(real)
        if issubclass(type(real), set | frozenset):
            self.shape = Shape.SET
        elif type(real) in MAPPINGS:
            self.shape = Shape.DICT
        return self

    @property
    def has_several_orders(self) -> bool:
        is_small = type(self.real) in COLLECTIONS and len(self.real) < 2
        return self.shape is Shape.SET and not self.is_numeric and not is_small

    def attribute(self, name: str) -> Value | None:
        inherited = (base.attribute(name) for base in self.bases)
        return self.parts.get(name) or next(filter(None, inherited), None)

    def inner(self, with_objects: bool = True) -> Iterator[Value]:
        """Yield the data inside the value, at any depth."""
        found = [self]
        seen = {self}
        for value in found:  # the list grows during the loop
            if value.definition is None and (with_objects or value.shape is not Shape.OBJECT):
                new = [v for v in (*value.parts.values(), value.member) if v and v not in seen]
                seen.update(new)
                found += new
                yield from new


class Scope(NamedTuple):
    """The variables of a module, or of a class body or call within its `parent`."""

    variables: dict[Any, Value]
    namespace: dict[str, Any]  # the module's real globals
    parent: Scope | None
    outer_names: set[str]  # declared `global` or `nonlocal`

    def child(self) -> Scope:
        return Scope({}, self.namespace, self, set())

    def owner(self, name: str) -> Scope:
        """Return the innermost scope that has a variable, or else the module's."""
        return self if name in self.variables or not self.parent else self.parent.owner(name)


def is_numeric(real: Any, depth: int = 3) -> bool:
    if type(real) in COLLECTIONS and depth:
        return all(is_numeric(member, depth - 1) for member in islice(real, MAX_MEMBERS))
    return issubclass(type(real), int | float)


def literal(constant: object) -> Value:
    value = Value().observe(constant)
    value.literal = constant
    return value


def first(sources: Iterable[Source | None]) -> Source | None:
    return next(filter(None, sources), None)


def derived(values: Iterable[Value], with_objects: bool = True) -> Value:
    """Return a `Value` for the result of an unknown computation on `values`."""
    values = [*values]
    inner = [part for value in values for part in value.inner(with_objects)]
    # A varying order within a nested value counts as varying content, since sorting the outer list
    # would not remove it.
    content = first([*(v.content for v in values), *(v.content or v.order for v in inner)])
    order = first(value.order for value in values)
    return Value(Shape.OTHER, content, order, is_numeric=all(v.is_numeric for v in values))


def either(*options: Value | None) -> Value:
    """Return a value that may be any of the options."""
    values = [*dict.fromkeys(filter(None, options))]
    values = [value for value in values if value.literal is not None or value.content] or values
    if len(values) == 1:
        return values[0]
    result = Value(
        next((value.shape for value in values if value.shape is not Shape.OTHER), Shape.OTHER),
        first(value.content for value in values),
        first(value.order for value in values),
        is_numeric=all(value.is_numeric for value in values),
    )
    for value in reversed(values):
        for key, part in value.parts.items():
            if key not in result.parts or varies(part):
                result.parts[key] = part
        if value.member and (not result.member or varies(value.member)):
            result.member = value.member
        result.bases = value.bases or result.bases
        result.name = value.name or result.name
        result.is_unseeded |= value.is_unseeded
        if value.definition:
            result.definition, result.scope = value.definition, value.scope
    return result


def varies(value: Value) -> Source | None:
    whole = derived([value])
    return whole.content or whole.order


def marked(value: Value, source: Source | None) -> Value:
    """Return `value` marked as varying because of `source`, if any. The mark goes on a copy."""
    if source is None or value.content or value.definition:
        return value
    return either(value, Value(content=source, is_numeric=value.is_numeric))
