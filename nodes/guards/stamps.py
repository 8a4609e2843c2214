"""Find the readings of a clock that class nodes only store, as for statistics.

Nothing depends on such a reading, so any value will do, and the time stays out of the state. A
reading is followed as in `printed.py`, and also through attributes, by their names. Any use that is
not known to be harmless, such as a message, counts as a decision.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import CodeType
from typing import override

from roamcheck.nodes.analysis.syntax_trees import Function, parse_functions

from .determinism import is_generated
from .external import is_clock, lookup
from .printed import OutputFlow, end_of
from .reachability import Scan

REFLECTION = {"vars", "__dict__", "getattr", "attrgetter", "asdict", "astuple", "dumps"}
type Place = tuple[CodeType, tuple[int | None, int | None]]  # a function, and the end of a call


def stored_readings(readers: tuple[object, ...]) -> Iterator[Place]:
    """Yield each call of a clock whose result decides nothing.

    `readers` lead to all code that can see a node: its class, the properties and the moves.
    """
    scan = Scan(lambda _: False, lazy_beyond=readers)
    scan.add("", readers)
    functions, unreadable = parse_functions(scan.code.values())
    codes = [code for code, _ in scan.code.values()]
    if unreadable or scan.postponed or any(REFLECTION & {*code.co_names} for code in codes):
        return
    compared = {name for code in codes if is_generated(code) for name in code.co_names}
    for function in functions:
        scope = function.scope()
        calls = (node for node in ast.walk(function.tree) if isinstance(node, ast.Call))
        for call in (call for call in calls if is_clock(lookup(call.func, scope))):
            if StoredFlow(function, functions, compared, set()).is_printed(call):
                yield function.code, end_of(call)


class StoredFlow(OutputFlow):
    """Follows a value through one of `functions`. Here, to be stored counts as being printed."""

    def __init__(
        self, function: Function, functions: list[Function], compared: set[str], seen: set[str]
    ) -> None:
        super().__init__(function, function.scope())
        self.functions = functions
        self.compared = compared  # the attributes that a dataclass may compare
        self.seen = seen  # the attributes that have been followed

    @override
    def is_printed(self, node: ast.AST) -> bool:
        match parent := self.parents[node]:
            case ast.Compare(_, [ast.Is() | ast.IsNot()], [ast.Constant(None)]):
                return True
            case ast.BinOp(_, ast.Div() | ast.FloorDiv() | ast.Mod(), right) if right is node:
                return False  # it may be 0
            case ast.Tuple(items) if isinstance(statement := self.parents[parent], ast.Assign):
                [target, *others] = statement.targets
                if isinstance(target, ast.Tuple) and len(target.elts) == len(items) and not others:
                    return self.is_kept(target.elts[items.index(node)])  # type: ignore[arg-type]
            case ast.Assign([target]) | ast.AnnAssign(target) | ast.AugAssign(target):
                return self.is_kept(target)
            case ast.Call(ast.Attribute(target, "append"), [argument]) if argument is node:
                return self.is_kept(target)
        return super().is_printed(node)

    def is_kept(self, target: ast.expr) -> bool:
        """Return whether nothing is decided by what is stored in a variable or attribute."""
        if isinstance(target, ast.Name):
            # A local list may be another name for an attribute's.
            return isinstance(target.ctx, ast.Store) and self.is_variable_printed(target.id)
        while isinstance(target, ast.Subscript):
            target = target.value
        if not isinstance(target, ast.Attribute) or target.attr in self.compared:
            return False
        if target.attr in self.seen:
            return True
        self.seen.add(target.attr)
        flows = (StoredFlow(f, self.functions, self.compared, self.seen) for f in self.functions)
        return all(flow.only_stores(target.attr) for flow in flows)

    def only_stores(self, name: str) -> bool:
        return not any(
            name in getattr(node, "kwd_attrs", ())
            or (getattr(node, "attr", None) == name and not self.is_harmless_use(node))
            for node in self.parents
        )

    def is_harmless_use(self, attribute: ast.AST) -> bool:
        match self.parents[attribute]:
            case ast.Subscript(value, _, ast.Store() | ast.Del()) if value is attribute:
                return True
            case ast.Attribute(_, "append" | "clear") | ast.Call(ast.Name("len")):
                return True
        return not isinstance(getattr(attribute, "ctx", None), ast.Load) or self.is_printed(
            attribute
        )
