"""Decide from the source whether a value, such as the time, can only reach a log or `print`.

Such a value cannot change a verdict, so reading it needs no warning. The value is followed through
formatting, local variables and the user's helper functions. Any other use counts as a real one.
"""

from __future__ import annotations

import ast
import builtins
import logging
import time
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from functools import lru_cache
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from itertools import islice
from types import CodeType, FrameType, FunctionType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.set_usage import LOG_METHODS, called_name
from roamcheck.nodes.analysis.syntax_trees import Def, Function, parse_functions

from .external import is_only_printed, is_printer, lookup
from .outside import is_standard_stream
from .reachability import Scan

# Functions and methods that compute a value from their operands, and keep none of them.
FORMATTERS = (
    *(str, repr, format, int, float, round, abs, min, max, divmod, hex, len, timedelta),
    *(time.strftime, time.ctime, time.localtime, time.gmtime, vars(datetime)["fromtimestamp"]),
)
FORMATTING_METHODS = {
    *("isoformat", "strftime", "timestamp", "total_seconds", "date", "time", "astimezone"),
    *("format", "upper", "lower", "strip", "split", "ljust", "rjust", "zfill", "hex", "get"),
}
OPERATIONS = (
    *(ast.JoinedStr, ast.FormattedValue, ast.BinOp, ast.UnaryOp, ast.Compare),
    *(ast.TemplateStr, ast.Interpolation, ast.Tuple, ast.List, ast.Dict),
)
SUSPENDS = CO_GENERATOR | CO_COROUTINE | CO_ASYNC_GENERATOR
MAX_HELPERS = 4  # the depth of calls into which a value is followed


def only_reaches_output(frame: FrameType, name: str) -> bool:
    """Return whether the call that `frame` is making gives a value that is only printed or logged.

    `name` is the function's name, such as "os.getpid". If `frame` calls another function, which
    calls `name` in turn, it may get more than that value.
    """
    short = name.rpartition(".")[2]
    return is_only_printed(frame) or is_result_printed(
        frame, lambda callee: getattr(callee, "__name__", None) == short
    )


def call_at(frame: FrameType) -> tuple[Function, ast.Call] | None:
    """Return the source of a frame's function, and of the call that it is making."""
    end = call_end(frame)
    for function in parse_functions([(frame.f_code, frame.f_globals)])[0]:
        for node in parents_under(function.tree):
            if isinstance(node, ast.Call) and end == end_of(node):
                return function, node
    return None


