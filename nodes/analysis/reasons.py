"""Explain why a user's condition failed, such as which operand of an `and` was false.

Python keeps only a condition's result, so an instrumented copy of the function is run. Each
`return`, `assert`, `if` and plain assignment is a *site*. In the copy, a site's expression is
replaced by a *probe*: a call to `Evaluation`.

`Evaluation` takes apart `and`, `or`, `not`, `all`, `any`, comparisons and calls of the user's
functions, and leaves the rest to `eval`. Each part is evaluated once, in Python's order, so
iterators behave as usual.

This is for display only. The caller must compare the result with that of the real function.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from functools import lru_cache, partial
from inspect import getattr_static
from itertools import count, pairwise
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

from roamcheck.nodes.support.inspection import source_text

from .bytecode import SUSPENDS
from .origins import Origin, origin_of
from .syntax_trees import Definition, definitions, is_text

Scope = dict[str, Any]
Named = tuple[tuple[str, Any], ...]  # source texts, each with its value
PROBE = "__probe__"


class Reason(NamedTuple):
    """A part of a condition, and its truth."""

    text: str
    is_true: bool
    code: CodeType
    line: int
    operands: Named
    variables: Named  # every variable in `text`, with its value
    elements: Named = ()  # the variables of the loops around it, outermost first
    is_singled_out: bool = False  # whether it was picked from several parts, as in `a and b`


class Result(NamedTuple):
    value: Any
    reasons: tuple[Reason, ...] = ()

    def singled_out(self, elements: Named = ()) -> Result:
        reasons = (
            reason._replace(elements=elements + reason.elements, is_singled_out=True)
            for reason in self.reasons
        )
        return Result(self.value, tuple(reasons))


class FailedAssertion(AssertionError):
    reasons: tuple[Reason, ...] = ()


def reasons_against(condition: Callable[[], object], may_be_whole: bool = False) -> list[Reason]:
    """Run `condition`, and return the parts of it that make it fail; none if it holds.

    `condition` is a user's function with its arguments bound by `partial`. If no single part is to
    blame, the result is empty, unless `may_be_whole` allows the whole condition as a reason.
    Exceptions from `condition` propagate.
    """
    try:
        value, reasons = call(condition, [], {})
    except FailedAssertion as failure:
        value, reasons = False, failure.reasons
    if value and not isinstance(value, str):
        return []
    parts = [reason for reason in reasons if reason.is_singled_out]
    return [*reasons] if may_be_whole and not parts else parts


def call(function: Any, arguments: list[Any], keywords: Mapping[str, Any]) -> Result:
    """Call `function`, and return its result, with reasons if it is user code with source."""
    if type(function) is partial:
        return call(function.func, [*function.args, *arguments], {**function.keywords, **keywords})
    if type(function) is MethodType:
        return call(function.__func__, [function.__self__, *arguments], keywords)
    if type(function) is FunctionType and (tree := source_of(function)):
        # The recompiled copy is outside its class, so `super()` or a private name fails in it. The
        # original is called then.
        with suppress(SyntaxError, NameError, AttributeError, RuntimeError):
            return Evaluation(function, tree).run(arguments, keywords)
    return Result(function(*arguments, **keywords))


def source_of(function: FunctionType) -> Definition | None:
    code = function.__code__
    if code.co_flags & SUSPENDS or origin_of(function.__globals__) is not Origin.USER:
        return None
    source = source_text(code.co_filename, function.__globals__)
    trees = definitions(source).get((code.co_name, code.co_firstlineno), [])
    if len(trees) > 1:  # lambdas on one line, of which the outer ones come first
        trees = [tree for tree in trees if is_compiled_from(code, tree)][-1:]
    return trees[0] if trees else None


def is_compiled_from(code: CodeType, tree: Any) -> bool:
    """Return whether all of the code's instructions lie in the body of a lambda."""
    positions: Iterable[Any] = code.co_positions()
    spans = [((a, x), (b, y)) for a, b, x, y in positions if y]
    first = tree.body.lineno, tree.body.col_offset
    last = tree.body.end_lineno, tree.body.end_col_offset
    return bool(spans) and all(first <= start and end <= last for start, end in spans)


def names_in(tree: ast.AST) -> list[str]:
    return [*dict.fromkeys(node.id for node in ast.walk(tree) if isinstance(node, ast.Name))]


