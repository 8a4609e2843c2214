"""Warn if a timestamp from the real clock reaches nodes that run on the model's simulated clock.

For example, `Inject(n, Bundle(created=time.time()))` runs before the model starts. That timestamp
is years ahead of the model's clock, so the message never expires. A node that wrongly accepts
expired messages then passes.

Under pytest, the clock is often read before the check starts, too early to be intercepted. So the
source is analysed instead:

* `StampFlow` finds clock values that reach the callers of `Network`, direct or indirect. It may be
  wrong, since it follows both sides of most branches. So it warns only if the network also holds a
  value that looks like a time.
* `StampReader` finds the timestamps that node code gets from globals, classes, closures and
  defaults.
"""

from __future__ import annotations

import ast
import re
import time
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime
from functools import partial
from types import MemberDescriptorType, ModuleType
from typing import Any, override

from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.compiler.user_code import function_moves, property_functions
from roamcheck.model.network import Inject, Network, is_bare
from roamcheck.model.support.creation_sites import Caller, callers_of
from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.import_flow import ImportFlow, Keywords, assigned, function_key
from roamcheck.nodes.analysis.import_values import Scope, Source, Value, either, literal
from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.analysis.syntax_trees import parse_functions
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.clock import DAY
from roamcheck.nodes.guards.external import SERVED_CLOCKS, declaration, is_clock
from roamcheck.nodes.guards.import_reads import Reader, node_code
from roamcheck.nodes.guards.import_time import clock_name
from roamcheck.nodes.guards.reachability import Scan, has_watchable_state
from roamcheck.nodes.support.inspection import (
    CONTAINERS,
    contents_of,
    is_a,
    own_dict,
    stored_attribute,
)
from roamcheck.nodes.warning_codes import Code, CodedWarning

STAMPER = re.compile(r"\w\.(<lambda>|__post_init__)$")
TIME_IN_TEXT = re.compile(r"\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d|\d{9}|\d\.\d{3}")


def machine_stamps(network: Network, classes: ClassNodes, is_read: bool) -> list[CodedWarning]:
    """Return a warning for each real-clock stamp. `is_read` says that a run has read a clock."""
    guards = classes.guards
    is_harmless = guards.shared.is_harmless
    callers = callers_of(network.nodes)
    # Drop moves listed without arguments, such as `Walk`. They hold no data, and may expand to
    # millions of moves.
    network = replace(network, may=[move for move in network.may if not is_bare(move)])
    kinds = [*dict.fromkeys(blueprint.kind for blueprint in network.blueprints())]
    scan = Scan(is_harmless, lazy_beyond=kinds)
    scan.add("", (*kinds, *classes.roots, *function_moves(network)))
    code = [entry for entry in scan.code.values() if origin_of(entry[1]) is Origin.USER]
    flow = StampFlow(network, callers, scan)
    for _, namespace in code:
        flow.module(namespace)
    for caller in reversed(callers):  # an outer function defines the closure of an inner one
        flow.follow(caller)
    reader = StampReader(flow, scan.visited, is_harmless)
    functions, _ = parse_functions(node_code(code, kinds, guards.executed))
    # Analyse default factories and `__post_init__` separately. A clock call there does not prove
    # that a node reads the clock: perhaps no node creates that message.
    stampers = [f for f in functions if STAMPER.search(f.code.co_qualname)]
    stamps = reader.sources_read([f for f in functions if f not in stampers])
    is_read |= reader.reads_clock
    stamps += reader.sources_read(stampers)
    data = [(name, value) for name, value in given_data(network) if not is_harmless(name)]
    if not (is_read or any(is_clock(value) for _, value in data)):
        return []
    data = [(name, value) for name, value in data if not flow.is_constant(value)]
    certain = [name for name, value in data if is_recent_wall_time(value)]
    holders = certain or [name for name, value in data if may_be_time(value)]
    if holders:
        stamps += [source._replace(variable=holders[0]) for source in flow.passed]
    if certain and callers and not flow.passed and not any(map(clock_name, network.harmless)):
        # The network holds a stamp of unknown origin, perhaps from a fixture or a library.
        place = location(callers[0].code, callers[0].line)
        stamps.append(Source("a reading that is passed on", place, certain[0]))
    by_place = {source.place: source for source in reversed(stamps)}
    if guards.import_time is not None:  # one warning for a line is enough
        guards.import_time.warnings(guards.executed)
        for place in guards.import_time.places:
            by_place.pop(place, None)
    return [warning(by_place[place]) for place in sorted(by_place)]


