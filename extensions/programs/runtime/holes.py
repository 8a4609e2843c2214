"""Decide which warnings about unexplored behaviour to give for a model with asyncio programs.

A *hole* is code whose behaviour the checker may miss, such as a loop over a set of which only one
order is checked. Programs use libraries, and nearly all libraries have sets. A warning for each set
would bury the few warnings on which the user can act.
"""

from __future__ import annotations

import ast
from collections.abc import Container, Iterator
from typing import override

from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.analysis.syntax_trees import Function
from roamcheck.nodes.analysis.usage import Iteration
from roamcheck.nodes.guards import holes
from roamcheck.nodes.guards.process_settings import LOGGERS
from roamcheck.nodes.guards.sets.flow import SetUse
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .set_watch import SetWatch, visible_iterations

SORT_IT = CodedWarning(Code.SET_ORDER, holes.ONE_ORDER + "iterate over sorted(...) instead")
LIST_IT = CodedWarning(
    Code.SET_ORDER, holes.ONE_ORDER + "keep its members in a list, or as the keys of a dict"
)


class MixedScope(holes.Scope):
    """Selects the warnings for a model with both asyncio programs and ordinary nodes."""

    def __init__(self, watch: SetWatch | None = None, unwatched: Container[int] = ()) -> None:
        """Store `watch`, which records each iteration over a set while a program runs a step.

        `unwatched` has the `id` of each code object that may also run where `watch` cannot see it.
        """
        self.watch = watch
        self.unwatched = unwatched

    @property
    @override
    def follows_libraries(self) -> bool:
        return False

    @override
    def warning_for(self, use: SetUse) -> CodedWarning | None:
        """Return the warning for a use of a set, or None if `watch` shows that no order matters."""
        warning = super().warning_for(use)
        if self.watch is None or warning is not holes.OWN_SET:
            return warning
        code = use.function.code
        seen = self.watch.within(code.co_filename, use.first_line, use.last_line)
        form = use.form or Iteration(0)
        is_watched = not visible_iterations().isdisjoint(form) and id(code) not in self.unwatched
        if is_watched and all(form & each.harmless for each in seen):
            return None
        if not seen:
            return warning
        return SORT_IT if all(each.is_sortable for each in seen) else LIST_IT


class ProgramScope(MixedScope):
    """Selects the warnings for a model whose nodes are all programs.

    Their `os.environ` and finalizers are part of the state, and their sets are built-in ones.
    """

    @property
    @override
    def closed(self) -> Container[CodedWarning]:
        return (holes.ENVIRON, holes.FINALIZE, holes.NUMPY_GENERATOR, holes.EXACT_TYPE)

    @property
    @override
    def owned(self) -> Container[str]:
        return (LOGGERS,)

    @override
    def triage(self, functions: list[Function]) -> tuple[list[Function], list[str]]:
        """Return the user's functions, and the places where a library computes `hash(...) % n`.

        The caller analyses the user's functions in full. Each of the places gets a warning, since
        hashes vary by process. A library's sets need no warning: the verdict already says that only
        one order is tried.
        """
        libraries = [f for f in functions if origin_of(f.namespace) is not Origin.USER]
        places = [location(f.code, line) for f in libraries for line in sharding_uses(f)]
        return [f for f in functions if origin_of(f.namespace) is Origin.USER], places


def sharding_uses(function: Function) -> Iterator[int]:
    """Yield each line with `hash(...) % n`. Other uses in a library are mostly hash tables."""
    # `hash_uses` gives the lines that use the built-in `hash`, outside any `__hash__` method.
    lines = {*holes.hash_uses(function)} if "hash" in function.code.co_names else set()
    for node in ast.walk(function.tree) if lines else ():
        if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Mod) and node.lineno in lines:
            yield node.lineno
