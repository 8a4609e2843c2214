"""Decide whether a user's check that returned None has passed, or has forgotten `return False`.

Such a property may return a bool or use `assert`:

    def ready(node):                 def answered(node):
        if node.is_idle:                 assert node.replies <= 1
            return True                  if node.replies == 1:
        assert node.log                      return True

Both may return None. In `ready`, an assertion follows the last `return True`, so None means that
the assertion passed. In `answered`, no assertion follows, so None may well mean False.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from dis import Bytecode, Instruction, hasjrel
from functools import lru_cache, partial
from inspect import getattr_static, unwrap
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.mutation import warn
from roamcheck.nodes.support.inspection import closure_of
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .bytecode import CONSTANT_LOADS, SUSPENDS
from .node_flow import ENDS_BLOCK
from .origins import is_user_path
from .tracing import started_frames

# Instructions that may lie between a result and its `return`, to leave a loop or a conditional.
KEEPS_RESULT = ("SWAP", "POP_TOP", "POP_ITER", "NOP", "EXTENDED_ARG", "JUMP_FORWARD")
MAKES_TEXT = ("BUILD_STRING", "FORMAT_SIMPLE", "FORMAT_WITH_SPEC")
PYTEST_ASSERTIONS = ("fail", "raises", "warns", "RaisesGroup")
MAX_DEPTH = 4  # of helpers that call helpers


class Exits(NamedTuple):
    """The offsets of a function's `return` instructions, grouped by what None means there."""

    passing: frozenset[int]  # None means success
    doubtful: frozenset[int]  # None may mean False
    others: frozenset[int]  # never None


NO_EXITS = Exits(frozenset(), frozenset(), frozenset())


class TruthyResult(ModelError):
    """The error for a property that returns a truthy value such as 1 instead of True."""


class OtherResults:
    """Decides what a property means by a result that is neither a `bool` nor a text.

    `classes` are the classes of the nodes, whose methods may assert on the property's behalf. With
    `may_assert`, None counts as success if the property ends in assertions. `python -O` removes
    asserts.
    """

    def __init__(
        self, function: Any, label: str, classes: Sequence[type], may_assert: bool
    ) -> None:
        self.label = label
        self.function = plain_function(function)
        inner = unwrap(self.function)
        self.code = getattr(inner, "__code__", None)
        self.exits = NO_EXITS
        if may_assert and self.code is not None:
            self.exits = exits(self.code, asserting_names(inner, classes, callers=()))

    def meaning(self, result: object, repeat: Callable[[], Any]) -> bool:
        """Return the truth of a result, or raise ModelError. `repeat` makes the call again."""
        if is_numpy_bool(result):
            return bool(result)
        if result is not None or not any(self.exits):
            is_truthy = isinstance(result, int | float | list | tuple | set | dict) and result
            raise (TruthyResult if is_truthy else ModelError)(
                f"{self.label} returned {result!r}; a property must return True, False"
                " or a text that describes the violation, or end with an assert"
            )
        if not self.none_is_success(repeat):
            warn(
                CodedWarning(
                    Code.PROPERTY_RESULT,
                    f"{self.label} returned None, which counted as True, although it may lack"
                    " a `return False`; end it with `return True` or `return False`",
                    subject=self.label,
                )
            )
        return True

    def none_is_success(self, repeat: Callable[[], Any]) -> bool:
        passing, doubtful, others = self.exits
        # A decorator may have dropped the function's result.
        may_be_dropped = hasattr(self.function, "__wrapped__") and others
        if not passing or not (doubtful or may_be_dropped):
            return bool(passing)
        with started_frames() as started:
            result = repeat()
        frames = [frame for frame in started if frame.f_code is self.code]
        if not frames:  # a decorator returned without calling the function
            return not doubtful
        # `f_lasti` of the finished frame tells which `return` it took.
        return result is None and frames[0].f_lasti in passing


def is_numpy_bool(value: object) -> bool:
    return type(value).__module__ == "numpy" and type(value).__name__ in ("bool", "bool_")


def plain_function(value: Any) -> Any:
    """Return the function behind a `partial` or a method."""
    if isinstance(value, partial):
        return plain_function(value.func)
    return value.__func__ if isinstance(value, MethodType | staticmethod | classmethod) else value


def asserting_names(
    function: Any, classes: Sequence[type], callers: tuple[Any, ...]
) -> frozenset[str]:
    """Return the names in `function` that refer to helpers which assert and return nothing."""
    code = function.__code__
    variables = {n: function.__globals__[n] for n in code.co_names if n in function.__globals__}
    variables |= closure_of(function)
    owners = [*variables.values(), *classes]
    if "pytest" in code.co_names:  # the function may import it itself
        owners.append(sys.modules.get("pytest"))
    names = set()
    for name in (*code.co_names, *code.co_freevars):
        members = (getattr_static(owner, name, None) for owner in owners)
        values = [*map(plain_function, (variables.get(name), *members))]
        callees = [unwrap(value) for value in values if type(value) is FunctionType]
        own = [callee for callee in callees if is_user_path(callee.__code__.co_filename)]
        if own:
            is_asserting = all(only_asserts(f, classes, (*callers, function)) for f in own)
        else:  # as in `numpy.testing` and `unittest`
            is_asserting = name.startswith("assert") or any(map(is_pytest_assertion, values))
        if is_asserting:
            names.add(name)
    return frozenset(names)