def warning(source: Source) -> CodedWarning:
    text = (
        f"{source.cause} at {source.place} gives the machine's time, but nodes read the model's"
        " clock, so the age of that stamp is wrong, and it may never expire; take the stamp in a"
        " node's __init__ or handler"
    )
    if source.variable:
        text += f", or if no result depends on it, add {declaration(source.variable)}"
    return CodedWarning(Code.REAL_TIME, text)


class StampFlow(ImportFlow):
    """Follows clock readings through the source. `passed` collects those that reach a caller."""

    def __init__(self, network: Network, callers: list[Caller], scan: Scan) -> None:
        super().__init__()
        self.harmless = {*network.harmless}
        self.node_classes = {blueprint.kind.__name__ for blueprint in network.blueprints()}
        self.classes = {each.__name__: each for each in scan.visited.values() if is_a(each, type)}
        self.lines = {(id(caller.namespace), caller.line) for caller in callers}
        self.passed: dict[Source, None] = {}
        # Collect the constants in the callers' code, including precomputed ones like `24 * 3600`.
        # `evaluate` adds more.
        codes = (code for caller in callers for code in nested_code(caller.code))
        self.constants = {constant for code in codes for constant in code.co_consts}

    def is_constant(self, value: object) -> bool:
        return type(value) in (int, float, str, bytes) and value in self.constants

    def follow(self, caller: Caller) -> None:
        scope = self.module(caller.namespace).scope
        assert scope is not None
        if caller.code.co_name == "<module>":
            return
        for each in parse_functions([(caller.code, caller.namespace)])[0]:
            tree = each.tree
            function = self.functions.get(function_key(tree, caller.namespace))
            function = function or self.define(tree, scope)
            # The caller may have passed its own arguments, so each value is the default or unknown.
            given: Keywords = {str(k): either(v, Value()) for k, v in function.parts.items()}
            changed = {name for part in ast.iter_child_nodes(tree) for name in assigned(part)}
            for name in caller.switches.keys() - changed:
                if not may_be_time(caller.switches[name]):
                    given[name] = literal(caller.switches[name])
            self.calls = 0
            with suppress(RecursionError):
                self.run_function(function, tree, [], given)

    @override
    def evaluate(self, node: ast.expr, scope: Scope) -> Value:
        if isinstance(node, ast.Constant):
            self.constants.add(node.value)
        return super().evaluate(node, scope)

    @override
    def source(self, cause: str, node: ast.AST, scope: Scope) -> Source | None:
        name = clock_name(cause)
        return super().source(cause, node, scope) if name and name not in self.harmless else None

    @override
    def call(
        self,
        function: Value,
        arguments: list[Value],
        keywords: Keywords,
        node: ast.AST,
        scope: Scope,
    ) -> Value:
        is_making = (id(scope.namespace), getattr(node, "lineno", 0)) in self.lines
        if is_making and (source := self.combine([*arguments, *keywords.values()]).content):
            self.passed[source] = None
        return super().call(function, arguments, keywords, node, scope)

    @override
    def define_class(self, definition: ast.ClassDef, scope: Scope) -> Value:
        kind = super().define_class(definition, scope)
        if scope.parent is not None:  # a local class cannot be found through the globals
            kind.real = self.classes.get(definition.name, kind.real)
        return kind

    @override
    def construct(self, kind: Value, arguments: list[Value], keywords: Keywords) -> Value:
        """Evaluate a constructor call. Skip a node's `__init__`: it reads the model's clock."""
        if getattr(kind.definition, "name", None) in self.node_classes:
            return self.combine([*arguments, *keywords.values()])
        return super().construct(kind, arguments, keywords)


