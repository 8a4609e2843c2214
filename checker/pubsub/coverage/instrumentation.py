"""Compile mutated or instrumented copies of the algorithm modules, and parse their line tags.

The copies import each other but are not in `sys.modules`, so the originals are unaffected. They
keep the original file names and line numbers.
"""

from __future__ import annotations

import ast
import builtins
import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from importlib.util import resolve_name
from types import CodeType, FunctionType, ModuleType
from typing import Any

from roamcheck.spec.protocols import ALGORITHMS, Protocol

# (module name, source text) -> the source or syntax tree to run instead
Transform = Callable[[str, str], str | ast.Module]
Function = tuple[str, str]  # (module name, function name)

# The short name of each algorithm module, by its import name.
SHORT_NAMES = {module.__name__: name for name, module in ALGORITHMS.items()}
_CITATION = re.compile(r"(TR19|RP16|WN23|MFTR) Algorithm (\d)[^;]*?\(lines (\d+)–(\d+)\)")
# As in "# l.16–17 | WN23 l.22". Groups: first and last line; the journal; its first and last line.
_TAG = re.compile(r"# l\.(\d+)(?:–(\d+))?(?: \| (WN23) l\.(\d+)(?:–(\d+))?)?$")


# ---- copies --------------------------------------------------------------------------------------


def source(module: str) -> str:
    """Return the source text of an algorithm module."""
    try:  # the loader is not enough: pytest's assertion-rewriting loader has no get_source
        return inspect.getsource(ALGORITHMS[module])
    except OSError as error:
        raise ImportError(f"{module} is installed without its source") from error


@cache
def function_spans(module: str) -> Mapping[str, tuple[int, int]]:
    """Return the first and last source line of each top-level function of an algorithm module."""
    return {
        node.name: (node.lineno, node.end_lineno or node.lineno)
        for node in ast.parse(source(module)).body
        if isinstance(node, ast.FunctionDef)
    }


class Recompiled(dict[str, ModuleType]):
    """Copies of the algorithm modules by name, with the arguments that produced them."""

    def __init__(self, transform: Transform, builtins: Mapping[str, object] | None) -> None:
        super().__init__()
        self.transform = transform
        self.builtins = builtins


def recompile(
    transform: Transform, extra_builtins: Mapping[str, object] | None = None
) -> dict[str, ModuleType]:
    """Return a transformed copy of every algorithm module, for `ScenarioConfig.model`.

    `transform` maps a module's name and source to the source or syntax tree to run.
    `extra_builtins` are names that the copies can use without an import. The copies import each
    other, not the originals.
    """
    copies = Recompiled(transform, extra_builtins)
    scope = {**vars(builtins), **(extra_builtins or {}), "__import__": _importer(copies)}
    for name, original in ALGORITHMS.items():
        copy = ModuleType(original.__name__, original.__doc__)
        vars(copy).update(
            __package__=original.__package__, __file__=original.__file__, __builtins__=scope
        )
        transformed = transform(name, source(name))
        exec(_compile(transformed, str(original.__file__)), vars(copy))
        copies[name] = copy
    return copies


def _compile(transformed: str | ast.Module, file: str) -> CodeType:
    return (
        _compile_text(transformed, file)
        if isinstance(transformed, str)
        else compile(transformed, file, "exec", dont_inherit=True)
    )


@lru_cache(maxsize=64)
def _compile_text(text: str, file: str) -> CodeType:
    return compile(text, file, "exec", dont_inherit=True)


