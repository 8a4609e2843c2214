"""Find the values of a wide draw that make the user's code decide differently.

The ends and the middle of a range miss a band such as `0.1 < r < 0.2`. So the drawn value is
followed through the source to each *decision*: a comparison, an index or a remainder. A decision is
written out as a formula of the value alone, and the whole range is searched for its outcomes.
"""

from __future__ import annotations

import ast
import builtins
import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy
from functools import lru_cache
from itertools import islice, pairwise
from types import FrameType, FunctionType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.syntax_trees import Function, parse, parse_functions
from roamcheck.nodes.guards.external import lookup
from roamcheck.nodes.guards.printed import MAX_HELPERS, call_at, parents_under
from roamcheck.nodes.support.inspection import source_text

MAX_OUTCOMES = 16
POINTS = 10_000  # where the search of a range begins
FUNCTIONS: dict[str, Any] = {
    **{f.__name__: f for f in (int, float, str, round, abs, min, max, len, sum, pow)},
    **{f.__name__: f for f in (math.floor, math.ceil, math.sqrt, math.log, math.log2, math.exp)},
    **{f.__name__: f for f in (bisect_left, bisect_right)},
}
COMPOUNDS = (ast.BinOp, ast.UnaryOp, ast.Compare, ast.Tuple, ast.List, ast.Set, ast.Subscript)
ORDERINGS = (ast.Lt, ast.LtE, ast.Gt, ast.GtE)
type Formula = str | None  # an expression in `r`, or None if it depends on more than the draw


class Decisions:
    """The decisions that depend on the call which `frame` is making."""

    def __init__(self, frame: FrameType) -> None:
        self.formulas: set[str] = set()
        self.keys: set[str] = set()  # what is looked up in tables that are no plain lists
        # The decisions without a formula. The ends of the range settle one that is an ordering.
        self.unknown = 0
        self.followed: set[ast.AST] = set()
        self.from_call(frame, "r")

    def from_call(self, frame: FrameType, formula: Formula) -> None:
        if origin_of(frame.f_globals) is Origin.USER and (found := call_at(frame)):
            function, call = found
            # A variable that is assigned from here on has another value by then.
            later = assigned(function.tree, call.lineno)
            known = {k: v for k, v in frame.f_locals.items() if k not in later}
            Flow(self, function.tree, function, known, frame.f_back).follow(call, formula)


class Flow:
    """Follows a drawn value through `tree`, whose local variables in `known` have known values."""

    def __init__(
        self,
        decisions: Decisions,
        tree: ast.AST,
        function: Function,
        known: dict[str, Any],
        caller: FrameType | None = None,
        depth: int = 0,
    ) -> None:
        self.decisions, self.tree, self.function = decisions, tree, function
        self.caller, self.depth = caller, depth
        self.parents = parents_under(tree)
        outer = vars(builtins) | function.namespace
        self.scope = {k: v for k, v in outer.items() if k not in function.code.co_varnames} | known

    def follow(self, node: ast.AST, formula: Formula) -> None:
        if node in self.decisions.followed:
            return
        self.decisions.followed.add(node)
        match parent := self.parents[node]:
            case ast.Compare(left, operators, others):
                for operator, (a, b) in zip(operators, pairwise([left, *others]), strict=True):
                    if node in (a, b) and not isinstance(operator, ast.Is | ast.IsNot):
                        is_settled = isinstance(operator, ORDERINGS) and not self.is_in_loop(node)
                        pair = ast.Compare(a, [operator], [b])
                        self.decide(self.written(pair, node, formula), 1 if is_settled else 2)
            case ast.Subscript(_, index, ast.Load()) if index is node:
                if (found := self.written(parent, node, formula)) or not formula:
                    self.decide(found)
                else:
                    self.decisions.keys.add(formula)
            case ast.Call(ast.Attribute(_, "get"), [key, *_]) if key is node and formula:
                self.decisions.keys.add(formula)
            case ast.Tuple(items) if isinstance(statement := self.parents[parent], ast.Assign):
                targets = getattr(statement.targets[0], "elts", ())
                for item, target in zip(items, targets, strict=False):
                    if item is node:
                        self.follow_variable(target, formula)
            case ast.BinOp(left, ast.Mod() | ast.BitAnd()) if left is node:
                self.decide(self.written(parent, node, formula))
            case ast.Match():
                self.decide(formula)
            case ast.BinOp() | ast.UnaryOp():
                self.follow(parent, self.written(parent, node, formula))
            case ast.Call(callee, arguments) if node in arguments:
                function = lookup(callee, self.scope)
                if any(function is each for each in FUNCTIONS.values()):
                    self.follow(parent, self.written(parent, node, formula))
                elif type(function) is FunctionType:
                    self.enter(function, parent, arguments.index(node), formula)
            case ast.Assign([target]) | ast.AnnAssign(target) | ast.NamedExpr(target):
                if isinstance(parent, ast.NamedExpr):
                    self.follow(parent, formula)
                self.follow_variable(target, formula)
            case ast.Return() if self.caller is not None:
                self.decisions.from_call(self.caller, formula)

    def decide(self, formula: Formula, weight: int = 2) -> None:
        if formula is not None:
            self.decisions.formulas.add(formula)
        elif not isinstance(self.tree, ast.Module):  # such as a deadline, compared with the time
            self.decisions.unknown += weight

    def follow_variable(self, target: ast.AST, formula: Formula) -> None:
        """Follow a local variable through its function, or an attribute through its file."""
        flow = self
        if isinstance(target, ast.Attribute):
            tree = parse(source_text(self.function.code.co_filename, self.function.namespace))
            known = {"self": self.scope["self"]} if "self" in self.scope else {}
            flow = Flow(self.decisions, tree, self.function, known, depth=MAX_HELPERS)
        name = getattr(target, "id", None), getattr(target, "attr", None)
        uses = [
            n for n in flow.parents if (getattr(n, "id", None), getattr(n, "attr", None)) == name
        ]
        if any(getattr(flow.parents[n], "op", None) and not is_read(n) for n in uses):  # `r -= w`
            formula = None
        for use in filter(is_read, uses if any(name) else ()):
            flow.follow(use, formula)

    def enter(self, helper: FunctionType, call: ast.Call, index: int, formula: Formula) -> None:
        code = helper.__code__
        names = code.co_varnames[: code.co_argcount]
        if self.depth == MAX_HELPERS or origin_of(helper.__globals__) is not Origin.USER:
            return
        known = {}
        if isinstance(call.func, ast.Attribute) and names[:1] == ("self",):
            known["self"], names = lookup(call.func.value, self.scope), names[1:]
        for function in parse_functions([(code, helper.__globals__)])[0] * (index < len(names)):
            flow = Flow(self.decisions, function.tree, function, known, depth=self.depth + 1)
            flow.follow_variable(ast.Name(names[index]), formula)

    def is_in_loop(self, node: ast.AST) -> bool:
        """Return whether one drawn value may meet this comparison several times."""
        while (node := self.parents.get(node, self.tree)) is not self.tree:
            if isinstance(node, ast.For | ast.ListComp | ast.GeneratorExp):
                first = next(each for each in self.parents if each in self.decisions.followed)
                return first not in ast.walk(node)
        return False

    def written(self, node: ast.AST, drawn: ast.AST, formula: Formula) -> Formula:
        """Return `node` as a formula, given that of its part `drawn`."""

        def text(part: Any) -> Any:
            if isinstance(part, list):
                return [*map(text, part)]
            if not isinstance(part, ast.expr) or isinstance(part, ast.Constant):
                return part
            if part is drawn and formula is not None:
                return ast.Name(f"({formula})")
            if isinstance(part, ast.Name | ast.Attribute):
                return ast.Name(literal(lookup(part, self.scope)))
            if part is drawn or not isinstance(part, (*COMPOUNDS, ast.Call)):
                raise LookupError
            filled = copy(part)
            vars(filled).update({field: text(value) for field, value in ast.iter_fields(part)})
            return filled

        with suppress(LookupError):
            return None if formula is None else ast.unparse(text(node))
        return None