def is_literal(tree: ast.expr) -> bool:
    return not names_in(tree)


class Site(NamedTuple):
    """A statement whose expression is replaced by a probe."""

    statement: ast.stmt
    expression: ast.expr
    loop_variables: tuple[str, ...]
    branch: int | None  # the site of the innermost `if` around it


class Prober(ast.NodeTransformer):
    """Replaces the expression of each site by `__probe__(number)`."""

    def __init__(self) -> None:
        self.sites: list[Site] = []
        self.loop_variables: tuple[str, ...] = ()
        self.branch: int | None = None

    def visit(self, node: ast.AST) -> ast.AST:
        outer = self.loop_variables, self.branch
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef() | ast.expr():
                return node
            case ast.Return(value) if value:
                node.value = self.probed(node, value)
            case ast.Assert(test):
                node.test = self.probed(node, test)
            case ast.Assign([ast.Name()], value) if not self.binds(value):
                node.value = self.probed(node, value)
            case ast.If(test) if self.binds(test):
                self.branch = None
            case ast.If(test):
                node.test = self.probed(node, test)
                self.branch = len(self.sites) - 1
            case ast.For(target):
                self.loop_variables += tuple(names_in(target))
        self.generic_visit(node)
        self.loop_variables, self.branch = outer
        return node

    @staticmethod
    def binds(tree: ast.expr) -> bool:
        """Return whether `tree` has a `:=` or a lambda, whose variables `eval` would not share."""
        return any(isinstance(node, ast.NamedExpr | ast.Lambda) for node in ast.walk(tree))

    def probed(self, statement: ast.stmt, expression: ast.expr) -> ast.expr:
        self.sites.append(Site(statement, expression, self.loop_variables, self.branch))
        return ast.parse(f"{PROBE}({len(self.sites) - 1})", mode="eval").body


