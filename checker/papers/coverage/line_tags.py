"""Find the pseudocode lines that a step of a protocol executes, so that traces can cite them.

The step is run again under `sys.settrace`. The tag `# l.16 | WN23 l.22` says that its Python line
implements line 16 in the original paper, and line 22 in the journal version, WN23.
`Protocol.margin` names the paper whose numbers are cited.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

from roamcheck.checker.support.text import format_ranges
from roamcheck.checker.verdicts.failures import is_shown
from roamcheck.model.interface import State, Step, step_input
from roamcheck.nodes.analysis.origins import Origin, cell_or_path, origin_of
from roamcheck.nodes.support.tracers import Tracing
from roamcheck.spec.protocols import ALGORITHMS

from .instrumentation import SHORT_NAMES, LineRange, source, tags

SourceLine = tuple[str, int]  # (algorithm module, line number)


@dataclass(frozen=True, slots=True)
class Lines:
    """A set of line numbers in one algorithm of one paper."""

    source: str  # "TR19"
    algorithm: str  # "Alg. 6"
    numbers: tuple[int, ...]  # in order

    def __str__(self) -> str:
        return f"{self.source} {self.algorithm} l.{format_ranges(self.numbers)}"


def describe(lines: tuple[Lines, ...]) -> str:
    """Format citations, such as "TR19 Alg. 6 l.13–16, 18; Alg. 7 l.59–63"."""
    citations = []
    source = ""
    for part in lines:
        # The name of the paper is omitted where it repeats the previous citation's.
        citations.append(
            str(part).removeprefix(f"{part.source} ") if part.source == source else str(part)
        )
        source = part.source
    return "; ".join(citations)


def parse_citations(citations: Iterable[str]) -> tuple[Lines, ...]:
    """Merge texts such as "TR19 Alg. 6 l.13–16, 18" by algorithm. Other texts are skipped."""
    numbers: dict[tuple[str, str], set[int]] = {}  # by (paper, algorithm)
    for citation in citations:
        if match := re.fullmatch(r"(\S+) (Alg\. \d+) l\.(.*)", citation):
            cited = numbers.setdefault((match[1], match[2]), set())
            for first, last in re.findall(r"(\d+)(?:–(\d+))?", match[3]):
                cited.update(range(int(first), int(last or first) + 1))
    return tuple(Lines(*listing, tuple(sorted(cited))) for listing, cited in numbers.items())


def printed_lines(step: Step, state: State, margin: str) -> tuple[Lines, ...]:
    """Return the pseudocode lines that `step` executes in `state`, by algorithm in call order.
    `margin` names the paper whose line numbers are preferred.
    """
    return cited_lines(executed(step, state), margin)


def cited_lines(source_lines: Iterable[SourceLine], margin: str) -> tuple[Lines, ...]:
    """Return the pseudocode lines that these Python lines implement, grouped by algorithm."""
    by_algorithm: dict[tuple[str, str], set[int]] = {}
    for module, line in source_lines:
        for span in select_numbering(executable_tags(module).get(line, ()), margin):
            numbers = by_algorithm.setdefault((span.paper, f"Alg. {span.number}"), set())
            numbers.update(range(span.first, span.last + 1))
    return tuple(
        Lines(*algorithm, tuple(sorted(numbers))) for algorithm, numbers in by_algorithm.items()
    )


def select_numbering(printed: tuple[LineRange, ...], margin: str) -> tuple[LineRange, ...]:
    """Return the line ranges from the paper named by `margin`, or else from the original paper."""
    wanted = tuple(span for span in printed if span.paper == margin)
    return wanted or tuple(span for span in printed if span.paper != "WN23")


# ---- tracing -------------------------------------------------------------------------------------


def executed(step: Step, state: State) -> tuple[SourceLine, ...]:
    """Return the distinct source lines that `step` executes in `state`, in order of first visit."""
    visited: dict[SourceLine, None] = {}
    _rerun(step, state, _make_tracer(visited))
    return tuple(visited)


def variant_lines(step: Step, state: State) -> str:
    """Cite the lines of the user's files that a step executes, such as "ring.py:4–6, 9"."""
    namespaces: dict[str, dict[str, Any]] = {}  # by file
    numbers: dict[str, set[int]] = {}

    def trace(frame: FrameType, event: str, _: object) -> Any:
        if event == "line":
            numbers.setdefault(frame.f_code.co_filename, set()).add(frame.f_lineno)
        namespaces[frame.f_code.co_filename] = frame.f_globals
        return trace

    _rerun(step, state, trace)
    # Identifying the user's files may read the disk. A step must not do that, so it is done here.
    paths = {file: Path(cell_or_path(file)) for file in numbers}
    return "; ".join(
        f"{path.name}:{format_ranges(tuple(sorted(numbers[file])))}"
        for file, path in paths.items()
        if origin_of(namespaces[file]) is Origin.USER and is_shown(path)
    )


def _rerun(step: Step, state: State, tracer: Any) -> None:
    context = step_input(step, state)
    # A step that consumes a message is disabled while its channel is empty.
    if step.footprint.takes is not None and not state[step.footprint.takes]:
        return
    # An error is reported when the step is fired, not here.
    with suppress(Exception), Tracing(tracer):
        step.act(context)


def _make_tracer(visited: dict[SourceLine, None]) -> Any:
    """Return a `sys.settrace` function that adds each executed algorithm line to `visited`."""
    modules: dict[CodeType, str] = {}  # "" for code outside the algorithms

    def trace_call(frame: FrameType, event: str, _: object) -> Any:
        module = modules.get(frame.f_code)
        if module is None:
            name = str(frame.f_globals.get("__name__", ""))
            module = modules[frame.f_code] = SHORT_NAMES.get(name, "")
        # Returning None turns off line tracing for this call.
        if not module:
            return None
        visited.setdefault((module, frame.f_lineno))
        return trace_line

    def trace_line(frame: FrameType, event: str, _: object) -> Any:
        if event == "line":
            visited.setdefault((modules[frame.f_code], frame.f_lineno))
        return trace_line

    return trace_call


# ---- reading the tags ----------------------------------------------------------------------------


@cache
def executable_tags(module: str) -> Mapping[int, tuple[LineRange, ...]]:
    """Map source lines to the pseudocode lines that they cite.

    The tracer never reports an `else:` line, so its first statement gets its citation too.
    """
    if module not in ALGORITHMS:
        return {}
    text = source(module)
    by_line = dict(tags(module))
    for line, first in _else_lines(ast.parse(text), text.split("\n")):
        if line in by_line:
            by_line[first] = (*by_line[line], *by_line.get(first, ()))
    return by_line


def _else_lines(tree: ast.AST, texts: list[str]) -> Iterator[tuple[int, int]]:
    """Yield the line numbers of each `else:` and of its first statement."""
    for node in ast.walk(tree):
        if isinstance(node, ast.If) and node.orelse:
            first = node.orelse[0].lineno
            above = range(first - 1, node.lineno, -1)
            line = next((n for n in above if texts[n - 1].strip().startswith("else:")), None)
            # If this branch is an `elif`, the `else:` found may belong to an `if` nested in the
            # preceding body. Ignore it then.
            if line is not None and line > (node.body[-1].end_lineno or 0):
                yield line, first