def call_end(frame: FrameType) -> tuple[int | None, int | None]:
    """Return where a frame's current call ends. Its start would be a method's name at times."""
    return next(islice(frame.f_code.co_positions(), frame.f_lasti // 2, None))[1::2]


def end_of(node: ast.expr) -> tuple[int | None, int | None]:
    return node.end_lineno, node.end_col_offset


def is_result_printed(frame: FrameType, is_callee: Callable[[object], bool]) -> bool:
    def is_returned_to_output() -> bool:
        return frame.f_back is not None and is_result_printed(
            frame.f_back, lambda callee: getattr(callee, "__code__", None) is frame.f_code
        )

    if (found := call_at(frame)) is None:
        return False
    function, call = found
    flow = OutputFlow(function, frame.f_globals | dict(frame.f_locals), is_returned_to_output)
    return is_callee(lookup(call.func, flow.scope)) and flow.is_printed(call)


def is_global_printed(path: str, executed: Iterable[CodeType], scan: Scan) -> bool:
    """Return whether the `executed` code reads the variable at `path` only in order to print it."""
    name = path.rpartition(".")[2]
    readers = [scan.code.get(id(code)) for code in executed if name in code.co_names]
    functions, unreadable = parse_functions(filter(None, readers))
    if unreadable or not functions or None in readers:
        return False
    flows = [OutputFlow(function, function.scope()) for function in functions]
    return all(
        flow.is_printed(node)
        for flow in flows
        for node in flow.parents
        if name in (getattr(node, "id", None), getattr(node, "attr", None))
    )


@lru_cache(256)
def parents_under(tree: ast.AST) -> dict[ast.AST, ast.AST]:
    return {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}


class OutputFlow:
    """Follows values through one function.

    `scope` has the known values of its names. `is_return_printed` says whether the caller only
    prints the function's result. `depth` counts the helpers that the value has entered.
    """

    def __init__(
        self,
        function: Function,
        scope: dict[str, Any],
        is_return_printed: Callable[[], bool] = lambda: False,
        depth: int = 0,
    ) -> None:
        self.function = function
        self.scope = vars(builtins) | scope
        self.is_return_printed = is_return_printed
        self.depth = depth
        self.parents = parents_under(function.tree)
        self.followed: set[str] = set()  # the variables whose uses are being examined

    def is_printed(self, node: ast.AST) -> bool:
        """Return whether the value of the expression `node` can only reach the output."""
        parent = self.parents[node]
        match parent:
            case ast.Call(callee) if callee is node:
                return self.is_formatting(parent) and self.is_printed(parent)
            case ast.Call():
                return self.is_argument_printed(parent, node)
            case ast.keyword() if isinstance(call := self.parents[parent], ast.Call):
                return self.is_argument_printed(call, parent)
            case ast.Attribute(ctx=ast.Load()) | ast.Subscript(ctx=ast.Load()):
                return parent.value is node and self.is_printed(parent)
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value):
                return value is node and self.is_variable_printed(name)
            case ast.If(_, body, orelse):
                return all(map(self.only_prints, [*body, *orelse]))
            case ast.BoolOp() | ast.IfExp() if self.is_inert(parent):
                return self.is_discarded(parent) or self.is_printed(parent)
            case ast.Return():
                return self.is_in_own_body(parent) and self.is_return_printed()
        return isinstance(parent, OPERATIONS) and self.is_printed(parent)

    def is_argument_printed(self, call: ast.Call, argument: ast.AST) -> bool:
        callee = lookup(call.func, self.scope)
        # A logger's name shows only in what it logs.
        if self.is_output(call) or callee is logging.getLogger:
            return True
        # The receiver of a method such as `get` may be an object of the user's, with any effect.
        is_on_text = isinstance(getattr(call.func, "value", None), ast.Constant)
        if is_on_text or any(callee is each for each in FORMATTERS):
            return self.is_printed(call)
        return type(callee) is FunctionType and self.is_printed_by(callee, call, argument)

    def is_printed_by(self, helper: FunctionType, call: ast.Call, argument: ast.AST) -> bool:
        """Return whether the function `helper` only prints, or formats, an argument of `call`."""
        code = helper.__code__
        if self.depth == MAX_HELPERS or origin_of(helper.__globals__) is not Origin.USER:
            return False
        positional = [*code.co_varnames[: code.co_argcount]]
        scope = {}
        if isinstance(call.func, ast.Attribute):
            owner = lookup(call.func.value, self.scope)
            if positional and any(helper in vars(kind).values() for kind in type(owner).__mro__):
                scope[positional.pop(0)] = owner
        parameters: dict[ast.AST, str | None] = dict(zip(call.args, positional, strict=False))
        parameters |= {keyword: keyword.arg for keyword in call.keywords}
        name = parameters.get(argument)
        is_named = name in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        if name is None or not is_named or any(isinstance(a, ast.Starred) for a in call.args):
            return False

        def is_return_printed() -> bool:
            return self.is_discarded(call) or self.is_printed(call)

        flows = [
            OutputFlow(each, each.scope() | scope, is_return_printed, self.depth + 1)
            for each in parse_functions([(code, helper.__globals__)])[0]
        ]
        return bool(flows) and all(flow.is_variable_printed(name) for flow in flows)

    def is_variable_printed(self, name: str) -> bool:
        """Return whether `name` is a local variable that is read, and only to be printed."""
        code = self.function.code
        # A suspended frame or a closure may become part of a node's state, with the variable.
        is_kept = code.co_flags & SUSPENDS or name in code.co_cellvars
        if is_kept or name not in code.co_varnames or {"locals", "vars", "eval"} & {*code.co_names}:
            return False
        if name in self.followed:
            return True
        self.followed.add(name)
        uses = [node for node in self.parents if isinstance(node, ast.Name) and node.id == name]
        reads = [node for node in uses if isinstance(node.ctx, ast.Load)]
        is_printed = bool(reads) and all(map(self.is_printed, reads))
        self.followed.remove(name)
        return is_printed

    def is_in_own_body(self, node: ast.AST) -> bool:
        while not isinstance(node, Def):
            node = self.parents[node]
        return node is self.function.tree

    def is_discarded(self, node: ast.AST) -> bool:
        return isinstance(self.parents[node], ast.Expr)

    def is_output(self, call: ast.Call) -> bool:
        """Return whether `call` writes to a logger or to a standard stream, and does no more."""
        if not is_printer(call.func, self.scope):
            return False
        if isinstance(call.func, ast.Attribute) and call.func.attr in LOG_METHODS:
            return True
        streams = [keyword.value for keyword in call.keywords if keyword.arg == "file"]
        if isinstance(call.func, ast.Attribute):
            streams.append(call.func.value)
        return all(is_standard_stream(lookup(node, self.scope)) for node in streams)

    def is_formatting(self, call: ast.Call) -> bool:
        """Return whether `call` is of a function or method that only computes from its operands."""
        if isinstance(call.func, ast.Attribute) and called_name(call) in FORMATTING_METHODS:
            return True
        return any(lookup(call.func, self.scope) is each for each in FORMATTERS)

    def is_inert(self, tree: ast.AST) -> bool:
        """Return whether evaluating `tree` or not makes no difference, except to the output."""
        for node in ast.walk(tree):
            if isinstance(node, ast.NamedExpr | ast.Await | ast.Yield | ast.YieldFrom):
                return False
            if isinstance(node, ast.Call) and not self.is_output(node):
                callee = lookup(node.func, self.scope)
                if not any(callee is each for each in FORMATTERS) and not self.is_test(node, tree):
                    return False
        return True

    def is_test(self, node: ast.AST, tree: ast.AST) -> bool:
        """Return whether `node` is in the operand of `tree` that is always evaluated."""
        match tree:
            case ast.BoolOp(_, [first, *_]) | ast.IfExp(first):
                return node in ast.walk(first)
        return False

    def only_prints(self, statement: ast.stmt) -> bool:
        return isinstance(statement, ast.Expr | ast.Pass) and self.is_inert(statement)