def is_read(node: ast.AST) -> bool:
    return isinstance(getattr(node, "ctx", None), ast.Load)


def assigned(tree: ast.AST, line: int) -> set[str]:
    names = (node for node in parents_under(tree) if isinstance(node, ast.Name))
    return {node.id for node in names if not is_read(node) and node.lineno >= line}


def literal(value: Any) -> str:
    """Return the source of plain data, or of one of `FUNCTIONS`. Raises LookupError."""
    if type(value) in (int, float, bool, str, range):
        return f"({value!r})"
    if type(value) in (tuple, list, set, frozenset):
        items = [*map(literal, value)]
        return f"[{', '.join(items if isinstance(value, Sequence) else sorted(items))}]"
    return {id(function): name for name, function in FUNCTIONS.items()}[id(value)]


@lru_cache(256)
def outcomes_of(formulas: frozenset[str]) -> Callable[[Any], tuple[str, ...]]:
    scope = {**FUNCTIONS, "inf": math.inf}
    functions = [eval(f"lambda r: {formula}", scope) for formula in sorted(formulas)]

    def outcome(function: Callable[[Any], Any], value: Any) -> str:
        try:
            return repr(function(value))
        except Exception as error:
            return type(error).__name__

    return lambda value: tuple(outcome(function, value) for function in functions)


@lru_cache(256)
def further_values(
    formulas: frozenset[str], tried: tuple[Any, ...], values: Sequence[Any]
) -> tuple[int, ...]:
    """Return the index of one of `values` for each outcome that `tried` lacks, up to a limit.

    Between two numbers whose outcomes differ, a narrow band is sought by bisection.
    """
    outcome = outcomes_of(formulas)
    found: dict[object, int | None] = dict.fromkeys(map(outcome, tried))
    size = values.index(values[-1]) + 1 if type(values) is range else len(values)  # may be huge
    step = max(1, size // POINTS)
    # Evenly spaced points can all have one remainder. An identifier is practically never an end.
    points = {*range(step // 2, size, step), *range(size // 3, size)[:100]}
    spans = [*pairwise(sorted(points | {0, size - 1} if len(tried) > 1 else points))]
    for low, high in islice(spans, 3 * POINTS):  # the list grows during the loop
        below = outcome(values[low])
        found.setdefault(below, low)
        if len(found) > MAX_OUTCOMES:
            break
        if high - low > 1 and below != outcome(values[high]):
            spans += (low, (low + high) // 2), ((low + high) // 2, high)
    return tuple(index for index in found.values() if index is not None)
