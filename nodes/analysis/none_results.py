"""Tell a property's None that means "every assertion passed" from a forgotten `return False`.

    def ready(node):                 def answered(node):
        if node.is_idle:                 assert node.replies <= 1
            return True                  if node.replies == 1:
        assert node.log                      return True

Both may return None. `ready` passes over its last chance to return True, and then still has an
assertion ahead, which decides. `answered` has none, so its None may well mean False.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from dis import Bytecode, Instruction, hasjrel
from functools import lru_cache
from inspect import unwrap
from types import CodeType, FrameType
from typing import Any, NamedTuple

from .bytecode import CONSTANT_LOADS
from .node_flow import ENDS_BLOCK

RETURNS = ("RETURN_VALUE", "RETURN_CONST")
# Between a result and its `return`, these leave loops and conditional expressions.
KEEPS_RESULT = ("SWAP", "POP_TOP", "POP_ITER", "NOP", "EXTENDED_ARG", "JUMP_FORWARD")
MAKES_TEXT = ("BUILD_STRING", "FORMAT_VALUE", "FORMAT_SIMPLE", "FORMAT_WITH_SPEC")


class Exits(NamedTuple):
    """The offsets of a function's `return` instructions."""

    passing: frozenset[int]  # None means success
    doubtful: frozenset[int]  # None may mean False
    others: frozenset[int]  # never None


def uses_assert(function: Any) -> bool:
    """Return whether a function can itself raise AssertionError. `python -O` removes asserts."""
    code = getattr(unwrap(function), "__code__", None)
    return code is not None and any(exits(code))


def none_is_success(function: Any, repeat: Callable[[], Any]) -> bool:
    """Return whether a function that `uses_assert` passed by returning None.

    `repeat` makes the call again.
    """
    inner = unwrap(function)
    code = inner.__code__
    passing, doubtful, others = exits(code)
    # A decorator may have dropped the function's result.
    may_be_dropped = inner is not function and others
    if not passing or not (doubtful or may_be_dropped):
        return bool(passing)
    frames: list[FrameType] = []

    def keep_frame(frame: FrameType, event: str, argument: Any) -> None:
        if frame.f_code is code:
            frames.append(frame)

    previous = sys.gettrace()
    sys.settrace(keep_frame)
    try:
        result = repeat()
    finally:
        sys.settrace(previous)
    if not frames:  # a decorator has answered in its place
        return not doubtful
    # A finished frame still knows its last instruction.
    return result is None and frames[0].f_lasti in passing


@lru_cache(256)
def exits(code: CodeType) -> Exits:
    """Sort the places where a function may return None by what that means."""
    flow = ControlFlow(code)
    asserts = [offset for offset, op in flow.ops.items() if names_assertion_error(op)]
    if not asserts:
        return Exits(frozenset(), frozenset(), frozenset())
    results = {
        offset: set(flow.results(offset)) for offset, op in flow.ops.items() if op.opname in RETURNS
    }
    may_succeed = closure((at for at in results if results[at] & {"True", "any"}), flow.before)
    may_assert = closure(asserts, flow.before)
    # The instructions at which a path has just lost its last chance of True, with no assert ahead.
    given_up = {after for at in may_succeed for after in flow.after[at]} - may_succeed - may_assert
    undecided = may_succeed | closure(given_up, flow.after)
    may_be_none = {at for at in results if results[at] & {"None", "any"}}
    return Exits(
        passing=frozenset(may_be_none - undecided),
        doubtful=frozenset(may_be_none & undecided),
        others=frozenset(results.keys() - may_be_none),
    )


class ControlFlow:
    """A function's instructions by offset, with those that may run just before and after each."""

    def __init__(self, code: CodeType) -> None:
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

    def results(self, offset: int) -> Iterator[str]:
        """Yield what a `return` may give: "None", "True", "failure" (False or a text), or "any"."""
        op = self.ops[offset]
        if op.opname == "RETURN_VALUE" or op.opname in KEEPS_RESULT:
            for earlier in self.before[offset]:
                yield from self.results(earlier)
        elif op.opname in (*CONSTANT_LOADS, "RETURN_CONST"):
            yield op.argrepr if op.argrepr in ("None", "True") else "failure"
        else:
            yield "failure" if op.opname in MAKES_TEXT else "any"


def names_assertion_error(op: Instruction) -> bool:
    """Return whether the opcode, or else a name, refers to AssertionError. A text only cites it."""
    is_named = op.opname not in ("LOAD_CONST", "RETURN_CONST") and "AssertionError" in op.argrepr
    return is_named or op.opname == "LOAD_ASSERTION_ERROR"


def closure(offsets: Iterable[int], edges: dict[int, list[int]]) -> set[int]:
    """Return these offsets and all to which the edges lead from them."""
    found: set[int] = set()
    pending = [*offsets]
    while pending:
        if (offset := pending.pop()) not in found:
            found.add(offset)
            pending += edges[offset]
    return found
