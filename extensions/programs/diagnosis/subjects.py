"""Find the data that properties read, so that advice on ending a search does not defeat them.

For example, disabling the election timer makes a search for two leaders end at once, but with a
worthless `holds`. So the diagnosis watches the data that the properties read during one long run.
If that data changes, the advice does not disable the timers that fired last. Nor does it disable a
function that writes such data, since it may write only after a fault.

What a property reads is guessed from the names in its code, and in the methods that it names. The
guess errs on the side of too much, which only costs the user one proposed setting.
"""

from __future__ import annotations

import dis
from collections.abc import Iterable, Iterator
from enum import Enum
from functools import cached_property
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any

from roamcheck.checker.core.live.structure import parts_of
from roamcheck.model.compiler.predicates.properties import declared_properties
from roamcheck.model.interface import Model
from roamcheck.model.network import Network
from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import is_roamcheck
from roamcheck.nodes.guards.lint import Mentions
from roamcheck.nodes.values.identity import SCALARS
from roamcheck.programs.audit.structure import program_shape
from roamcheck.programs.runtime.time.stand_ins import Instant

MUTATORS = frozenset(
    {"add", "append", "appendleft", "clear", "discard", "extend", "insert", "pop", "popleft"}
    | {"remove", "set", "setdefault", "update"}
)
COMPARISONS = ("COMPARE_OP", "CONTAINS_OP")


class Subjects:
    """What the properties of one model read."""

    def __init__(self, network: Network, model: Model) -> None:
        checked = {prop.name: prop for prop in model.properties}
        declared = {name: funcs for name, (_, funcs) in declared_properties(network)}
        names = [name for name in declared if name in checked]
        code = Mentions(*(func for name in names for func in declared[name])).code
        self.own_names = names_in(each for each, _ in code)
        self.names = set(self.own_names)  # `view_of` adds the names in the methods that it meets
        # Each key of `projections` is a pair: an index into the state, and a function. The function
        # extracts what the properties read there, and is None if they read everything.
        predicates = (each for name in names for each in checked[name].predicates)
        self.projections = {pair: None for each in predicates for pair in each.observed.items()}

    def view_of(self, program: Any) -> View:
        view = View(program, self.own_names)
        self.names |= view.names
        return view

    def is_written_by(self, code: CodeType) -> bool:
        """Return whether `code` writes an attribute or global whose name the properties use."""
        for one, following in pairwise(dis.get_instructions(code)):
            is_store = one.opname in ("STORE_ATTR", "STORE_GLOBAL")
            is_load = one.opname in ("LOAD_ATTR", "LOAD_GLOBAL")
            is_changed = (
                is_load and isinstance(following.argval, str) and following.argval in MUTATORS
            )
            if (is_store or is_changed) and one.argval in self.names:
                return True
        return False


class View:
    """The values that can be reached from one program through the attributes in `names`."""

    def __init__(self, program: Any, names: set[str]) -> None:
        self.now = program._loop.clock.time.now
        self.names = set(names)
        self.data: list[object] = []  # plain values, in the order of the walk
        self.ahead = 0  # how far in the future the latest stored time, such as a lease's end, is
        self.visited: dict[int, object] = {}  # by address
        self.add(program, names)
        for label, value in program._loop.globals.items():
            if label.rpartition(".")[2] in names:
                self.add(value, names)

    def add(self, value: Any, names: set[str]) -> None:
        kind = type(value)
        if kind in SCALARS or issubclass(kind, Enum):
            self.data.append(value)
        elif issubclass(kind, Instant):
            self.data.append(value.value)
            if not value.is_distant:
                self.ahead = max(self.ahead, value.value - self.now)
        elif id(value) not in self.visited and not issubclass(kind, type):
            self.visited[id(value)] = value
            self.add_parts(value, names)

    def add_parts(self, value: Any, names: set[str]) -> None:
        shape = program_shape(type(value))
        self.data.append(type(value).__name__)
        if (base := shape.container) is not None:  # a built-in, so no subclass code runs
            for item in base.items(value) if issubclass(base, dict) else base.__iter__(value):
                self.add(item, names)
        names = with_methods(type(value), names)
        self.names |= names
        for name, part in parts_of(value, shape).items():
            if name in names:
                self.add(part, names)


def names_in(codes: Iterable[CodeType]) -> set[str]:
    return {name for code in codes for inner in nested_code(code) for name in inner.co_names}


def methods_of(kind: type) -> Iterator[tuple[str, CodeType]]:
    """Yield the code of a class's methods and properties by name, without roamcheck's."""
    for base in kind.__mro__:
        for name, member in () if is_roamcheck(base) else vars(base).items():
            if type(member) is property:
                member = member.fget
            elif type(member) is cached_property:
                member = member.func
            if type(member) is FunctionType:
                yield name, member.__code__


def with_methods(kind: type, names: set[str]) -> set[str]:
    """Return `names` plus the names used by the methods of `kind` that it lists, recursively.

    For example, `is_leader` adds `leader_until` if that method reads `self.leader_until`.
    """
    methods = [*methods_of(kind)]
    while more := names_in(code for name, code in methods if name in names) - names:
        names = names | more
    return names


def is_compared(attribute: str, kinds: Iterable[type]) -> bool:
    """Return whether a line of these classes compares an attribute, as in `n == self.round`."""
    codes = (inner for kind in kinds for _, code in methods_of(kind) for inner in nested_code(code))
    for code in codes:
        if attribute not in code.co_names:
            continue
        placed = [(op, op.positions and op.positions.lineno) for op in dis.get_instructions(code)]
        reads = {line for op, line in placed if (op.opname, op.argval) == ("LOAD_ATTR", attribute)}
        if any(op.opname in COMPARISONS and line in reads for op, line in placed):
            return True
    return False
