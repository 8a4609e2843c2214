"""Warn of the code that depends on hashes or sets in a way that no rerun can explore.

`values/set_slots.py` observes the reads of a set's order, so those need no warning. Three cases
remain, and each has one plain rule:

* `hash()` of a string differs between processes.
* `type(x) is set` is false for the subclasses that the checker substitutes (`values/sets.py`).
* Without the C extension, some reads cannot be reordered (`values/unobserved_sets.py`).
"""

from __future__ import annotations

import builtins
from collections.abc import Container, Iterator
from dis import Instruction, get_instructions
from types import CodeType
from typing import Any
lazy import ast  # most checks parse no source

from roamcheck import native
from roamcheck.nodes.analysis.bytecode import is_for_display
from roamcheck.nodes.analysis.origins import Origin, location, module_origin, origin_of
from roamcheck.nodes.analysis.syntax_trees import Compiled
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.values.set_slots import UNOBSERVED_LINES
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.nodes.analysis.syntax_trees import parse_functions

lazy from .reachability import Scan

HASH = (
    "hash() is used at {}; its result for a string differs between processes, and only one is"
    " checked; use zlib.crc32 or hashlib"
)
EXACT_TYPE = (
    "a type is compared with set or frozenset at {}, but during a check the sets of nodes and"
    " messages are of a subclass; use isinstance"
)
UNOBSERVED = (
    "a set is read at {}, where only one of its orders is checked without roamcheck's C extension;"
    " install that"
)
TABLES = (tuple, list, set, frozenset, dict, frozendict)


class OrderRules:
    """The rules for plain nodes. Other kinds of code override what does not apply to them."""

    def __init__(self, has_views: bool = True) -> None:
        self.has_views = has_views  # whether the code may meet the checker's subclasses of sets

    def find(self, scan: Scan, executed: Container[int]) -> Iterator[CodedWarning]:
        """Yield a warning for each hole in the user's code, and in library code that has run."""
        for name in () if native.is_built() else set_subclasses(scan):  # they have their own slots
            yield CodedWarning(Code.SET_ORDER, UNOBSERVED.format(f"each loop over a {name}"))
        for code, namespace in relevant_code(scan, executed):
            found = [(Code.UNSTABLE_HASH, HASH, self.hash_uses(code, namespace))]
            if self.has_views:
                found.append((Code.SET_TYPE, EXACT_TYPE, type_tests(code, namespace)))
            if UNOBSERVED_LINES and self.explores(namespace):
                missed = sorted(UNOBSERVED_LINES.get(code, ()))
                found.append((Code.SET_ORDER, UNOBSERVED, iter(missed)))
            for kind, text, lines in found:
                for line in dict.fromkeys(lines):
                    yield CodedWarning(kind, text.format(location(code, line)))

    def hash_uses(self, code: CodeType, namespace: dict[str, Any]) -> Iterator[int | None]:
        return (line for line, _ in hash_uses(code, namespace))

    def explores(self, namespace: dict[str, Any]) -> bool:
        """Return whether a pass claims all orders of the sets that this module reads."""
        return True


def unobserved_count() -> int:
    """Return a number that grows whenever `UNOBSERVED_LINES` does."""
    return sum(map(len, UNOBSERVED_LINES.values()))


def relevant_code(scan: Scan, executed: Container[int]) -> list[Compiled]:
    """Return the user's code, and the library code that has run."""
    return [
        (code, namespace)
        for key, (code, namespace) in scan.code.items()
        if key in executed or (origin_of(namespace) is Origin.USER and not is_for_display(code))
    ]


def start_of(step: Instruction) -> object:
    return step.positions and (step.positions.lineno, step.positions.col_offset)


def after_call(step: Instruction, steps: list[Instruction]) -> list[Instruction]:
    """Return the instructions after the call of the function that `step` loads; [] if none."""
    later = steps[steps.index(step) + 1 :]
    for index, each in enumerate(later):
        # In the source, a call begins where its function does.
        if each.opname == "CALL" and start_of(each) == start_of(step):
            return later[index + 1 :]
    return []


def hash_uses(code: CodeType, namespace: dict[str, Any]) -> Iterator[tuple[int | None, bool]]:
    """Yield each use of the built-in `hash` or of `__hash__`, outside a `__hash__` method.

    A use is its line, and whether that line also has a `%`, as in `hash(key) % shards`.
    """
    scope = {"hash": hash} | {name: namespace[name] for name in code.co_names if name in namespace}
    names = {name for name in code.co_names if scope.get(name) is hash}
    if "__hash__" in code.co_qualname.split(".") or not (names or "__hash__" in code.co_names):
        return
    names_builtins = any(value is builtins for value in scope.values())
    methods = ("__hash__", "hash") if names_builtins else ("__hash__",)
    steps = [*get_instructions(code)]
    for step in steps:
        is_function = step.opname == "LOAD_GLOBAL" and step.argval in names
        if is_function or (step.opname == "LOAD_ATTR" and step.argval in methods):
            later = after_call(step, steps)
            # `hash(key)` as a statement only tests that the key is hashable.
            if later[0].opname != "POP_TOP" if later else is_function:
                on_line = (each for each in steps if each.line_number == step.line_number)
                yield step.line_number, any(each.argrepr == "%" for each in on_line)


def type_tests(code: CodeType, namespace: dict[str, Any]) -> Iterator[int | None]:
    """Yield the lines at which a function that reads types compares them with a class of sets."""
    if "type" not in code.co_names and "__class__" not in code.co_names:
        return
    values = {name: namespace.get(name, vars(builtins).get(name)) for name in code.co_names}
    classes = {name for name, value in values.items() if value is set or value is frozenset}
    tables = {name for name, value in values.items() if has_class_of_sets(value)}
    if not classes and not tables:
        return
    functions, _ = parse_functions([(code, namespace)])
    if not functions:
        yield None
    for node in ast.walk(functions[0].tree) if functions else ():
        match node:
            case ast.Compare(left, _, others):
                operands = [
                    part for each in (left, *others) for part in getattr(each, "elts", [each])
                ]
            case ast.Dict(keys):
                operands = keys
            case ast.Subscript(ast.Name(name)) | ast.Attribute(ast.Name(name)) if name in tables:
                operands = [node.value]
            case _:
                continue
        if any(getattr(each, "id", None) in classes | tables for each in operands):
            yield node.lineno


def has_class_of_sets(table: Any) -> bool:
    return type(table) in TABLES and any(each is set or each is frozenset for each in table)


def set_subclasses(scan: Scan) -> list[str]:
    """Return the names of the user's and libraries' subclasses of sets that the code can reach."""
    kinds = {value if is_a(value, type) else type(value) for value in scan.visited.values()}
    of_sets = (kind for kind in kinds if issubclass(kind, set | frozenset))
    return sorted(kind.__name__ for kind in of_sets if module_origin(kind.__module__).is_checked)