class StampReader(Reader):
    """Finds stamps in node code, and sets `reads_clock` if that code uses a simulated clock.

    A use inside `print` does not count.
    """

    reads_clock = False

    @override
    def evaluate(self, node: ast.expr, scope: Scope) -> Value:
        return self.noted(super().evaluate(node, scope))

    @override
    def attribute(self, owner: Value, name: str) -> Value:
        return self.noted(super().attribute(owner, name))

    @override
    def evaluate_call(self, node: ast.Call, scope: Scope) -> Value:
        if isinstance(node.func, ast.Name) and node.func.id == "print":
            return Value()
        return super().evaluate_call(node, scope)

    def noted(self, value: Value) -> Value:
        module, _, function = value.name.partition(".")
        if module == "time" and function in SERVED_CLOCKS and not self.is_harmless(value.name):
            self.reads_clock = True
        return value


def given_data(network: Network) -> Iterator[tuple[str, object]]:
    """Yield all parts of the arguments and messages, each with a name such as `Bundle.created`."""
    pending = deque[tuple[str, Any]]()
    pending += (item for nodes in network.initial_nodes() for item in nodes.items())
    pending += (("Inject.message", m.message) for m in network.all_moves() if type(m) is Inject)
    pending += (("", each) for each in (*function_moves(network), *property_functions(network)))
    seen: dict[int, object] = {}  # storing the values keeps their `id`s valid
    while pending:
        name, value = pending.popleft()
        yield name, value
        if id(value) not in seen:
            seen[id(value)] = value
            pending += named_parts(name, value)


def named_parts(name: str, value: Any) -> Iterator[tuple[str, object]]:
    kind = type(value)
    if kind is Blueprint:
        code = stored_attribute(value.kind.__init__, "__code__")
        parameters = code.co_varnames[1 : code.co_argcount] if code else ()
        named = [*zip(parameters, value.args, strict=False), *value.kwargs.items()]
        named.append(("args", value.args[len(parameters) :]))
        yield from ((f"{value.kind.__name__}.{key}", part) for key, part in named)
    elif kind is partial:
        yield name or "partial.args", (value.args, value.keywords)
    elif is_a(value, CONTAINERS):
        yield from ((name, part) for part in contents_of(value))
    elif not is_a(value, type | ModuleType) and has_watchable_state(kind):
        members = (item for base in kind.__mro__ for item in vars(base).items())
        slots = [key for key, member in members if type(member) is MemberDescriptorType]
        for key in map(str, (*own_dict(value), *slots)):
            if not key.startswith("__"):
                yield f"{kind.__name__}.{key}", stored_attribute(value, key)


def may_be_time(value: object) -> bool:
    """Return whether a value could be a timestamp, unlike 300, 0.25 or "hello"."""
    if is_a(value, str):
        return TIME_IN_TEXT.search(value) is not None
    if is_a(value, bytes | bytearray):
        return len(value) >= 4  # a packed stamp
    if is_a(value, int | float) and abs(value) > 1:
        # Whatever its unit and epoch, a stamp is large or has many digits, or else is an uptime.
        return bool(value > min(DAY, time.monotonic() / 2) or round(value, 3) != value)
    return is_a(value, date)


def is_recent_wall_time(value: object) -> bool:
    """Return whether a value is so close to the present that it cannot be a constant."""
    if type(value) is datetime and value.microsecond:
        return abs(value - datetime.now(value.tzinfo)).days < 2
    return type(value) is float and not value.is_integer() and abs(value - time.time()) < 2 * DAY
