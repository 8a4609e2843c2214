"""Classify, from the source code, what the caller does with the set that it iterates over.

This only saves work: where the source is missing or not recognized, every order is tried. The
source alone never shows that an aggregate is free of order, since `max` returns the first of equal
values, a sum of floats rounds, and `any` may stop before a member that raises. So the values that
the aggregate will get are computed first, and inspected.
"""

from __future__ import annotations

import ast
import builtins
import logging
from collections.abc import Iterator, Sequence
from dis import opmap
from enum import Enum, auto
from functools import lru_cache
from inspect import findsource
from itertools import islice, pairwise
from types import CodeType, FrameType
from typing import Any, NamedTuple

from .plain_values import SCALARS, Evaluator, plain, shallow

GET_ITER = opmap["GET_ITER"]
AGGREGATES = {"sorted", "min", "max", "sum", "any", "all", "set", "frozenset"}
Comprehension = ast.GeneratorExp | ast.ListComp | ast.SetComp


class Usage(Enum):
    AGGREGATE = auto()  # such as sorted(members): the order cannot matter
    BROADCAST = auto()  # builds one (member, message) pair per member
    UNKNOWN = auto()


class Aggregate(NamedTuple):
    """A call such as `max(members)` or `max(f(m) for m in members)`, or a set comprehension."""

    function: str  # "" for a set comprehension
    comprehension: Comprehension | None


def usage_in(frame: FrameType, members: Sequence[Any]) -> Usage:
    """Classify how the instruction that `frame` is executing uses a set with these members."""
    usage = usage_at(frame.f_code, frame.f_code.co_filename, frame.f_lasti)
    if isinstance(usage, Usage):
        return usage
    try:
        is_free = is_order_free(usage, Evaluator(frame), members)
    except Exception:  # not recognized, or an error that some orders may not reach
        return Usage.UNKNOWN
    return Usage.AGGREGATE if is_free else Usage.UNKNOWN


def is_order_free(aggregate: Aggregate, evaluator: Evaluator, members: Sequence[Any]) -> bool:
    """Return whether the aggregate has one result in all orders. Raises what `evaluator` does."""
    function, comprehension = aggregate
    # A variable of the user's may hide the built-in.
    if function and evaluator.lookup(function) is not getattr(builtins, function):
        return False
    values = members if comprehension is None else produced(comprehension, evaluator, members)
    if function in ("any", "all"):
        return all(shallow(value) is value for value in values)
    if function == "sum":
        return {*map(type, values)} <= {int, bool}
    if function in ("sorted", "min", "max"):
        # A sort compares all neighbours, so it raises if any two values cannot be compared.
        ordered = sorted(map(sortable, values))
        return all(low < high or is_same(low, high) for low, high in pairwise(ordered))
    # A set keeps the first of equal values. The members of a set are not equal.
    if {*map(id, values)} <= {*map(id, members)}:
        return True
    kept: dict[Any, Any] = {}
    return all(is_same(kept.setdefault(plain(value), value), value) for value in values)


def produced(node: Comprehension, evaluator: Evaluator, members: Sequence[Any]) -> list[Any]:
    """Return the values of a comprehension whose only loop is over `members`."""
    (loop,) = node.generators
    values = []
    for member in members:
        evaluator.bind(loop.target, member)
        if all(map(evaluator.is_true, loop.ifs)):
            values.append(evaluator.value(node.elt))
    return values


def sortable(value: Any) -> Any:
    """Return `value`, if no `<` of the user's can take part in sorting it. Raises NotPlain."""
    kind: Any = type(value)
    if issubclass(kind, tuple):
        for part in tuple.__iter__(shallow(value)):
            sortable(part)
        return value
    is_unordered = all(getattr(kind, name) is vars(object)[name] for name in ("__lt__", "__gt__"))
    return value if is_unordered else plain(value)


def is_same(first: Any, second: Any) -> bool:
    """Return whether two values are interchangeable, unlike 1 and True, or 0.0 and -0.0."""
    if type(first) is not type(second):
        return False
    if isinstance(first, tuple):
        return len(first) == len(second) and all(map(is_same, first, second))
    return repr(first) == repr(second) if type(first) in SCALARS else first is second


def is_only_displayed(frame: FrameType) -> bool:
    """Return whether the text that `frame` is formatting only goes to a log, or to `print`."""
    if frame.f_globals is vars(logging):
        return True
    function = receiver_of_text(frame.f_code, frame.f_code.co_filename, frame.f_lasti)
    try:
        if isinstance(function, ast.Attribute):
            owner = Evaluator(frame).value(function.value)
            return owner is logging or type(owner) is logging.Logger
        return function is not None and Evaluator(frame).value(function) is print
    except Exception:  # not recognized
        return False


