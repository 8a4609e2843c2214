"""Compile modified copies of the modules that implement the papers' pseudocode.

The copies serve to measure coverage and to plant deliberate bugs. They keep the original file names
and line numbers, and `substitution.py` makes them call each other. This module also finds the
functions that a protocol can call, and parses tags.
"""

from __future__ import annotations

import ast
import builtins
import inspect
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache, lru_cache
from importlib.util import module_from_spec
from types import CodeType, ModuleType

from roamcheck.spec.protocols import ALGORITHMS, MODULES, Protocol
from roamcheck.spec.readings import PRINTED

lazy from .substitution import Function, Substitution, function_name

# (module name, source text) -> the source or syntax tree to run instead
Transform = Callable[[str, str], str | ast.Module]

# The short name of each algorithm module, by its import name.
SHORT_NAMES = {module.__name__: name for name, module in ALGORITHMS.items()}
# The module of each optional protocol layer, by the name of the option that enables the layer.
LAYERS = {"acknowledged-links": "frames", "custody": "custody", "replay": "timestamp_replay"}
_CITATION = re.compile(r"(TR19|RP16|WN23|MFTR) Algorithm (\d)[^;]*?\(lines (\d+)–(\d+)\)")
# As in "# l.16–17 | WN23 l.22". Groups: first and last line; the journal; its first and last line.
_TAG = re.compile(r"# l\.(\d+)(?:–(\d+))?(?: \| (WN23) l\.(\d+)(?:–(\d+))?)?$")


# ---- copies --------------------------------------------------------------------------------------


def source(module: str) -> str:
    """Return the source text of an algorithm module."""
    try:  # the loader is not enough: pytest's assertion-rewriting loader has no get_source
        return inspect.getsource(MODULES[module])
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
    """Copies of the algorithm modules by name, with the arguments that `recompile` was given."""

    def __init__(self, transform: Transform, builtins: Mapping[str, object] | None) -> None:
        super().__init__()
        self.transform = transform
        self.builtins = builtins


def recompile(
    transform: Transform, extra_builtins: Mapping[str, object] | None = None
) -> dict[str, ModuleType]:
    """Return a transformed copy of every algorithm module, for `ScenarioConfig.model`.

    `transform` maps a module's name and source to the source or syntax tree to run.
    `extra_builtins` are names that the copies can use without an import. The copies call each
    other, not the originals.
    """
    compiled = {}
    scope = {**vars(builtins), **(extra_builtins or {})}
    for name, original in ALGORITHMS.items():
        assert original.__spec__ is not None
        copy = module_from_spec(original.__spec__)
        vars(copy)["__builtins__"] = scope
        transformed = transform(name, source(name))
        exec(_compile(transformed, str(original.__file__)), vars(copy))
        compiled[name] = copy
    copies = Recompiled(transform, extra_builtins)
    linked = Substitution(compiled).link({})
    copies.update({name: linked[name] for name in ALGORITHMS})
    return copies


def recompile_edited(
    edit: Callable[[str, str], str], algorithms: Mapping[str, ModuleType] | None
) -> dict[str, ModuleType]:
    """Return copies of the algorithm modules with `edit` applied to their source.

    If `algorithms` came from `recompile`, its transformation is applied after the edit.
    """
    if not isinstance(algorithms, Recompiled):
        return recompile(edit)
    return recompile(
        lambda module, text: algorithms.transform(module, edit(module, text)), algorithms.builtins
    )


def _compile(transformed: str | ast.Module, file: str) -> CodeType:
    return (
        _compile_text(transformed, file)
        if isinstance(transformed, str)
        else compile(transformed, file, "exec", dont_inherit=True)
    )


@lru_cache(maxsize=64)
def _compile_text(text: str, file: str) -> CodeType:
    return compile(text, file, "exec", dont_inherit=True)


# ---- call graph ----------------------------------------------------------------------------------


def reachable_functions(protocol: Protocol) -> frozenset[Function]:
    """Return the algorithm functions that the protocol can call, directly or indirectly."""
    return frozenset(name for name in used_functions(protocol) if name[0] in ALGORITHMS)


def used_functions(protocol: Protocol) -> frozenset[Function]:
    """Return every function that the protocol can call, including helpers and optional layers."""
    # Each entry point is a string of the form "module.function".
    entry_points = [
        *protocol.handlers.values(),
        *(path for path in (protocol.migrate, protocol.on_link_down, protocol.returned) if path),
    ]
    pending = [vars(MODULES[path.split(".")[0]])[path.split(".")[1]] for path in entry_points]
    # The nodes call the clients' module and the optional layers directly, so all their functions
    # are entry points too. All protocols share the clients' module.
    readings = PRINTED.as_dict(protocol.name)
    layers = [module for reading, module in LAYERS.items() if reading in readings]
    pending += [f for module in ("clients", *layers) for f in vars(MODULES[module]).values()]
    reached: set[Function] = set()
    while pending:
        f = pending.pop()
        if (name := function_name(f)) is not None and name not in reached:
            reached.add(name)
            if f.__name__ == "on_return" and not protocol.queues:
                continue  # in a protocol without queues, `on_return` calls nothing
            pending += map(f.__globals__.get, _global_names(f.__code__))
    return frozenset(reached)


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
    """Return the line range of each published algorithm that the module's docstring cites.

    The result is empty if the paper describes the module's behaviour only in prose.
    """
    # The citations are in the first paragraph, and may be wrapped across lines.
    summary = " ".join((ALGORITHMS[module].__doc__ or "").partition("\n\n")[0].split())
    return tuple(
        LineRange(paper, int(number), int(first), int(last))
        for paper, number, first, last in _CITATION.findall(summary)
    )


@cache
def tags(module: str) -> Mapping[int, tuple[LineRange, ...]]:
    """Map each source line with a tag, such as `l.16`, to the pseudocode lines that it implements.

    The original paper's lines come before those of the journal version.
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
