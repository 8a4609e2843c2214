"""Find the attributes and keys of the nodes that a false property reads."""

from __future__ import annotations

import ast
import sys
from contextlib import suppress
from types import FrameType
from typing import Any

from roamcheck.checker.core.traces.reasons import false_predicates
from roamcheck.model.interface import PropertyKind, State
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.support.inspection import is_a

from .investigation import Investigation
from .source import Scope, header, span_of
from .values import Path, differ, paths_by_address

Read = tuple[str, Path]  # a node's name, and a path in it
MAX_EVENTS = 5_000  # of one evaluation; the reads of a longer one are not known
IDENTITY = (), (".name",)  # to read these only picks a node


class ReadWatch:
    """A trace function that notes which parts of the nodes each line of the user's code names.

    Here a path begins with the node's name. `reads` has, for each expression, the paths that it has
    stood for, and the latest expression comes last.
    """

    def __init__(self, case: Investigation, state: State) -> None:
        self.case = case
        nodes = case.presenter.nodes(case.trace.model, state)
        self.nodes = {name: nodes[name] for name in case.names}
        self.paths: dict[int, Path] = {}
        self.kept: list[object] = []  # so that no address in `paths` is used again
        self.reads: dict[ast.AST, dict[Path, None]] = {}
        self.lines: dict[FrameType, int] = {}  # the line that each frame is running
        self.events = 0

    def __call__(self, frame: FrameType, event: str, argument: Any) -> Any:
        file = self.case.source_of(frame)
        self.events += file is not None
        if file is None or self.events > MAX_EVENTS:
            return None
        # A line is read when it has run, since only then do its loop variables have their values.
        line = self.lines.pop(frame, None)
        if event != "return":
            self.lines[frame] = frame.f_lineno
        if line is None or (statement := file.statements.get(line)) is None:
            return self
        with suppress(Exception):  # which the property must not get
            scope = Scope(frame, self.paths)
            for value in scope.locals.values():
                self.name_nodes(value)
            spans = {*file.spans(frame.f_code)}
            for node in (inner for each in header(statement) for inner in ast.walk(each)):
                # A lambda shares its statement with other code. pytest rewrites an `assert`.
                if isinstance(node, ast.expr) and (
                    span_of(node) in spans or isinstance(statement, ast.Assert)
                ):
                    self.note(node, scope)
        return self

    def name_nodes(self, value: Any) -> None:
        """Learn the paths of a node's parts, if the value is a node, or a `net` with nodes."""
        if id(value) in self.paths:
            return
        if type(value).__module__.startswith("roamcheck.model.") and hasattr(value, "nodes"):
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
    """Return what the violated property reads where it is false, the latest read first.

    A loop such as `all(…)` stops at the element that offends. So of the values that one expression
    has had, the last counts. For an invariant they all do, since its last step has broken it.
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
        if predicate.explain and case.can_rerun:
            previous = sys.gettrace()
            sys.settrace(watch)
            try:  # this calls the function on copies, which no memo or guard stands in front of
                predicate.explain(
                    tuple(state[slot] for slot in predicate.reads), lambda *_: 0, True
                )
            finally:
                sys.settrace(previous)
        count = None if prop.kind is PropertyKind.EVERY_STATE else 1
        latest = (p for paths in reversed(watch.reads.values()) for p in [*reversed(paths)][:count])
        paths = [*dict.fromkeys(latest)] if watch.events <= MAX_EVENTS else []
        outer = {path[:k] for path in paths for k in range(len(path))}
        if reads := [(p[0], p[1:]) for p in paths if p not in outer and p[1:] not in IDENTITY]:
            return reads
        slots = (trace.model.layout.slots[slot].name for slot in predicate.reads)
        return [(name, ()) for name in slots if name in case.names]
    return []