@lru_cache(4096)
def receiver_of_text(code: CodeType, file: str, offset: int) -> ast.expr | None:
    """Return the `f` of a statement `f(text)` whose text is formatted at a bytecode offset."""
    for node, parents in syntax_at(code, offset):
        while isinstance(node, ast.JoinedStr | ast.FormattedValue | ast.BinOp):
            node = parents[node]
        # With a keyword, as in `print(text, file=buffer)`, the text may be kept.
        if isinstance(node, ast.Call) and isinstance(parents[node], ast.Expr) and not node.keywords:
            return node.func
    return None


@lru_cache(8)
def parents_in(source: str) -> dict[ast.AST, ast.AST]:
    """Parse a file's source, and map each syntax node to its parent."""
    nodes = ast.walk(ast.parse(source))
    return {child: node for node in nodes for child in ast.iter_child_nodes(node)}


def syntax_at(code: CodeType, offset: int) -> Iterator[tuple[ast.AST, dict[ast.AST, ast.AST]]]:
    """Yield the expressions and loops at a bytecode offset, each with its file's parent map."""
    try:
        parents = parents_in("".join(findsource(code)[0]))
    except (OSError, SyntaxError):
        return
    position = next(islice(code.co_positions(), offset // 2, None))  # one position per two bytes
    for node in parents:
        if not isinstance(node, ast.expr | ast.For):
            continue
        if position == (node.lineno, node.end_lineno, node.col_offset, node.end_col_offset):
            yield node, parents


@lru_cache(4096)
def usage_at(code: CodeType, file: str, offset: int) -> Usage | Aggregate:
    """Classify the set iteration at a bytecode offset, from the source text at that position.

    `file` only completes the cache key, since code objects from different files can be equal.
    """
    starts_loop = code.co_code[offset] == GET_ITER
    if code.co_code[offset] == opmap["CALL"]:
        # From Python 3.15 on, a generator expression starts its loop in the call that creates it.
        starts_loop = any(isinstance(node, ast.GeneratorExp) for node, _ in syntax_at(code, offset))
    for node, parents in syntax_at(code, offset):
        parent = parents[node]
        # The position is that of the iterable alone, so move up to its loop or comprehension.
        if starts_loop and getattr(parent, "iter", None) is node:
            node = parent if isinstance(parent, ast.For) else parents[parent]  # Python 3.12+
        # Otherwise the loop is over a lazy iterator, such as `chain`, that has reached a set.
        if starts_loop or isinstance(node, ast.Call):
            return classify(node, parents[node])
    return Usage.UNKNOWN


def classify(node: ast.AST, parent: ast.AST) -> Usage | Aggregate:
    """Classify a set iteration as an aggregate, one send per member, or unknown.

    `node` is the loop, comprehension or call that iterates, and `parent` is the syntax node around
    it.
    """
    if any(isinstance(part, ast.NamedExpr) for part in ast.walk(node)):  # `:=` leaks the order
        return Usage.UNKNOWN
    if isinstance(node, ast.SetComp):
        return Aggregate("", node)
    comprehension = node if isinstance(node, ast.GeneratorExp | ast.ListComp) else None
    match parent if comprehension else node:
        case ast.Call(ast.Name(name), [argument], keywords) if name in AGGREGATES:
            is_direct = isinstance(argument, ast.Name | ast.Attribute | ast.BinOp | ast.Subscript)
            # With a key, members may tie, and their order then shows in the result.
            if any(keyword.arg not in ("default", "reverse") for keyword in keywords):
                return Usage.UNKNOWN
            if argument is node or (is_direct and comprehension is None):
                return Aggregate(name, comprehension)
    match node:
        # [(to, message) for to in members].
        case ast.ListComp(pair, [loop]) | ast.GeneratorExp(pair, [loop]):
            if is_addressed_to(pair, loop.target):
                return Usage.BROADCAST
        # `for to in members: sends.append((to, message))`, perhaps under an `if`.
        case ast.For(target, _, [ast.If(_, [ast.Expr(call)], []) | ast.Expr(call)], []):
            match call:
                case ast.Call(ast.Attribute(_, "append"), [pair]) if is_addressed_to(pair, target):
                    return Usage.BROADCAST
    return Usage.UNKNOWN


def is_addressed_to(pair: ast.expr, member: ast.expr) -> bool:
    """Return whether `pair` is the expression `(member, ...)`: a send to the loop variable."""
    match pair, member:
        case ast.Tuple([ast.Name(to), _]), ast.Name(name):
            return to == name
    return False