class Evaluation:
    """One call of a user's function, which records the reasons for each expression's value."""

    def __init__(self, function: FunctionType, tree: Definition) -> None:
        self.function = function
        self.code = function.__code__
        cells = (cell.cell_contents for cell in function.__closure__ or ())
        self.outer = function.__globals__ | dict(zip(self.code.co_freevars, cells, strict=True))
        self.probed_code, self.sites = with_probes(tree, self.code.co_filename)
        self.tests: dict[int | None, Result] = {}  # the latest result of each `if` test, by site
        self.assigned: dict[str, Result] = {}
        self.returned = Result(None)

    def run(self, arguments: list[Any], keywords: Mapping[str, Any]) -> Result:
        namespace = {**self.outer, PROBE: self.probe}
        copy = FunctionType(self.probed_code, namespace, None, self.function.__defaults__)
        copy.__kwdefaults__ = self.function.__kwdefaults__
        return Result(copy(*arguments, **keywords), self.returned.reasons)

    def probe(self, number: int) -> Any:
        statement, expression, loop_variables, branch = self.sites[number]
        variables = sys._getframe(1).f_locals
        scope = {**self.outer, **variables}
        elements = tuple((name, scope[name]) for name in loop_variables if name in scope)
        result = self.evaluate(expression, scope)
        if isinstance(statement, ast.If):
            self.tests[number] = result
            return result.value
        if isinstance(expression, ast.Constant) and not is_text(expression):  # `return False`
            result = Result(result.value, self.tests.get(branch, result).reasons)
        asserts = sum(isinstance(site.statement, ast.Assert) for site in self.sites)
        is_inherited = any(result.reasons == each.reasons for each in self.assigned.values())
        if (elements and not is_inherited) or (isinstance(statement, ast.Assert) and asserts > 1):
            result = result.singled_out(elements)
        match statement:
            case ast.Assert() if not result.value:
                failure = FailedAssertion()
                failure.reasons = result.reasons
                raise failure
            case ast.Assign([ast.Name(name)]):
                self.assigned[name] = result
            case ast.Return():
                self.returned = result
        return result.value

    def evaluate(self, tree: ast.expr, scope: Scope) -> Result:
        match tree:
            case ast.UnaryOp(ast.Not(), operand):
                value, reasons = self.evaluate(operand, scope)
                return Result(not value, reasons)
            case ast.BoolOp(ast.Or(), [condition, text]) if is_text(text):  # `ok or "why not"`
                value, reasons = self.evaluate(condition, scope)
                return Result(value or self.value(text, scope), reasons)
            case ast.BoolOp(operator, parts):
                results = (self.evaluate(part, scope) for part in parts)
                return first_deciding(results, decisive=isinstance(operator, ast.Or))
            case ast.IfExp(test, first, second):
                tested = self.evaluate(test, scope)
                chosen = self.evaluate(first if tested.value else second, scope)
                return Result(chosen.value, chosen.reasons or tested.reasons)
            case ast.Compare():
                return self.compare(tree, scope)
            case ast.Call():
                return self.evaluate_call(tree, scope)
            case ast.Attribute(owner, name):
                return self.read_attribute(tree, self.value(owner, scope), name, scope)
            case ast.Name(name) if name in self.assigned:
                known = self.assigned[name]
                if type(known.value) is bool and known.value is scope.get(name) and known.reasons:
                    return known
        value = self.value(tree, scope)
        return (
            Result(value) if is_literal(tree) or is_text(tree) else self.whole(tree, value, scope)
        )

    def value(self, tree: ast.expr, scope: Scope) -> Any:
        return eval(compiled(ast.unparse(tree)), scope)

    def whole(self, tree: ast.expr, value: Any, scope: Scope, operands: Named = ()) -> Result:
        """Return a `Result` for `value` whose only reason is the entire expression `tree`."""
        text = ast.unparse(tree)
        if type(value) is not bool:
            operands += ((text, value),)
        is_true = False
        with suppress(Exception):  # an assigned value, such as an array, may have no truth value
            is_true = bool(value)
        variables = tuple((name, scope[name]) for name in names_in(tree) if name in scope)
        return Result(value, (Reason(text, is_true, self.code, tree.lineno, operands, variables),))

    def compare(self, tree: ast.Compare, scope: Scope) -> Result:
        """Evaluate `a < b < c` as `a < b and b < c`."""
        operands = ((part, self.value(part, scope)) for part in (tree.left, *tree.comparators))

        def links() -> Iterator[Result]:
            for operator, (left, right) in zip(tree.ops, pairwise(operands), strict=True):
                comparison = ast.Compare(ast.Name("a"), [operator], [ast.Name("b")])
                value = self.value(comparison, {"a": left[1], "b": right[1]})
                link = ast.copy_location(ast.Compare(left[0], [operator], [right[0]]), tree)
                yield self.whole(link, value, scope, named([left, right]))

        return next(links()) if len(tree.ops) == 1 else first_deciding(links(), decisive=False)

    def read_attribute(self, tree: ast.expr, owner: Any, name: str, scope: Scope) -> Result:
        member = getattr_static(type(owner), name, None)
        is_computed = type(member) is property
        result = call(member.fget, [owner], {}) if is_computed else Result(getattr(owner, name))
        return self.of_call(tree, result, scope, ())

    def of_call(self, tree: ast.expr, result: Result, scope: Scope, operands: Named) -> Result:
        """Return the result of the call `tree`, with the reasons to show for it.

        Keep the reasons from inside the called function if it returned a bool or singled out a
        part. Otherwise the reason is the whole call.
        """
        is_condition = type(result.value) is bool and result.reasons
        if is_condition or any(reason.is_singled_out for reason in result.reasons):
            return result
        return self.whole(tree, result.value, scope, operands)

    def evaluate_call(self, tree: ast.Call, scope: Scope) -> Result:
        operands: list[tuple[ast.expr, Any]] = []
        if isinstance(tree.func, ast.Attribute):
            operands.append((tree.func.value, self.value(tree.func.value, scope)))
            function = getattr(operands[0][1], tree.func.attr)
        else:
            function = self.value(tree.func, scope)
        match tree.args, tree.keywords:
            case [ast.Starred()], _:
                pass
            case [argument], [] if function is bool:
                value, reasons = self.evaluate(argument, scope)
                return Result(bool(value), reasons)
            case [argument], [] if function is all or function is any:
                decisive = function is any
                for result in self.elements(argument, scope):
                    if bool(result.value) is decisive:
                        return Result(decisive, result.reasons)
                return self.whole(tree, not decisive, scope)
        arguments: list[Any] = []
        for part in tree.args:
            if isinstance(part, ast.Starred):
                arguments += self.value(part.value, scope)
            else:
                arguments.append(self.value(part, scope))
                operands.append((part, arguments[-1]))
        keywords: dict[str, Any] = {}
        for keyword in tree.keywords:
            value = self.value(keyword.value, scope)
            keywords.update(value if keyword.arg is None else {keyword.arg: value})
        return self.of_call(tree, call(function, arguments, keywords), scope, named(operands))

    def elements(self, tree: ast.expr, scope: Scope) -> Iterator[Result]:
        """Yield each element of the argument of `all` or `any`."""
        match tree:
            case ast.GeneratorExp(element, loops) | ast.ListComp(element, loops):
                yield from self.comprehend(element, loops, scope, ())
            case ast.List(parts) | ast.Tuple(parts) if ast.Starred not in map(type, parts):
                yield from (self.evaluate(part, scope).singled_out() for part in parts)
            case ast.Call(ast.Name("map"), [function, items], []) if "map" not in scope:
                element = ast.copy_location(ast.Call(function, [ast.Name("item")], []), tree)
                for item in self.value(items, scope):
                    result = self.evaluate(element, scope | {"item": item})
                    yield result.singled_out((("item", item),))
            case ast.Call(ast.Attribute(owner, "values"), [], []):
                mapping = self.value(owner, scope)
                keys = mapping if isinstance(mapping, Mapping) else count()
                yield from self.items(owner, zip(keys, mapping.values(), strict=False), scope)
            case _:
                yield from self.items(tree, enumerate(self.value(tree, scope)), scope)

    def items(
        self, tree: ast.expr, items: Iterable[tuple[Any, Any]], scope: Scope
    ) -> Iterator[Result]:
        element = ast.copy_location(ast.Subscript(tree, ast.Name("key")), tree)
        for key, item in items:
            yield self.whole(element, item, scope | {"key": key}).singled_out((("key", key),))

    def comprehend(
        self, element: ast.expr, loops: list[ast.comprehension], scope: Scope, chosen: Named
    ) -> Iterator[Result]:
        if not loops and isinstance(element, ast.Starred):
            yield from (each.singled_out(chosen) for each in self.elements(element.value, scope))
            return
        if not loops:
            yield self.evaluate(element, scope).singled_out(chosen)
            return
        loop, *inner = loops
        assignment = compiled(f"{ast.unparse(loop.target)} = {PROBE}", "exec")
        own = dict(scope)
        for own[PROBE] in self.value(loop.iter, scope):
            exec(assignment, own)
            if all(self.value(condition, own) for condition in loop.ifs):
                bound = tuple((name, own[name]) for name in names_in(loop.target))
                yield from self.comprehend(element, inner, own, chosen + bound)


