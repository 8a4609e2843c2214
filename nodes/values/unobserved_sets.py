"""Without the C extension, record the reads of a set's order that cannot be intercepted.

The rule is plain: a built set must not be an operand of `+=`, of formatting, or of `READERS`.
`guards/order_holes.py` makes a doubt of each line that breaks it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dis import get_instructions
from functools import cache, partial
from gc import get_referents
from types import BuiltinFunctionType, CodeType, FrameType, MethodDescriptorType
from typing import Any

from roamcheck.nodes.analysis.operands import CALLS, Operands, operand_count, operands_in
from roamcheck.nodes.analysis.origins import origin_of
from roamcheck.nodes.analysis.usage import Read, Usage
from roamcheck.nodes.support.observer import FrameCallback, stand_by

from .set_slots import UNOBSERVED_LINES, intercepted, listener, plain_iterator
from .sets import CHOICE_SETS, has_one_order, usage_of, works_for_model

SHOWING = {"repr", "str", "ascii", "format", "dumps"}  # these also read the sets inside a value
READERS = {"list", "sorted", "extend", "pop", "fromkeys", "iadd", "__iter__", *SHOWING}
FORMATS = {"FORMAT_SIMPLE", "FORMAT_WITH_SPEC", "CONVERT_VALUE"}
CONTAINERS = (tuple, list, dict, frozendict)


@cache
def install() -> None:
    stand_by(plan_unobserved_reads)


def plan_unobserved_reads(code: CodeType) -> dict[int, FrameCallback]:
    """Return a callback for each instruction that may read a set's table directly."""
    opnames = FORMATS if READERS.isdisjoint(code.co_names) else FORMATS | CALLS
    steps = get_instructions(code)
    offsets = [s.offset for s in steps if s.opname in opnames or s.argrepr in ("+=", "%")]
    return dict.fromkeys(offsets, partial(note_unobserved_read, {}))


def note_unobserved_read(sites: dict[int, Operands], frame: FrameType) -> None:
    if listener() is None or not works_for_model(frame):
        return
    if not sites:
        sites |= operands_in(frame.f_code, lambda _: True)
    step = sites[frame.f_lasti].instruction
    count = 2 if step.opname == "FORMAT_WITH_SPEC" else operand_count(step)
    operands = sites[frame.f_lasti].read(frame, count)
    if intercepted(None, reads_order, frame, step.opname in CALLS, operands):
        while not origin_of(frame.f_globals).is_checked and frame.f_back:
            frame = frame.f_back
        UNOBSERVED_LINES.setdefault(frame.f_code, set()).add(frame.f_lineno)


def reads_order(frame: FrameType, is_call: bool, operands: list[Any]) -> bool:
    """Return whether an instruction with these operands may depend on a built set's order."""
    names = [*map(reader_name, operands)]
    if is_call and not any(names):
        return False
    # A reader that is passed on, as in `map(list, sets)`, gets the members of another operand.
    is_deep = any(names[1:]) or names[0] in SHOWING if is_call else type(operands[0]) is not list
    owners = [each.__self__ for each in operands if type(each) is BuiltinFunctionType]
    return any(
        not has_one_order(source, members := [*plain_iterator(source)])
        and usage_of(frame, members, Read.LOOP) is not Usage.FREE
        for source in built_sets([*operands, *owners], depth=3 if is_deep else 0)
    )


def reader_name(value: Callable[..., object]) -> str | None:
    is_function = type(value) in (BuiltinFunctionType, MethodDescriptorType, type)
    return value.__name__ if is_function and value.__name__ in READERS else None


def built_sets(values: Sequence[Any], depth: int) -> Iterator[Any]:
    for value in values:
        is_set = issubclass(type(value), set | frozenset)
        if is_set and len(value) > 1 and type(value) not in CHOICE_SETS.values():
            yield value
        elif depth and issubclass(type(value), CONTAINERS):
            yield from built_sets(get_referents(value), depth - 1)
