"""Make a user's variant of a protocol iterate over sets in the same order in every process.

The order of a built-in set follows PYTHONHASHSEED, which cannot be chosen under the API, pytest or
Spark. The search cannot try all orders either, since a step of a scenario has only one outcome.

A static analysis finds the places where the order may matter, and warns of each. If it finds any,
the variant's functions are recompiled to iterate in sorted order. Otherwise they run as written.
"""

from __future__ import annotations
import __future__

import ast
import linecache
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import fields
from types import CodeType, SimpleNamespace
from typing import Any, NamedTuple, get_origin

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.set_usage import SET_OPERATORS
from roamcheck.nodes.analysis.syntax_trees import Function, parse_functions
from roamcheck.nodes.guards.holes import Scope, find_order_holes
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.guards.sets.flow import ITERATING, SetUse
from roamcheck.nodes.values.identity import canonical
from roamcheck.nodes.values.sets import DERIVING_METHODS
from roamcheck.nodes.warning_codes import CodedWarning
from roamcheck.spec.fields import field_hints
from roamcheck.spec.repaired import mftr_alg1_turns
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Rules
from roamcheck.spec.state import with_entries

IN_ORDER = "__in_order__"  # the global under which recompiled code finds `in_order`
# A sample of `rules` for the analysis. No other bundled argument of a handler holds sets.
RULES = SimpleNamespace(matching={"e1": frozenset({"f1", "f2"})})
# The functions of the protocols that take any iterable, and sort it.
SORTING = (Rules.pub, mftr_alg1_turns.pub, ArrowBroker.with_filters, with_entries)


class SetOrder(NamedTuple):
    """The analysis of a variant's sets. It is sent to Spark executors, which lack the source."""

    warnings: tuple[CodedWarning, ...] = ()
    recompiled: Mapping[CodeType, CodeType] = {}  # keyed by the user's original code object


class VariantScope(Scope):
    """The functions to analyse: the user's, and the bundled ones in `SORTING` that they call.

    Including the latter shows that they sort their input, so passing them a set causes no warning.
    """

    def triage(self, functions: list[Function]) -> tuple[list[Function], list[str]]:
        names = {name for function in functions for name in function.code.co_names}
        called = [(f.__code__, f.__globals__) for f in SORTING if f.__name__ in names]
        return [*functions, *parse_functions(called)[0]], []

    def warning_for(self, use: SetUse) -> CodedWarning | None:
        is_sorting = any(use.function.code is f.__code__ for f in SORTING)
        return None if is_sorting else super().warning_for(use)


def with_sample_sets(cls: type) -> SimpleNamespace:
    """Return a sample instance of a user's class for the analysis, with a set in each set field."""
    names = [name for name, hint in field_hints(cls) if frozenset in (hint, get_origin(hint))]
    # Only its default value shows that a field of type `EventRecord` is a set.
    names += [f.name for f in fields(cls) if frozenset in (type(f.default), f.default_factory)]
    return SimpleNamespace(**dict.fromkeys(names, frozenset({"b1", "b2"})))


def fix_set_order(replacements: Iterable[object], classes: Sequence[type] = ()) -> SetOrder:
    scan = Scan(is_harmless=lambda _: False)
    scan.add("", (*replacements, *classes))
    holes = find_order_holes(
        scan,
        executed=(),
        watched=(),
        inputs=[RULES, *map(with_sample_sets, classes)],
        properties=(),
        keeps_sets=True,
        observes_sends=True,  # the order of sends changes a seed's schedule
        scope=VariantScope(),
    )
    if not (found := tuple(holes)):
        return SetOrder()
    files: dict[str, list[CodeType]] = {}
    sources: dict[str, str] = {}
    for code, namespace in scan.code.values():
        if origin_of(namespace) is Origin.USER:
            files.setdefault(code.co_filename, []).append(code)
            sources[code.co_filename] = "".join(linecache.getlines(code.co_filename, namespace))
    pairs = (pair for file, codes in files.items() for pair in recompile(sources[file], codes))
    return SetOrder(found, dict(pairs))


