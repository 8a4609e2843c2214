"""Decide from the source whether a method call only writes to a logger.

The names do not tell: `self.topology.info(x)` may store `x`, and `self.out.info(x)` may only log
it. So the object is traced back to where it was made, such as a call of `logging.getLogger`.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator, Sequence
from functools import cached_property

from roamcheck.nodes.support.inspection import stored_attribute

from .import_flow import ImportFlow, assigned
from .import_values import (
    UNKNOWN,
    Scope,
    Value,
)
from .origins import top_level
from .set_usage import LOG_METHODS, LOG_PACKAGES, is_of_log_package


class LogCalls:
    def __init__(self, flow: ImportFlow, modules: Sequence[Value]) -> None:
        self.flow = flow
        self.modules = modules

    def is_log(self, call: ast.Call, scope: Scope, this: Value | None, kind: object) -> bool:
        """Return whether `call` goes to a logger.

        If the call is inside a method, `this` stands for `self`, and `kind` is the method's class.
        """
        if not isinstance(call.func, ast.Attribute) or call.func.attr not in LOG_METHODS:
            return False
        owner = call.func.value
        method = call.func.attr
        origins = [self.origin(owner, scope)]
        if isinstance(owner, ast.Attribute) and not is_resolved(origins[0]):
            if assignments := [*self.assignments(owner.attr)]:
                origins = [self.origin(*each) for each in assignments]
            elif self.origin(owner.value, scope) is this:
                origins = [Value().observe(stored_attribute(kind, owner.attr, UNKNOWN))]
        # If the object's origin is unknown, as for an argument, decide by the method's name alone.
        return all(
            is_of_logging(each) if is_resolved(each) else method in self.methods_of_loggers_only
            for each in origins
        )

    def origin(self, node: ast.expr, scope: Scope) -> Value:
        """Return the object that `node` names. For a call, return the callee."""
        match node:
            case ast.Call(callee):
                return self.origin(callee, scope)
            case ast.Attribute(owner, name):
                return self.flow.attribute(self.origin(owner, scope), name)
            case ast.Name():
                return self.flow.evaluate(node, scope)
        return Value()

    @cached_property
    def syntax(self) -> list[tuple[ast.AST, Scope]]:
        """All syntax of the user's modules, each node with its module's scope."""
        return [
            (n, m.scope)
            for m in self.modules
            if m.definition and m.scope
            for n in ast.walk(m.definition)
        ]

    def assignments(self, attribute: str) -> Iterator[tuple[ast.expr, Scope]]:
        for node, scope in self.syntax:
            match node:
                case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                    if getattr(target, "attr", None) == attribute:
                        yield value, scope

    @cached_property
    def methods_of_loggers_only(self) -> set[str]:
        """The method names, such as `info`, that can only belong to a logger.

        The user's code must define no such name. The set is empty if that code imports no logging
        package, or defines `__getattr__`.
        """
        names: set[str] = set()
        packages: set[str] = set()
        for node, _ in self.syntax:
            match node:
                case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.keyword(str(name)):
                    names.add(name)
                case ast.Attribute(_, name, ast.Store()):
                    names.add(name)
                case ast.ClassDef(body=body):
                    names.update(*map(assigned, body))
                case ast.alias(module) | ast.ImportFrom(str(module)):
                    packages.add(top_level(module))
        if "__getattr__" in names or LOG_PACKAGES.isdisjoint(packages):
            return set()
        return LOG_METHODS - names


def is_resolved(origin: Value) -> bool:
    """Return whether `origin` reveals the object's type. A user's function could return any."""
    if origin.real is UNKNOWN or origin.real is None or hasattr(type(origin.real), "__get__"):
        is_imported = "." in origin.name and top_level(origin.name) in sys.modules
        return is_imported or is_of_logging(origin)
    return True


def is_of_logging(origin: Value) -> bool:
    is_named = top_level(origin.name) in LOG_PACKAGES
    return is_named or is_of_log_package(origin.real) or any(map(is_of_logging, origin.bases))