def named(operands: Iterable[tuple[ast.expr, Any]]) -> Named:
    return tuple((ast.unparse(tree), value) for tree, value in operands if not is_literal(tree))


def first_deciding(results: Iterable[Result], decisive: bool) -> Result:
    """Return the first result whose truth equals `decisive`: False for `and`, True for `or`.

    If there is none, return the last value with the reasons of all parts.
    """
    reasons: tuple[Reason, ...] = ()
    for result in results:
        if bool(result.value) is decisive:
            return result.singled_out()
        reasons += result.reasons
    return Result(result.value, reasons)


@lru_cache(maxsize=256)
def compiled(text: str, mode: str = "eval") -> CodeType:
    return compile(text, "<condition>", mode)


@lru_cache(maxsize=64)
def with_probes(tree: Definition, file: str) -> tuple[CodeType, list[Site]]:
    """Return the code of a function whose expressions are replaced by probes, and their sites."""
    definition: Any = ast.parse("def probed(): pass").body[0]
    definition.args = tree.args
    prober = Prober()
    body = deepcopy(tree.body if isinstance(tree.body, list) else [ast.Return(tree.body)])
    definition.body = [*map(prober.visit, body)]
    module = compile(ast.fix_missing_locations(ast.Module([definition], [])), file, "exec")
    codes = (each for each in module.co_consts if isinstance(each, CodeType))
    return next(code for code in codes if code.co_name == definition.name), prober.sites
