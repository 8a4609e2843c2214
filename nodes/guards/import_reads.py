"""Find which process-dependent globals, such as `ID = uuid4()`, the nodes' code really uses.

`ImportFlow` has already marked each such value with a `Source`, which says why it differs between
processes. This module interprets the nodes' functions abstractly, and collects the sources that
they use. `import_time.py` warns of them.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Container, Iterable, Sequence
from contextlib import suppress
from typing import Any, override

from roamcheck.nodes.analysis.bytecode import is_for_display
from roamcheck.nodes.analysis.import_flow import ImportFlow, Keywords, function_key
from roamcheck.nodes.analysis.import_values import (
    COLLECTIONS,
    UNKNOWN,
    Scope,
    Shape,
    Source,
    Value,
    derived,
    either,
)
from roamcheck.nodes.analysis.log_calls import LogCalls
from roamcheck.nodes.analysis.syntax_trees import (
    Compiled,
    Function,
    callable_name,
)
from roamcheck.nodes.support.inspection import is_a, stored_attribute

from .printed import OutputFlow


def node_code(
    scanned: list[Compiled], kinds: Sequence[type], executed: Container[int]
) -> list[Compiled]:
    """Return the part of the `scanned` code that nodes may run.

    The scan has too much: every method of each class, even one that only the import called. So a
    method outside the node classes is kept only if it has run, or if other kept code names it.
    """
    classes = {base.__qualname__ for kind in kinds for base in kind.__mro__}
    found: list[Compiled] = []
    methods: dict[str, list[Compiled]] = {}
    for code, namespace in scanned:
        owner = code.co_qualname.rpartition(".")[0]
        name = callable_name(code)
        is_method = owner and not owner.endswith(">") and not name.startswith(("__", "<"))
        if is_method and owner not in classes and id(code) not in executed:
            methods.setdefault(name, []).append((code, namespace))
        elif not is_for_display(code):
            found.append((code, namespace))
    for code, _ in found:  # the list grows during the loop
        found += [entry for name in code.co_names for entry in methods.pop(name, ())]
    return found


class Reader(ImportFlow):
    """Interprets each of the nodes' functions separately, and records the sources that it uses.

    A varying value that these functions create themselves is left to the other guards. If the owner
    of an attribute is unknown, as in `self.config.node_id`, it may be any object from import time
    that nodes can reach.
    """

    def __init__(
        self, flow: ImportFlow, reached: dict[int, Any], is_harmless: Callable[[str], bool]
    ) -> None:
        super().__init__()
        self.log_calls = LogCalls(self, [*flow.modules.values()])
        self.flow = flow
        self.reached = reached  # by address
        self.is_harmless = is_harmless
        self.read: dict[Source, None] = {}
        self.fields: dict[object, list[Value]] = {}  # the owners, by the name of an attribute
        self.named: set[Value] = set()
        self.own_class: Any = None  # the class whose method is being analyzed, if known
        self.self_value: Value | None = None
        self.function: Function | None = None  # the one that is being analyzed
        for module in flow.modules.values():
            assert module.scope is not None
            self.name_parts(module, str(module.scope.namespace.get("__name__")), "")
        for function in flow.functions.values():  # their closures and defaults
            assert function.scope is not None
            variables = function.scope.variables if function.scope.parent else {}
            for name, value in (variables | function.parts).items():
                self.name_value(value, str(name), str(name))

    def name_parts(self, owner: Value, module: str, prefix: str) -> None:
        for name, part in owner.parts.items():
            # An item is named after its container.
            if owner.shape is not Shape.OBJECT and not owner.name:
                self.name_value(part, module, prefix.removesuffix("."))
                continue
            has_real = owner.real is not UNKNOWN and owner.real is not None
            if has_real and part.real is UNKNOWN and type(name) is str:
                part.real = stored_attribute(owner.real, name, UNKNOWN)
            self.name_value(part, module, f"{prefix}{name}")
            if prefix and self.is_in_use(owner, name, part):
                self.fields.setdefault(name, []).append(owner)
        if owner.member:
            self.name_value(owner.member, module, prefix.removesuffix("."))

    def name_value(self, value: Value, module: str, variable: str) -> None:
        """Label the sources in `value` with `variable`, or drop them if it is declared harmless."""
        if self.is_harmless(f"{module}.{variable}"):
            for each in (value, *value.inner()):
                each.content = each.order = None
        if value in self.named or isinstance(value.definition, ast.Module):
            return
        self.named.add(value)
        if type(value.real) in COLLECTIONS and len(value.real) < 2:
            value.order = None
        value.content = value.content and value.content._replace(variable=variable)
        value.order = value.order and value.order._replace(variable=variable)
        self.name_parts(value, module, f"{variable}.")

    def is_in_use(self, owner: Value, name: object, part: Value) -> bool:
        """Return whether nodes can reach `owner`, and its attribute `name` varies by process."""
        whole = derived([part], with_objects=False)
        if not (whole.content or whole.order):
            return False
        if owner.definition is None:
            return id(owner.real) in self.reached or owner.real is UNKNOWN
        if id(owner.real) not in self.reached:
            return False
        # A default of the class does not count if each instance has been given something else.
        instances = [each for each in self.reached.values() if type(each) is owner.real]
        values = [stored_attribute(each, str(name), part.real) for each in instances]
        is_default = any(value is part.real for value in values)
        return is_default or not values or part.real is UNKNOWN

    def sources_read(self, functions: Sequence[Function]) -> list[Source]:
        """Return every source that the functions use.

        One pass can miss some, since a value records only one source: `(PID, SECRET)` records that
        of `PID`. The user may accept `PID` and must still learn of `SECRET`. So each further pass
        ignores the sources found so far, until no new source appears.
        """
        varying = {v: (v.content, v.order) for v in self.named if v.content or v.order}
        found: list[Source] = []
        self.read_functions(functions)
        while len(self.read) > len(found):
            found = [*self.read]
            for value in varying:
                if value.content in self.read:
                    value.content = None
                if value.order in self.read:
                    value.order = None
            self.read_functions(functions)
        for value, sources in varying.items():  # the next reader shares these values
            value.content, value.order = sources
        return found

    def read_functions(self, functions: Iterable[Function]) -> None:
        for function in functions:
            self.function = function
            scope = self.module(function.namespace).scope
            assert scope is not None
            value = self.flow.functions.get(function_key(function.tree, function.namespace))
            owner = function.code.co_qualname.rpartition(".")[0]
            self.own_class = function.namespace.get(owner)
            arguments = [Value()] if is_a(self.own_class, type) and takes_self(function) else []
            self.self_value = next(iter(arguments), None)
            if value is None:  # defined after the import, so its closure is not known
                scope = scope.child()
                scope.variables.update({name: Value() for name in function.code.co_freevars})
                value = self.define(function.tree, scope)
            with suppress(RecursionError):
                self.run_function(value, function.tree, arguments, {})

    @override
    def module(self, namespace: dict[str, Any]) -> Value:
        return self.flow.module(namespace)

    @override
    def source(self, cause: str, node: ast.AST, scope: Scope) -> None:
        return None

    @override
    def truth(self, value: Value) -> None:
        """Return None for "unknown", so that both branches are read: handlers may change
        globals.
        """
        return None

    @override
    def combine(self, values: Sequence[Value]) -> Value:
        """Merge `values`, ignoring their attributes, since passing an object on does not read
        them.
        """
        return derived(values, with_objects=False)

    @override
    def use(self, value: Value) -> None:
        whole = self.combine([value])
        if source := whole.content or whole.order:
            self.read[source] = None

    @override
    def branch(self, test: Value, blocks: Sequence[Sequence[ast.stmt]], scope: Scope) -> None:
        """Interpret the branches. Set order is ignored in `test`: it cannot make a value false."""
        super().branch(Value(content=test.content), blocks, scope)

    @override
    def attribute(self, owner: Value, name: str) -> Value:
        if owner.attribute(name) or owner.definition or owner.real is not UNKNOWN:
            return super().attribute(owner, name)
        holders = self.fields.get(name, [])
        if owner is self.self_value:
            holders = [holder for holder in holders if is_related(holder, self.own_class)]
        elif owner.name:
            holders = []
        return either(super().attribute(owner, name), *(each.parts[name] for each in holders))

    @override
    def evaluate(self, node: ast.expr, scope: Scope) -> Value:
        """Evaluate `node`. A variable counts as constant where it is only printed."""
        value = super().evaluate(node, scope)
        if value.content and self.function and isinstance(node, ast.Name | ast.Attribute):
            flow = OutputFlow(self.function, self.function.scope())
            if node in flow.parents and flow.is_printed(node):
                return Value()
        return value

    @override
    def evaluate_call(self, node: ast.Call, scope: Scope) -> Value:
        if self.log_calls.is_log(node, scope, self.self_value, self.own_class):
            return Value()
        return super().evaluate_call(node, scope)

    @override
    def enter(self, function: Value, arguments: list[Value], keywords: Keywords) -> Value:
        """Record the arguments as used, without entering the function, which is read separately."""
        for argument in (*arguments, *keywords.values()):
            self.use(argument)
        receiver = function.receiver
        result = function.definition and self.flow.cached.get(function.definition)
        return result or Value(content=receiver.content if receiver else None)

    @override
    def construct(self, kind: Value, arguments: list[Value], keywords: Keywords) -> Value:
        instance = super().construct(kind, arguments, keywords)
        for part in instance.parts.values():
            self.use(part)
        return instance

    # These overrides keep a handler's changes from altering the values recorded for the import.

    @override
    def store(self, parts: dict[Any, Value], key: object, value: Value) -> None:
        self.use(value)

    @override
    def extend(self, container: Value, member: Value, order: Source | None = None) -> None:
        self.use(member)
        self.use(Value(order=None if container.shape is Shape.SET else order))

    @override
    def reorder(self, sequence: Value, order: Source | None) -> None:
        if sequence not in self.named:
            super().reorder(sequence, order)


def takes_self(function: Function) -> bool:
    return function.code.co_varnames[:1] in (("self",), ("cls",))


def is_related(holder: Value, kind: type) -> bool:
    """Return whether `kind` is a subclass or a base of `holder`'s class.

    If `holder` is itself a class, it is compared directly.
    """
    real = holder.real if holder.definition else type(holder.real)
    if holder.real is UNKNOWN:
        real = holder.bases[0].real if holder.bases else None
    return is_a(real, type) and (kind in real.__mro__ or real in kind.__mro__)
