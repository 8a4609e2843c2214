"""Read the names of a node's timers from its source, to omit assumptions about other names."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from roamcheck.nodes.analysis.syntax_trees import parse_functions
from roamcheck.nodes.guards.lint import Mentions
from roamcheck.nodes.handlers import has_user_method


def timer_names(kinds: set[type]) -> Iterator[object]:
    """Yield the names of the timers in the nodes' source, and None for any that is no literal."""
    code = Mentions(*kinds, reads_large_libraries=False).code
    functions, unreadable = parse_functions(
        (c, scope) for c, scope in code if c.co_name == "timers" or "set_timer" in c.co_names
    )
    # A `timers` that is a lambda, an alias or a wrapper has another name, so it was not read.
    methods = (getattr(k, "timers", None) for k in kinds if has_user_method(k, "timers"))
    read = {function.code for function in functions if function.code.co_name == "timers"}
    if (
        unreadable
        or not functions
        or any(getattr(m, "__code__", None) not in read for m in methods)
    ):
        yield None
    for function in functions:
        nodes = [*ast.walk(function.tree)]
        first_arguments = {n.func: n.args[0] for n in nodes if isinstance(n, ast.Call) and n.args}
        for node in nodes:
            if isinstance(node, ast.Attribute) and node.attr == "set_timer":
                yield from literals(first_arguments.get(node))
            elif function.code.co_name == "timers" and isinstance(
                node, ast.Return | ast.Yield | ast.YieldFrom
            ):
                yield from literals(node.value)


def literals(tree: ast.AST | None) -> list[object]:
    """Return the constant, keys or items that an expression may have; None for an unknown one."""
    match tree:
        case ast.Dict(parts) | ast.List(parts) | ast.Set(parts) | ast.Tuple(parts):
            return [value for part in parts for value in literals(part)]
        case ast.IfExp(_, first, second):
            return literals(first) + literals(second)
    return [tree.value if isinstance(tree, ast.Constant) else None]