def is_pytest_assertion(value: object) -> bool:
    pytest = sys.modules.get("pytest")
    return pytest is not None and any(value is getattr(pytest, name) for name in PYTEST_ASSERTIONS)


def only_asserts(function: Any, classes: Sequence[type], callers: tuple[Any, ...]) -> bool:
    """Return whether a function contains an assertion and always returns None."""
    code = function.__code__
    if function in callers or len(callers) > MAX_DEPTH or code.co_flags & SUSPENDS:
        return False
    flow = ControlFlow(code, asserting_names(function, classes, callers))
    return bool(flow.asserts) and all(kinds <= {"None"} for kinds in flow.returns().values())


@lru_cache(256)
def exits(code: CodeType, helpers: frozenset[str]) -> Exits:
    """Group the `return` instructions of `code` by what a result of None means at each."""
    flow = ControlFlow(code, helpers)
    if not flow.asserts:
        return NO_EXITS
    results = flow.returns()
    may_succeed = closure((at for at in results if results[at] & {"True", "any"}), flow.before)
    may_assert = closure(flow.asserts, flow.before)
    # Find where a path loses its last chance to return True or reach an assert.
    given_up = {after for at in may_succeed for after in flow.after[at]} - may_succeed - may_assert
    undecided = may_succeed | closure(given_up, flow.after)
    may_be_none = {at for at in results if results[at] & {"None", "any"}}
    return Exits(
        passing=frozenset(may_be_none - undecided),
        doubtful=frozenset(may_be_none & undecided),
        others=frozenset(results.keys() - may_be_none),
    )


class ControlFlow:
    """A function's control-flow graph: the predecessors and successors of each instruction.

    `helpers` are the names of functions that only assert.
    """

    def __init__(self, code: CodeType, helpers: frozenset[str]) -> None:
        bytecode: Any = Bytecode(code)
        self.ops: dict[int, Instruction] = {op.offset: op for op in bytecode}
        self.after: dict[int, list[int]] = {offset: [] for offset in self.ops}
        self.before: dict[int, list[int]] = {offset: [] for offset in self.ops}
        for op, following in zip(self.ops.values(), [*[*self.ops][1:], None], strict=True):
            targets = [e.target for e in bytecode.exception_entries if e.start <= op.offset < e.end]
            if op.opcode in hasjrel:
                targets.append(op.argval)
            if following is not None and not ENDS_BLOCK.fullmatch(op.opname):
                targets.append(following)
            for target in targets:
                self.after[op.offset].append(target)
                self.before[target].append(op.offset)
        loads = [op for op in self.ops.values() if loaded_name(op) in helpers]
        self.asserts = [op.offset for op in loads]
        self.asserts += [at for at, op in self.ops.items() if names_assertion_error(op)]
        # Recognize a helper's call by its source position, which starts where the helper's name
        # does.
        self.helper_calls = {*map(source_start, loads)} - {None}

    def returns(self) -> dict[int, set[str]]:
        return {
            at: set(self.results(at)) for at, op in self.ops.items() if op.opname == "RETURN_VALUE"
        }

    def results(self, offset: int) -> Iterator[str]:
        """Yield what a `return` may give: "None", "True", "failure" (False or a text), or "any"."""
        op = self.ops[offset]
        if op.opname == "RETURN_VALUE" or op.opname in KEEPS_RESULT:
            for earlier in self.before[offset]:
                yield from self.results(earlier)
        elif op.opname in CONSTANT_LOADS:
            yield op.argrepr if op.argrepr in ("None", "True") else "failure"
        elif op.opname.startswith("CALL") and source_start(op) in self.helper_calls:
            yield "None"
        else:
            yield "failure" if op.opname in MAKES_TEXT else "any"


def loaded_name(op: Instruction) -> str | None:
    is_load = op.opname in ("LOAD_GLOBAL", "LOAD_DEREF", "LOAD_ATTR")
    return op.argval if is_load else None


def source_start(op: Instruction) -> tuple[int | None, int] | None:
    where = op.positions
    return None if where is None or where.col_offset is None else (where.lineno, where.col_offset)


def names_assertion_error(op: Instruction) -> bool:
    """Return whether an instruction loads AssertionError, and not just a string that names it."""
    return op.opname != "LOAD_CONST" and "AssertionError" in op.argrepr


def closure(offsets: Iterable[int], edges: dict[int, list[int]]) -> set[int]:
    """Return these offsets and all to which the edges lead from them."""
    found: set[int] = set()
    pending = [*offsets]
    while pending:
        if (offset := pending.pop()) not in found:
            found.add(offset)
            pending += edges[offset]
    return found
