"""Record which lines of the papers' pseudocode a search executes.

The modules that implement the pseudocode are recompiled, with a recording call before each
statement whose comment cites a pseudocode line. Caching of handler calls does not affect the
result, since every distinct input is still executed once.

A set of source lines is an integer with one bit per line, which makes storage and unions cheap.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping
from functools import cache, lru_cache
from types import ModuleType
from typing import Any

from roamcheck.spec.protocols import Protocol, base_protocol

from .instrumentation import LineRange, function_spans, reachable_functions, recompile, tags
from .line_tags import executable_tags, select_numbering

_RECORDER = "__passed__"
# The bit position of each (algorithm module, source line).
_POSITIONS: dict[tuple[str, int], int] = {}


def _bit(module: str, line: int) -> int:
    return 1 << _POSITIONS.setdefault((module, line), len(_POSITIONS))


class LineCoverage:
    """Records the pseudocode lines that a model executes.

    Pass `algorithms` to `ScenarioConfig.model`, explore that model, and then call `printed`.
    """

    def __init__(self) -> None:
        self.executed = 0  # the source lines that have run

        def record(lines: int) -> None:
            self.executed |= lines

        # Copies of the algorithm modules that call `record` before each line that cites the paper.
        self.algorithms: Mapping[str, ModuleType] = recompile(_instrumented, {_RECORDER: record})

    def clear(self) -> None:
        """Reset the coverage before another search."""
        self.executed = 0

    def measure[T](self, function: Callable[..., T], *arguments: Any) -> tuple[T, int]:
        """Call `function`. Return its result and the bit set of the source lines that it ran."""
        earlier = self.executed
        self.executed = 0
        try:
            return function(*arguments), self.executed
        finally:
            self.executed |= earlier

    def printed(self, protocol: Protocol) -> tuple[str, ...]:
        """Return the citations of the executed lines in order, such as "TR19 Alg. 6 l.24"."""
        return _citations(protocol.name, self.executed)


@lru_cache(1_000)
def _citations(protocol: str, executed: int) -> tuple[str, ...]:
    return tuple(name for name, lines in printed_lines(protocol).items() if lines & executed)


@cache
def printed_lines(name: str) -> Mapping[str, int]:
    """Map each pseudocode line that protocol `name` can reach to a bit set of its Python lines.

    The keys are citations such as "TR19 Alg. 6 l.24", in the order of the paper.
    """
    protocol = base_protocol(name)
    source_lines: dict[LineRange, int] = {}
    for module, function in reachable_functions(protocol):
        first, last = function_spans(module)[function]
        for line in range(first, last + 1):
            for printed in select_numbering(executable_tags(module).get(line, ()), protocol.margin):
                source_lines[printed] = source_lines.get(printed, 0) | _bit(module, line)
    return {str(printed): source_lines[printed] for printed in sorted(source_lines)}


def _instrumented(module: str, text: str) -> ast.Module:
    tree = _LineInstrumenter(module).visit(ast.parse(text))
    assert isinstance(tree, ast.Module)
    return ast.fix_missing_locations(tree)


class _LineInstrumenter(ast.NodeTransformer):
    """Inserts a recorder call for each statement or function that cites a pseudocode line.

    `tags` holds the numbers of the source lines with such a citation.
    """

    def __init__(self, module: str) -> None:
        self.module = module
        self.tags = {*tags(module), *executable_tags(module)}

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        """Insert a call that marks the function's `def` lines as covered when it is entered."""
        self.generic_visit(node)
        first = node.body[0].lineno
        # The call goes after a docstring, which must remain the first statement.
        after = 1 if ast.get_docstring(node, clean=False) is not None else 0
        node.body[after:after] = self.record(node, node.lineno, first - 1)
        return node

    def generic_visit(self, node: ast.AST) -> ast.AST:
        """Insert the recorder calls into the node's statement lists."""
        super().generic_visit(node)
        # These bodies run on import, not during a step.
        if isinstance(node, ast.Module | ast.ClassDef):
            return node
        for field in ("body", "orelse", "finalbody"):
            statements = getattr(node, field, None)
            if isinstance(statements, list):
                instrumented: list[ast.stmt] = []
                for statement in statements:
                    instrumented += [*self.calls_before(statement), statement]
                setattr(node, field, instrumented)
        return node

    def calls_before(self, statement: ast.stmt) -> list[ast.stmt]:
        """Return a coverage call if the statement, excluding its body, cites a pseudocode line."""
        if isinstance(statement, ast.FunctionDef | ast.Import | ast.ImportFrom):
            return []
        # For a compound statement, only the header counts; its body gets calls of its own.
        body = getattr(statement, "body", None)
        last = (
            body[0].lineno - 1
            if isinstance(body, list) and body
            else statement.end_lineno or statement.lineno
        )
        return self.record(statement, statement.lineno, max(statement.lineno, last))

    def record(self, location: ast.AST, first: int, last: int) -> list[ast.stmt]:
        """Return a call that marks lines `first` to `last` as covered, if any cites pseudocode."""
        cited = sorted(self.tags.intersection(range(first, last + 1)))
        if not cited:
            return []
        lines = sum(_bit(self.module, line) for line in cited)
        call = ast.Call(ast.Name(_RECORDER, ast.Load()), [ast.Constant(lines)], [])
        return [ast.copy_location(ast.Expr(call), location)]
