"""Omit the warning that a set's iteration order is unchecked, if the search tries every order.

`holes.py` warns of code that iterates over a set. But the search reruns the handlers of ordinary
nodes in each order of the sets that they build (`built_sets.py`). So code that only those handlers
run needs no warning.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import cached_property
from types import CodeType
from typing import override

from roamcheck.nodes.analysis.origins import location
from roamcheck.nodes.analysis.syntax_trees import callable_name
from roamcheck.nodes.analysis.usage import Iteration
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.guards.holes import OWN_SET, Scope
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.guards.set_slots import diverted_iterations
from roamcheck.nodes.handlers import HANDLERS, QUERIES
from roamcheck.nodes.values.set_order import SOME_ORDERS
from roamcheck.nodes.warning_codes import CodedWarning

from .sets.flow import SetUse


class ExploredScope(Scope):
    """A filter that drops the set-order warnings for code whose orders the search explores.

    `scan` has all reachable code, `kinds` are the node classes, and `outside` has the properties
    and moves. At the source lines in `unsettled`, only a sample of the orders was run.

    Library code keeps its warning unless a `Node` subclass has run it (`executed`). A large
    library's other callers cannot be found by name.
    """

    def __init__(
        self,
        scan: Scan,
        kinds: Iterable[type],
        outside: Iterable[object],
        unsettled: Collection[str],
        executed: Collection[int],
    ) -> None:
        self.scan = scan
        self.kinds = {*kinds}
        self.outside = [*outside]
        self.unsettled = unsettled
        self.executed = executed

    @override
    def warning_for(self, use: SetUse) -> CodedWarning | None:
        warning = super().warning_for(use)
        code = use.function.code
        is_run = warning is OWN_SET or id(code) in self.executed
        if not is_run or diverted_iterations().isdisjoint(use.form or Iteration(0)):
            return warning
        if id(code) in self.unwatched:
            return warning
        lines = range(code.co_firstlineno, (use.function.tree.end_lineno or use.last_line) + 1)
        is_unsettled = any(location(code, line) in self.unsettled for line in lines)
        return SOME_ORDERS if is_unsettled else None

    @cached_property
    def unwatched(self) -> set[int]:
        """The addresses of the code that may also run outside a handler."""
        reached = Scan(is_harmless=lambda path: False, lazy_beyond=[*self.outside, *self.kinds])
        reached.add("", tuple(self.outside))
        # Naming a node's class does not make a property call that class's handlers.
        handlers = self.methods(self.kinds, HANDLERS)
        constructors = self.methods([k for k in self.kinds if issubclass(k, Node)], ["__init__"])
        watched = (handlers | constructors) - self.methods(self.kinds, QUERIES)
        found = [code for key, (code, _) in reached.code.items() if key not in watched]
        by_name: dict[str, list[CodeType]] = {}
        for key, (code, _) in self.scan.code.items():
            is_implicit = code.co_name.startswith("__") or code.co_name in QUERIES
            if is_implicit and key not in watched:
                found.append(code)
            else:
                by_name.setdefault(callable_name(code), []).append(code)
        for code in found:  # the list grows during the loop
            found += [each for each in code.co_consts if isinstance(each, CodeType)]
            texts = [each for each in code.co_consts if isinstance(each, str)]  # for `getattr`
            for name in (*code.co_names, *code.co_freevars, *texts):
                found += by_name.pop(name, ())
        return {*map(id, found)}

    @staticmethod
    def methods(kinds: Iterable[type], names: Collection[str]) -> set[int]:
        """Return the addresses of the code of these methods, in the classes and their bases."""
        bases = (base for kind in kinds for base in kind.__mro__)
        members = (vars(base).get(name) for base in bases for name in names)
        return {id(code) for member in members if (code := getattr(member, "__code__", None))}
