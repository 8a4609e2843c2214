"""Find which attributes and keys of the nodes a violated property has read.

The last write to that data helps to explain the counterexample. So the property is evaluated again
under `sys.settrace`.
"""

from __future__ import annotations

import ast
from collections.abc import Sequence
from contextlib import suppress
from types import FrameType
from typing import Any

from roamcheck.checker.counterexamples.traces.reasons import false_predicates
from roamcheck.model.interface import PropertyKind, State
from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.support.tracers import Tracing

from .investigation import Investigation
from .source import Scope, header, span_of
from .values import Path, differ, paths_by_address

Read = tuple[str, Path]  # a node's name, and a path in it
MAX_EVENTS = 5_000  # trace events in one evaluation; beyond this, the reads count as unknown
IDENTITY = (), (".name",)  # paths that only identify a node, and explain nothing


class ReadWatch:
    """A `sys.settrace` function that records which parts of the nodes the user's code reads.

    Here a path begins with the node's name. `reads` maps each expression to the paths that it has
    read, with the most recent expression last.
    """

    def __init__(self, case: Investigation, state: State) -> None:
        self.case = case
        nodes = case.presenter.nodes(case.trace.model, state)
        self.nodes = {name: nodes[name] for name in case.names}
        self.paths: dict[int, Path] = {}
        self.kept: list[object] = []  # so that no address in `paths` is used again
        self.reads: dict[ast.AST, dict[Path, None]] = {}
        self.lines: dict[FrameType, int] = {}  # the line that each frame is running
        self.conjunctions: set[ast.BoolOp] = set()
        self.events = 0

    def __call__(self, frame: FrameType, event: str, argument: Any) -> Any:
        file = self.case.source_of(frame)
        self.events += file is not None
        if file is None or self.events > MAX_EVENTS:
            return None
        # Inspect a line after it has run, since only then do its loop variables have values.
        line = self.lines.pop(frame, None)
        if event != "return":
            self.lines[frame] = frame.f_lineno
        if line is None or (statement := file.statements.get(line)) is None:
            return self
        with suppress(Exception):  # our errors must not reach the property
            scope = Scope(frame, self.paths)
            for value in scope.locals.values():
                self.name_nodes(value)
            spans = {*file.spans(frame.f_code)}
            for node in (inner for each in header(statement) for inner in ast.walk(each)):
                # A statement with a lambda runs in several frames, so record only this frame's
                # expressions. In an `assert`, record them all, since pytest may have rewritten it.
                if isinstance(node, ast.expr) and (
                    span_of(node) in spans or isinstance(statement, ast.Assert)
                ):
                    self.note(node, scope)
                if isinstance(node, ast.BoolOp) and isinstance(node.op, ast.And):
                    self.conjunctions.add(node)
        return self

    def forget_other_conjuncts(self, condition: str) -> None:
        """If `condition` is the false part of an `and`, forget what the other parts have read."""
        for conjunction in self.conjunctions:
            others = [part for part in conjunction.values if condition not in ast.unparse(part)]
            if len(others) < len(conjunction.values):
                for node in (inner for part in others for inner in ast.walk(part)):
                    self.reads.pop(node, None)

    def name_nodes(self, value: Any) -> None:
        """If `value` is a node or a `net` of nodes, add the objects within to `paths`."""
        if id(value) in self.paths:
            return
        if type(value).__module__.startswith(roles.MODEL) and hasattr(value, "nodes"):
            named = [*value.nodes.items()]
        elif is_a(value, Node):
            named = [(vars(value)["name"], value)]
        else:  # a frozen node does not know its name
            alike = (name for name, node in self.nodes.items() if type(node) is type(value))
            named = [(name, value) for name in alike if not differ(self.nodes[name], value)][:1]
        for name, node in named:
            if id(node) not in self.paths:
                self.kept.append(node)
                self.paths |= paths_by_address(node, (name,))

    def note(self, node: ast.expr, scope: Scope) -> None:
        path = scope.read(node)[1]
        match node:
            case ast.Compare(key, [ast.In() | ast.NotIn()], [holder]):
                path = scope.item(scope.read(holder), scope.read(key)[0])[1]
        if path is not None and path[0] in self.nodes:
            paths = self.reads[node] = self.reads.pop(node, {})
            paths.pop(path, None)
            paths[path] = None


def property_reads(case: Investigation) -> list[Read]:
    """Return the parts of nodes that the property reads in the violating state, the latest first.

    For an invariant, all reads are returned, since the last step changed one of them. For other
    properties, each expression gives only its last read: a loop such as `all(…)` stops at the
    offending element. Of an `and`, only the false part counts.
    """
    if (known := case.known_reads()) is not None:
        return [*known]
    trace = case.trace.unfolded
    prop = trace.prop
    if prop is None or trace.violation is None:
        return []
    found = false_predicates(trace.model, prop, trace.violation, trace.vectors, trace.loop_start)
    for predicate, state in found:
        watch = ReadWatch(case, state)
        if case.can_rerun:
            values = tuple(state[slot] for slot in predicate.reads)
            reasons: Sequence[str] = ()
            with Tracing(watch):
                if predicate.explain:  # calls the property on copies, without caches and guards
                    reasons = predicate.explain(values, lambda reason, _: reason.text, True)
                else:
                    predicate.check(values)
            if len(reasons) == 1 and prop.kind is not PropertyKind.EVERY_STATE:
                watch.forget_other_conjuncts(reasons[0])
        count = None if prop.kind is PropertyKind.EVERY_STATE else 1
        latest = (p for paths in reversed(watch.reads.values()) for p in [*reversed(paths)][:count])
        paths = [*dict.fromkeys(latest)] if watch.events <= MAX_EVENTS else []
        outer = {path[:k] for path in paths for k in range(len(path))}
        if reads := [(p[0], p[1:]) for p in paths if p not in outer and p[1:] not in IDENTITY]:
            return reads
        slots = (trace.model.layout.slots[slot].name for slot in predicate.reads)
        return [(name, ()) for name in slots if name in case.names]
    return []
