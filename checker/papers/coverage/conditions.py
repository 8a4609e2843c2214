"""Measure branch coverage of the papers' pseudocode, by instrumenting its Python version.

A *condition* is the test of an `if`, `elif`, `while`, conditional expression or comprehension, on
a line whose comment cites the pseudocode. Conditions that test only the readings (the options for
interpreting the papers) do not count, nor does the condition inside `broadcast`. If a handler's
precondition is written as `if not X: return`, then X is recorded, as in the paper.

If the search caches handler calls, a repeated call is not counted again. So the counts depend on
the search engine, but whether a condition was ever true or false does not.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from types import ModuleType

from roamcheck.spec.protocols import ALGORITHMS, Protocol

from .instrumentation import LineRange, reachable_functions, recompile, source, tags

_RECORDER = "__condition__"


@dataclass(frozen=True, slots=True)
class PrintedCondition:
    """A branch condition in the published pseudocode, with its place in the Python source."""

    module: str
    function: str
    # The cited pseudocode lines: first in the original paper, then in its journal version, WN23.
    printed: tuple[LineRange, ...]
    text: str  # the condition, in Python

    def name(self, margin: str = "") -> str:
        """Return a citation such as "TR19 Alg. 6 l.24". `margin` names the paper whose line numbers
        are preferred.
        """
        return str(
            next((lines for lines in self.printed if lines.paper == margin), self.printed[0])
        )

    def __str__(self) -> str:
        return self.name()


@dataclass(slots=True)
class ConditionCounts:
    """How often a condition evaluated to true and to false."""

    true: int = 0
    false: int = 0


class ConditionCoverage:
    """Counts how often each condition is true and false.

    Pass `algorithms` to `ScenarioConfig.model`, explore that model, and then read `seen`.
    """

    def __init__(self) -> None:
        self.seen = {condition: ConditionCounts() for condition in conditions()}
        # The instrumented code identifies a condition by its citation, such as "TR19 Alg. 6 l.24".
        by_name = {condition.name(): counts for condition, counts in self.seen.items()}

        def record(name: str, value: object) -> object:
            if value:
                by_name[name].true += 1
            else:
                by_name[name].false += 1
            return value

        # Copies of the algorithm modules in which each condition's value passes through `record`.
        self.algorithms: Mapping[str, ModuleType] = recompile(_instrumented, {_RECORDER: record})


def uncovered_guards(
    coverage: ConditionCoverage, protocol: Protocol
) -> tuple[tuple[str, ...], tuple[str, ...], tuple[str, ...]]:
    """Return the citations of the protocol's conditions: (never true, never false, never reached).

    The first two groups contain only conditions that were reached.
    """
    used = reachable_functions(protocol)
    relevant = [
        (condition.name(protocol.margin), counts)
        for condition, counts in coverage.seen.items()
        if (condition.module, condition.function) in used
    ]
    return (
        tuple(name for name, counts in relevant if counts.false and not counts.true),
        tuple(name for name, counts in relevant if counts.true and not counts.false),
        tuple(name for name, counts in relevant if not counts.true and not counts.false),
    )


@cache
def conditions() -> tuple[PrintedCondition, ...]:
    """Return the conditions of all algorithms, in module and line order."""
    return tuple(
        condition
        for module in ALGORITHMS
        for condition in _run_instrumenter(module, source(module)).conditions
    )


def _instrumented(module: str, text: str) -> ast.Module:
    return _run_instrumenter(module, text).tree


def _run_instrumenter(module: str, text: str) -> _ConditionInstrumenter:
    instrumenter = _ConditionInstrumenter(module)
    instrumenter.tree = ast.fix_missing_locations(instrumenter.visit(ast.parse(text)))
    return instrumenter


class _ConditionInstrumenter(ast.NodeTransformer):
    """Wraps each condition in a call to the recorder.

    `tags` holds the pseudocode citations by source line. `conditions` collects the wrapped
    conditions, and `function` names the function being visited.
    """

    tree: ast.Module

    def __init__(self, module: str) -> None:
        self.module = module
        self.tags = tags(module)
        self.conditions: list[PrintedCondition] = []
        self.function = ""
        self.readings: set[str] = set()  # local variables derived from the readings
        self.where_clause_line: int | None = None  # in the current function

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        """Find the handler's precondition, and its local variables that depend on the readings.

        The papers call a precondition a where-clause.
        """
        self.function = node.name
        self.readings = {
            target.id
            for assign in ast.walk(node)
            if isinstance(assign, ast.Assign) and "rules.readings" in ast.unparse(assign.value)
            for target in assign.targets
            if isinstance(target, ast.Name)
        }
        lines = [
            line for line in self.tags if node.lineno <= line <= (node.end_lineno or node.lineno)
        ]
        # The precondition is the first line that cites the pseudocode. If that line is the `def`,
        # the handler has no precondition.
        self.where_clause_line = lines[0] if lines and lines[0] != node.lineno else None
        return self.generic_visit(node)

    def visit_If(self, node: ast.If) -> ast.AST:
        """Instrument the `if`'s condition. For a precondition `if not X`, instrument only X."""
        if (
            node.lineno == self.where_clause_line
            and isinstance(node.test, ast.UnaryOp)
            and isinstance(node.test.op, ast.Not)
        ):
            node.test.operand = self.wrap_condition(node.test.operand)
        else:
            node.test = self.wrap_condition(node.test)
        return self.generic_visit(node)

    def visit_While(self, node: ast.While) -> ast.AST:
        node.test = self.wrap_condition(node.test)
        return self.generic_visit(node)

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        node.test = self.wrap_condition(node.test)
        return self.generic_visit(node)

    def visit_comprehension(self, node: ast.comprehension) -> ast.AST:
        node.ifs = [self.wrap_condition(test) for test in node.ifs]
        return self.generic_visit(node)

    def wrap_condition(self, test: ast.expr) -> ast.expr:
        """Wrap the condition in a call that counts how often it is true and false.

        A condition is left alone if it cites no pseudocode line, or tests only the configuration.
        """
        names = {node.id for node in ast.walk(test) if isinstance(node, ast.Name)}
        # `rules` is the handlers' configuration argument; `readings` are locals derived from it.
        if test.lineno not in self.tags or names <= {"rules", *self.readings}:
            return test
        printed = self.tags[test.lineno]
        condition = PrintedCondition(self.module, self.function, printed, ast.unparse(test))
        self.conditions.append(condition)
        call = ast.Call(ast.Name(_RECORDER, ast.Load()), [ast.Constant(condition.name()), test], [])
        return ast.copy_location(call, test)
