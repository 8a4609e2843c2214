"""Classify, from the source code, what the caller does with the set that it iterates over.

This only saves work: where the source is missing or not recognized, every order is tried.
"""

from __future__ import annotations

import ast
from dis import opmap
from enum import Enum, auto
from functools import lru_cache
from inspect import findsource
from itertools import islice
from types import CodeType, FrameType

GET_ITER = opmap["GET_ITER"]
ORDER_FREE = {"sorted", "min", "max", "sum", "any", "all", "set", "frozenset"}


class Usage(Enum):
    AGGREGATE = auto()  # such as sorted(members): the order cannot matter
    BROADCAST = auto()  # builds one (member, message) pair per member
    UNKNOWN = auto()


def usage_in(frame: FrameType, allows_calls: bool = True) -> Usage:
    """Classify how the instruction that `frame` is executing uses the set it iterates over.

    Without `allows_calls`, a loop that calls anything is UNKNOWN.
    """
    code = frame.f_code
    usage, builtin = usage_at(code, code.co_filename, frame.f_lasti, allows_calls)
    # A variable of the user's may hide the built-in, such as `sorted`, that the answer relies on.
    is_shadowed = builtin in frame.f_globals or builtin in code.co_varnames + code.co_freevars
    return Usage.UNKNOWN if is_shadowed else usage


@lru_cache(8)
def parents_in(source: str) -> dict[ast.AST, ast.AST]:
    """Parse a file's source, and map each syntax node to its parent."""
    nodes = ast.walk(ast.parse(source))
    return {child: node for node in nodes for child in ast.iter_child_nodes(node)}


@lru_cache(4096)
def usage_at(code: CodeType, file: str, offset: int, allows_calls: bool) -> tuple[Usage, str]:
    """Classify the set iteration at a bytecode offset, from the source text at that position.

    Also return the name of the built-in that the answer relies on, such as "sorted", or "". Without
    `allows_calls`, an iteration that contains a call is UNKNOWN. `file` only completes the cache
    key, since code objects from different files can be equal.
    """
    try:
        parents = parents_in("".join(findsource(code)[0]))
    except (OSError, SyntaxError):
        return Usage.UNKNOWN, ""
    position = next(islice(code.co_positions(), offset // 2, None))  # one position per two bytes
    for node, parent in parents.items():
        if not isinstance(node, ast.expr | ast.For):
            continue
        if position != (node.lineno, node.end_lineno, node.col_offset, node.end_col_offset):
            continue
        # The position is that of the iterable alone, so move up to its loop or comprehension.
        if code.co_code[offset] == GET_ITER and getattr(parent, "iter", None) is node:
            node = parent if isinstance(parent, ast.For) else parents[parent]  # Python 3.12+
        calls = (part for part in ast.walk(node) if isinstance(part, ast.Call) and part is not node)
        if not allows_calls and any(calls):
            break
        return classify(node, parents[node])
    return Usage.UNKNOWN, ""


def classify(node: ast.AST, parent: ast.AST) -> tuple[Usage, str]:
    """Classify a set iteration as an order-free aggregate, one send per member, or unknown.

    Also return the name of the aggregating built-in, such as "sorted", or "".

    `node` is the loop, comprehension or call that iterates, and `parent` is the syntax node around
    it.
    """
    if any(isinstance(part, ast.NamedExpr) for part in ast.walk(node)):  # `:=` leaks the order
        return Usage.UNKNOWN, ""
    match parent if isinstance(node, ast.GeneratorExp | ast.ListComp) else node:
        case ast.SetComp() if isinstance(node, ast.SetComp):
            return Usage.AGGREGATE, ""
        case ast.Call(ast.Name(name), [argument], keywords) if name in ORDER_FREE:
            is_direct = isinstance(argument, ast.Name | ast.Attribute | ast.BinOp | ast.Subscript)
            has_key = any(keyword.arg not in ("default", "reverse") for keyword in keywords)
            # With a key, members may tie, and their order then shows in the result.
            if (is_direct or argument is node) and not has_key:
                return Usage.AGGREGATE, name
    match node:
        # [(to, message) for to in members].
        case ast.ListComp(pair, [loop]) | ast.GeneratorExp(pair, [loop]):
            if is_addressed_to(pair, loop.target):
                return Usage.BROADCAST, ""
        # `for to in members: sends.append((to, message))`, perhaps under an `if`.
        case ast.For(target, _, [ast.If(_, [ast.Expr(call)], []) | ast.Expr(call)], []):
            match call:
                case ast.Call(ast.Attribute(_, "append"), [pair]) if is_addressed_to(pair, target):
                    return Usage.BROADCAST, ""
    return Usage.UNKNOWN, ""


def is_addressed_to(pair: ast.expr, member: ast.expr) -> bool:
    """Return whether `pair` is the expression `(member, ...)`: a send to the loop variable."""
    match pair, member:
        case ast.Tuple([ast.Name(to), _]), ast.Name(name):
            return to == name
    return False
