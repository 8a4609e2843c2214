"""Find conditions in a property's source that can never make the property fail.

    assert (node.count <= 1, "twice")    # a tuple is always true
    assert node.is_consistent            # so is a method that is not called
    return small(a) and small(b)         # so is the text with which `small` reports a violation
    node.count <= 1                      # the result is dropped
    verify_each(node)                    # so is a generator, with the assertions in it

Such a property reads the state and returns a valid result, so only its source shows the mistake.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dis import get_instructions
from inspect import CO_ASYNC_GENERATOR, CO_GENERATOR, getattr_static
from types import FunctionType

from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.predicates.properties import (
    PropertyFunction,
    nodes_of_class,
    own_code,
    required_parameters,
)
from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.analysis.syntax_trees import Function, is_text, parse_functions
from roamcheck.nodes.guards.lint import Mentions, returned_values
from roamcheck.nodes.snapshot import node_class


def lost_conditions(compiler: NetworkCompiler, func: PropertyFunction) -> Iterator[str]:
    """Yield a warning text for each untested condition in a property or its helper functions."""
    reached = Mentions(func, reads_large_libraries=False).code
    own = [(code, names) for code, names in reached if origin_of(names) is Origin.USER]
    functions, _ = parse_functions(own)
    for function in functions:
        found = [*mistakes(function, functions)]
        if function.code is own_code(func):
            found += uncalled_methods(compiler, func, function)
        for place, problem in found:
            yield f"at {location(function.code, place.lineno)}, {problem}"


def mistakes(function: Function, helpers: list[Function]) -> Iterator[tuple[ast.expr, str]]:
    def results(call: ast.expr) -> list[ast.expr]:
        """Return the expressions that the called helper may return."""
        name = ast.unparse(call.func).removeprefix("self.") if isinstance(call, ast.Call) else None
        trees = [helper.tree for helper in helpers if helper.code.co_name == name]
        values = returned_values(trees[0]) if len(trees) == 1 else []
        return [option for value in values for option in alternatives(value)]

    def is_generator(call: ast.Call) -> bool:
        """Return whether every helper with the called name is a generator."""
        name = ast.unparse(call.func).rpartition(".")[2]
        flags = [helper.code.co_flags for helper in helpers if helper.code.co_name == name]
        return bool(flags) and all(each & (CO_GENERATOR | CO_ASYNC_GENERATOR) for each in flags)

    for part in ast.walk(function.tree):
        match part:
            case ast.Expr(value=ast.Call() as call) if is_generator(call):
                yield call, "a generator is dropped, so its body never runs; iterate over it"
            case ast.Assert(test=ast.Tuple(elts=[_, *_])):
                yield part.test, "the assertion is a tuple, which is true; remove the parentheses"
            case ast.Expr(value=value) if is_condition(value) or (
                results(value) and all(map(is_condition, results(value)))
            ):
                yield value, "the result of a condition is dropped; assert or return it"
    for test in tested(function.tree):
        options = results(test)
        if isinstance(test, ast.GeneratorExp):
            yield test, "a generator is tested, which is always true; use all(...) or any(...)"
        elif any(map(is_text, options)) and any(map(may_be_true, options)):
            yield test, "a text that describes a violation counts as true; test with `is True`"


def uncalled_methods(
    compiler: NetworkCompiler, func: PropertyFunction, function: Function
) -> Iterator[tuple[ast.expr, str]]:
    parameters = required_parameters(func)
    for test in tested(function.tree):
        match test:
            case ast.Attribute(value=ast.Name(id=name), attr=method) if name in parameters:
                kind = parameters[name]
                ranging = nodes_of_class(compiler, kind) if kind else []
                names = [name] if name in compiler.nodes else ranging
                classes = {node_class(nodes[v]) for nodes in compiler.initial_nodes for v in names}
                if any(is_method(each, method) for each in classes):
                    yield test, f"the method {name}.{method} is always true; call it"


def is_method(kind: type, name: str) -> bool:
    """Return whether `name` is a method of the class, and no node's attribute shadows it."""
    return type(getattr_static(kind, name, None)) is FunctionType and not any(
        op.opname == "STORE_ATTR" and op.argval == name
        for code, _ in Mentions(kind).code
        for op in get_instructions(code)
    )


def tested(tree: ast.AST) -> Iterator[ast.expr]:
    """Yield the expressions of which only the truth value is used."""
    for part in ast.walk(tree):
        match part:
            case ast.Assert(test=test) | ast.If(test=test) | ast.IfExp(test=test):
                yield from alternatives(test)
            case ast.UnaryOp(op=ast.Not(), operand=test):
                yield from alternatives(test)
            case ast.BoolOp(op=ast.And(), values=[*tests, _]):
                yield from (option for test in tests for option in alternatives(test))
            case ast.Call(
                func=ast.Name(id="all" | "any"),
                args=[ast.GeneratorExp(elt=test) | ast.ListComp(elt=test)],
            ):
                yield from alternatives(test)


def alternatives(value: ast.expr) -> list[ast.expr]:
    """Return the subexpressions that can be the result if `value` is true: `b` for `a and b`."""
    match value:
        case ast.BoolOp(op=ast.And(), values=[*_, last]):
            return alternatives(last)
        case ast.BoolOp(values=options):
            return [part for option in options for part in alternatives(option)]
        case ast.IfExp(body=first, orelse=second):
            return alternatives(first) + alternatives(second)
    return [value]


def is_condition(value: ast.expr) -> bool:
    match value:
        case ast.Compare() | ast.UnaryOp(op=ast.Not()) | ast.Call(func=ast.Name(id="all" | "any")):
            return True
        case ast.BoolOp(values=parts):
            return all(map(is_condition, parts))
    return False


def may_be_true(value: ast.expr) -> bool:
    return is_condition(value) or (isinstance(value, ast.Constant) and value.value is True)