def _importer(copies: Mapping[str, ModuleType]) -> Callable[..., ModuleType]:
    """Return an `__import__` that resolves algorithm modules to their copies."""

    def import_(
        name: str,
        globals: Mapping[str, Any] | None = None,
        locals: Mapping[str, object] | None = None,
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> ModuleType:
        absolute = resolve_name("." * level + name, (globals or {}).get("__package__"))
        # SHORT_NAMES has the algorithm modules. `fromlist` is non-empty for `from … import …`.
        if absolute in SHORT_NAMES and fromlist:
            sibling = SHORT_NAMES[absolute]
            if sibling not in copies:
                raise ImportError(
                    f"{sibling} is imported by a module that comes before it in ALGORITHMS"
                )
            return copies[sibling]
        # Any other form of import would bind the original module, not its copy.
        for module in (absolute, *(f"{absolute}.{member}" for member in fromlist or ())):
            if module in SHORT_NAMES:
                raise ImportError(
                    "an algorithm module must import its siblings as"
                    f" `from .{SHORT_NAMES[module]} import …`"
                )
        return __import__(name, globals, locals, fromlist or (), level)

    return import_


# ---- call graph ----------------------------------------------------------------------------------


def reachable_functions(protocol: Protocol) -> frozenset[Function]:
    """Return the algorithm functions that the protocol can call, directly or indirectly."""
    # Each has the form "module.function".
    entry_points = [
        *protocol.handlers.values(),
        *(path for path in (protocol.migrate, protocol.on_link_down, protocol.returned) if path),
    ]
    pending = [_function(*path.split(".")) for path in entry_points]
    # The code of subscribers and publishers is shared by all protocols.
    pending += [f for f in vars(ALGORITHMS["clients"]).values() if isinstance(f, FunctionType)]
    reached: dict[Function, None] = {}
    while pending:
        f = pending.pop()
        module = SHORT_NAMES.get(f.__module__)
        if module is not None and (module, f.__name__) not in reached:
            reached[module, f.__name__] = None
            if f.__name__ == "on_return" and not protocol.queues:
                continue  # without queues it returns before calling anything
            pending += [
                g
                for name in _global_names(f.__code__)
                if isinstance(g := f.__globals__.get(name), FunctionType)
            ]
    return frozenset(reached)


def _function(module: str, name: str) -> FunctionType:
    f = getattr(ALGORITHMS[module], name)
    assert isinstance(f, FunctionType)
    return f


def _global_names(code: CodeType) -> list[str]:
    """Return the global names that the code uses, including in nested code."""
    inner = (
        name
        for constant in code.co_consts
        if isinstance(constant, CodeType)
        for name in _global_names(constant)
    )
    return [*code.co_names, *inner]


# ---- line tags -----------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, order=True)
class LineRange:
    """Consecutive lines of an algorithm in a paper."""

    paper: str  # "TR19", "RP16", "WN23" or "MFTR"
    number: int  # of the algorithm
    first: int
    last: int

    @property
    def algorithm(self) -> str:
        """The algorithm's citation, such as "TR19 Alg. 6"."""
        return f"{self.paper} Alg. {self.number}"

    def __str__(self) -> str:
        return f"{self.algorithm} l.{self.first}" + (
            f"–{self.last}" if self.last > self.first else ""
        )

    def __contains__(self, line: object) -> bool:
        return line in range(self.first, self.last + 1)


@cache
def transcribed_ranges(module: str) -> tuple[LineRange, ...]:
    """Return the algorithms that the module's docstring cites; none for a prose description."""
    # The citations are in the first paragraph, and may be wrapped across lines.
    summary = " ".join((ALGORITHMS[module].__doc__ or "").partition("\n\n")[0].split())
    return tuple(
        LineRange(paper, int(number), int(first), int(last))
        for paper, number, first, last in _CITATION.findall(summary)
    )


@cache
def tags(module: str) -> Mapping[int, tuple[LineRange, ...]]:
    """Map each source line with a tag comment, such as `l.16`, to the pseudocode lines that it
    implements, those of the original paper first.
    """
    by_line: dict[int, tuple[LineRange, ...]] = {}
    for line, text in enumerate(source(module).splitlines(), 1):
        if tag := _TAG.search(text):
            transcribed = transcribed_ranges(module)
            # Groups 1 and 2 are the first and last line in the original paper. Group 3 names the
            # journal version, if the tag cites it, and groups 4 and 5 are its lines.
            printed = [_subrange(transcribed[0], tag[1], tag[2])]
            if tag[3]:
                journal = next(span for span in transcribed if span.paper == tag[3])
                printed.append(_subrange(journal, tag[4], tag[5]))
            by_line[line] = tuple(printed)
    return by_line


def _subrange(algorithm: LineRange, first: str, last: str | None) -> LineRange:
    return LineRange(algorithm.paper, algorithm.number, int(first), int(last or first))