def recompile(source: str, codes: list[CodeType]) -> Iterator[tuple[CodeType, CodeType]]:
    """Yield (old, new) for each of `codes`, where the new code iterates over sets in sorted order.

    `source` is the text of their file. Code that no longer matches that text is skipped.
    """
    flags = codes[0].co_flags & __future__.annotations.compiler_flag

    def compiled(tree: ast.Module) -> Iterator[CodeType]:
        # Also try each statement alone: a notebook compiles it so, which can give other bytecode.
        for body in (tree.body, *([statement] for statement in tree.body)):
            module = ast.Module(body, type_ignores=[])
            code = compile(module, codes[0].co_filename, "exec", flags, dont_inherit=True)
            yield from nested_code(code)

    try:
        with warnings.catch_warnings(action="ignore"):
            rewritten = ast.fix_missing_locations(Rewriter().visit(ast.parse(source)))
            pairs = [*zip(compiled(ast.parse(source)), compiled(rewritten), strict=True)]
    except SyntaxError:  # the file was edited after its import
        return
    for code in codes:
        if new := next((new for old, new in pairs if is_compiled_from(code, old)), None):
            yield code, new


def is_compiled_from(code: CodeType, fresh: CodeType) -> bool:
    """Return whether the loaded `code` has the same source as the newly compiled `fresh`."""
    if any("@pytest_ar" in part.co_names for part in nested_code(code)):  # pytest rewrote it
        return (code.co_qualname, code.co_firstlineno) == (fresh.co_qualname, fresh.co_firstlineno)
    return code == fresh


class Rewriter(ast.NodeTransformer):
    """Wraps `in_order(...)` around each expression that may create a set, or is iterated.

    Other expressions are left alone: `in_order` copies a set, which would break aliasing.
    """

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        match node:
            case ast.Set() | ast.SetComp() | ast.Call(ast.Name("set" | "frozenset")):
                return wrapped(node)
            case ast.BinOp(op=operator) if isinstance(operator, SET_OPERATORS):
                return wrapped(node)  # for example, `table.keys() - done` creates a set
            case ast.For() | ast.comprehension():
                node.iter = wrapped(node.iter)
            case ast.Starred(ctx=ast.Load()) | ast.YieldFrom():
                node.value = wrapped(node.value)
            case ast.Call(ast.Attribute(attr=name)) if name in DERIVING_METHODS:
                return wrapped(node)
            case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if name in ITERATING:
                node.args = [a if isinstance(a, ast.Starred) else wrapped(a) for a in node.args]
        return node


def wrapped(node: ast.expr) -> ast.expr:
    return ast.copy_location(ast.Call(ast.Name(IN_ORDER, ast.Load()), [node], []), node)


def in_order(value: Any) -> Any:
    """Return a copy of a built-in set that iterates in sorted order, or any other value itself."""
    kind = SORTED_SETS.get(type(value))
    return value if kind is None else kind(value)


def sorted_class(base: Any) -> type:
    """Return a subclass of `base` (set or frozenset) that always iterates in sorted order."""

    def members(self: Any) -> Iterator[Any]:
        found = [*base.__iter__(self)]
        # Mixed or other types may lack a total order.
        return iter(sorted(found, key=None if {*map(type, found)} in ({int}, {str}) else canonical))

    def pop(self: Any) -> Any:
        for member in self:
            self.remove(member)
            return member
        return base.pop(self)  # raises KeyError

    def derived(method: Callable[..., Any]) -> Callable[..., Any]:
        return lambda *operands: in_order(method(*operands))

    namespace: dict[str, Any] = {name: derived(getattr(base, name)) for name in DERIVING_METHODS}
    namespace |= {"__iter__": members, "__reduce__": lambda self: (base, ([*self],))}
    if base is set:
        namespace["pop"] = pop
    return type(base.__name__, (base,), namespace | {"__slots__": ()})


SORTED_SETS = {base: sorted_class(base) for base in (set, frozenset)}
