"""Decide from source code whether a use of a set has the same result in every iteration order.

The checker cannot try every order of some sets, such as those built in a property or an asyncio
program, or read directly by C code. It warns about each use of these sets that is not blind.

A use wrongly judged blind could let a violated property pass. So in doubt, a use is not blind.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import fields
from functools import cached_property
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.analysis.set_usage import (
    LOG_METHODS,
    called_name,
    display_of,
    has_effects,
    is_logging,
    is_of_log_package,
    is_only_looked_up,
    stored_names,
    uses_of_assigned,
)
from roamcheck.nodes.analysis.syntax_trees import Function, callable_name
from roamcheck.nodes.analysis.usage import Iteration
from roamcheck.nodes.support.inspection import is_a, is_dataclass_type
from roamcheck.nodes.values.sets import PLAIN_SETS

from .taints import ANY_SET, Taint, contents

ORDERING = {"sorted", "min", "max", "sum"}  # blind, unless ties or rounding reveal the order
DISPLAYING = {"print", *LOG_METHODS} - {"log"}  # `log` is also a common name for other things
COMBINING = {"union", "intersection", "difference", "symmetric_difference"}
ORDER_BLIND = (  # these functions are blind for any iterable
    {"set", "frozenset", "len", "any", "all", "bool", "isinstance", "choose"}
    | {"issubset", "issuperset", "isdisjoint", "note"}
    | {f"{name}{suffix}" for name in COMBINING for suffix in ("", "_update")}
    | DISPLAYING
)
# These functions keep their argument's iteration order in their result.
PASSING = {"list", "tuple", "map", "filter", "iter", "chain", "from_iterable"}


def is_inexact(value: Any, depth: int = 3) -> bool:
    """Return whether a value has parts that make `sum` or `sorted` depend on their input's order.

    Floats round in a sum. Sets, or a mix of bools and ints, may tie in a sort although they differ.
    """
    parts = [part for _, part in contents(value)] if depth else []
    kinds = {*map(type, parts)}
    if type(value) is float or not kinds.isdisjoint({set, frozenset, *PLAIN_SETS}):
        return True
    is_mixed = is_a(value, Mapping | list) and {bool, int} <= kinds
    return is_mixed or any(is_inexact(part, depth - 1) for part in parts)


def has_partial_order(kind: type) -> bool:
    """Return whether two different instances of a class may tie, so that neither is less."""
    if is_dataclass_type(kind) and getattr(vars(kind).get("__dataclass_params__"), "order", False):
        return not all(field.compare for field in fields(kind))
    return not {"__lt__", "__gt__"}.isdisjoint(vars(kind))


def call_of(function: ast.expr, arguments: list[ast.expr], place: ast.AST) -> ast.Call:
    """Return a synthetic `ast.Call` at `place`, for a call that a library makes, as `map` does."""
    return ast.fix_missing_locations(ast.copy_location(ast.Call(function, arguments, []), place))


def is_users(function: Function) -> bool:
    return origin_of(function.namespace) is Origin.USER


def is_kept(name: str, node: ast.AST, displaying: set[str]) -> bool:
    """Return whether `node` uses the variable `name` other than to raise or to log it."""
    if isinstance(node, ast.Raise) or called_name(node) in displaying:
        return False
    parts = ast.iter_child_nodes(node)
    return getattr(node, "id", None) == name or any(
        is_kept(name, part, displaying) for part in parts
    )


def may_tie_under(key: ast.expr) -> bool:
    """Return whether two different members may get equal sort keys.

    They cannot if the key includes the member, as `lambda p: (load[p], p)` does.
    """
    match key:
        case ast.Lambda(ast.arguments(args=[ast.arg(member)]), ast.Tuple(parts)):
            return member not in map(ast.unparse, parts)
    return True


def single_members(test: ast.expr, first: ast.AST) -> Iterator[ast.expr]:
    """Yield each `s` in `s.pop()` or `next(iter(s))` that directly follows `len(s) == 1`."""
    match test:
        case ast.Compare(ast.Call(ast.Name("len"), [single]), [ast.Eq()], [ast.Constant(1)]):
            name = ast.unparse(single)
            value = first if isinstance(first, ast.expr) else getattr(first, "value", None)
            if value and ast.unparse(value) in (f"{name}.pop()", f"next(iter({name}))"):
                parts = (part for part in ast.walk(value) if isinstance(part, ast.expr))
                yield from (part for part in parts if ast.unparse(part) == name)


def only_cancels(
    body: Sequence[ast.stmt], task: str, only_logs: Callable[[ast.stmt], bool]
) -> bool:
    body = [statement for statement in body if not only_logs(statement)]
    match body:
        case [ast.If(test, inner, [])] if ast.unparse(test) == f"not {task}.done()":
            return only_cancels(inner, task, only_logs)
    return [*map(ast.unparse, body)] == [f"{task}.cancel()"]


class Definitions:
    """An index of a model's functions and classes, and of the initial values of attributes."""

    def __init__(
        self, functions: Sequence[Function], constants: Iterable[object], observes_sends: bool
    ) -> None:
        self.observes_sends = observes_sends
        self.attributes: list[tuple[str, object]] = []  # by ".name"
        self.by_name: dict[str, list[Function]] = {}  # a constructor is under its class's name
        for function in functions:
            self.by_name.setdefault(callable_name(function.code), []).append(function)
            for decorator in getattr(function.tree, "decorator_list", ()):
                match getattr(decorator, "func", decorator):
                    case ast.Attribute(ast.Name(generic), "register"):  # as in `singledispatch`
                        self.by_name.setdefault(generic, []).append(function)
        self.constants: list[Any] = [*constants]
        self.classes = [
            kind
            for kind in self.constants
            if is_a(kind, type) and module_origin(kind.__module__).is_checked
        ]

    def has_effects(self, node: ast.AST) -> bool:
        """Return whether an expression, or a function that it calls, may change an object."""
        queue = [node]
        for tree in queue:  # the queue grows during the loop
            for part in ast.walk(tree):
                is_place = isinstance(part, ast.Attribute | ast.Subscript)
                if is_place and not isinstance(part.ctx, ast.Load):  # type: ignore[attr-defined]
                    return True
                # A constructor assigns only to its new instance.
                callees = self.by_name.get(called_name(part), ())
                trees = (f.tree for f in callees if not f.code.co_name.startswith("__"))
                queue += [tree for tree in trees if tree not in queue]
        return any(map(has_effects, queue))

    @cached_property
    def reads_errors(self) -> bool:
        """Whether the user's code may keep the text or the arguments of an exception."""
        own = (f for fs in self.by_name.values() for f in fs if is_users(f))
        handlers = (p for f in own for p in ast.walk(f.tree) if isinstance(p, ast.ExceptHandler))
        displaying = DISPLAYING - self.by_name.keys()
        return any(each.name and is_kept(each.name, each, displaying) for each in handlers)

    @cached_property
    def has_set_subclass(self) -> bool:
        """Whether the model may use a subclass of `set`, whose iteration cannot be intercepted."""
        values = [*self.constants, *(value for _, value in self.attributes)]
        kinds = [value if is_a(value, type) else type(value) for value in values]
        sets = [kind for kind in kinds if issubclass(kind, set | frozenset)]
        return not {set, frozenset, *PLAIN_SETS}.issuperset(sets)

    @cached_property
    def may_tie(self) -> bool:
        return any(map(has_partial_order, self.classes))


class BlindUses:
    """Decides which uses of sets in one function are blind. `scope` has its constants."""

    def __init__(
        self, definitions: Definitions, function: Function, scope: Mapping[str, object]
    ) -> None:
        self.definitions = definitions
        self.function = function
        self.scope = scope

    def is_blind_call(self, node: ast.Call, has_blind_consumer: bool, is_set_method: bool) -> bool:
        """Return whether a call hides the iteration order of its arguments.

        A call such as `list(s)` passes the order on, so it is blind only if its result is used
        blindly (`has_blind_consumer`).
        """
        name = called_name(node)
        if name == "broadcast":
            return not self.definitions.observes_sends
        if name in ("map", "filter") and has_blind_consumer and node.args:
            # Order matters if `map` pairs several iterables by position, or the function has
            # effects.
            return not (
                node.args[2:] or self.definitions.has_effects(call_of(node.args[0], [], node))
            )
        if name in PASSING:
            return has_blind_consumer
        if name not in ORDERING:
            return name in ORDER_BLIND or (name == "update" and is_set_method)
        if name != "sum" and node.args[1:]:  # the arguments themselves are compared
            return False
        # Order matters if members may tie under a key, or if `sum` may concatenate sequences.
        starts = node.args[1:] if name == "sum" else []
        if any(k.arg in ("key", None) and may_tie_under(k.value) for k in node.keywords) or not all(
            isinstance(start, ast.Constant) for start in starts
        ):
            return False
        return not (self.definitions.may_tie and name != "sum") and not self.may_be_inexact(node)

    def may_be_inexact(self, node: ast.Call) -> bool:
        """Return whether a call such as `sum` or `sorted` may get values that round or tie."""
        values = getattr(node.args[0], "elt", node.args[0]) if node.args else node
        if isinstance(values, ast.Compare) or called_name(values) == "len":
            return False
        is_sum = called_name(node) == "sum"
        variables = stored_names(node)
        table = node.args[0].value if node.args and type(node.args[0]) is ast.Subscript else None
        # Skip the `key` argument. At this point any key includes the member, so keys cannot tie.
        for part in ast.walk(ast.Tuple(node.args)):
            known = [] if getattr(part, "id", None) in variables else self.known(part)
            match part:
                case ast.Div() | ast.Constant(float()) | ast.Name("float"):
                    known = [0.0]
                case _ if part is table:  # in `table[key]`, only one entry is aggregated
                    known = [entry for value in known for _, entry in contents(value)]
            # A plain float matters only in a sum, since equal floats are interchangeable in a sort.
            if any(is_inexact(v) and (is_sum or type(v) is not float) for v in known):
                return True
        return False

    def is_blindly_consumed(self, node: ast.expr) -> bool:
        """Return whether `node` builds a list or dict whose order is never read."""
        match node:
            case ast.Call(ast.Name("list" | "tuple") | ast.Attribute(_, "fromkeys")) if (
                node not in self.parents
            ):
                return False  # a call that a library makes
            case ast.ListComp() | ast.Call(ast.Name("list" | "tuple"), [_]):
                uses = uses_of_assigned(node, self.parents)
                return uses is not None and all(map(self.is_blind_argument, uses))
            case ast.DictComp(key, ast.expr(), [loop]) if ast.unparse(key) == ast.unparse(
                loop.target
            ):
                pass  # the keys are distinct, so no entry replaces another
            case ast.Call(
                ast.Attribute(ast.Name("dict" | "frozendict"), "fromkeys"),
                [_] | [_, ast.Constant()],
            ):
                pass
            case _:
                return False
        return not self.definitions.may_tie and is_only_looked_up(node, self.parents)

    def is_blind_argument(self, use: ast.expr) -> bool:
        match self.parents[use]:
            case ast.Call(ast.Name("len" | "set" | "frozenset" | "bool" as name)):
                return name not in self.definitions.by_name
            case ast.Compare(_, [ast.In() | ast.NotIn()], [container]):
                return container is use
            case ast.If(test) | ast.IfExp(test) | ast.UnaryOp(ast.Not(), test):
                return test is use
        return False

    @cached_property
    def parents(self) -> dict[ast.AST, ast.AST]:
        root = ast.Module([ast.Expr(self.function.tree)], [])  # type: ignore[arg-type]
        return {child: node for node in ast.walk(root) for child in ast.iter_child_nodes(node)}

    def is_only_displayed(self, node: ast.AST) -> bool:
        if (call := display_of(node, self.parents)) is None:
            return False
        name = called_name(call)
        return self.calls_logger(call) or (
            name in DISPLAYING and name not in self.definitions.by_name
        )

    def calls_logger(self, call: ast.Call) -> bool:
        """Return whether the object whose method is called is known to be a logger."""
        owners = self.known(call.func.value) if isinstance(call.func, ast.Attribute) else []
        return bool(owners) and all(map(is_of_log_package, owners))

    def only_logs(self, statement: ast.stmt) -> bool:
        match statement:
            case ast.Expr(ast.Call(_, arguments, keywords) as call) if is_logging(statement):
                parts = [*arguments, *keywords] if self.calls_logger(call) else [call]
                return not any(map(self.definitions.has_effects, parts))
        return False

    def iteration_of(self, node: ast.AST, form: Iteration | None) -> Iteration | None:
        """Return `form`, the way that `node` iterates over a set, with flags for asyncio idioms.

        The flags mark uses in which the order of tasks may not matter. CANCEL is a loop that only
        cancels each task. GATHER is `await gather(*tasks)` with an unused result. A call made by a
        library gives None.
        """
        if node not in self.parents:  # a call that a library makes, perhaps much later
            return None
        if form is None or called_name(node) == "sorted":
            return form
        user = self.parents[node]
        match user:
            case ast.For(ast.Name(task), _, body, []) if only_cancels(body, task, self.only_logs):
                return form | Iteration.CANCEL
            case ast.Call() if type(node) is ast.Starred and called_name(user) == "gather":
                waiting = self.parents[user]
                is_dropped = type(waiting) is ast.Await and type(self.parents[waiting]) is ast.Expr
                if is_dropped and "gather" not in self.definitions.by_name:
                    return form | Iteration.GATHER
        return form

    def is_per_member(self, statement: ast.stmt, member: str) -> bool:
        """Return whether a loop statement only adds or removes the entry for loop variable
        `member`.
        """
        match statement:
            case ast.Delete([ast.Subscript(owner, ast.Name(key))]):  # a list's indices would shift
                tables = self.known(owner)
                is_simple = bool(tables) and all(type(t) in (dict, defaultdict) for t in tables)
            case ast.Expr(
                ast.Call(ast.Attribute(owner, "add" | "discard" as method), [ast.Name(key)])
                | ast.Call(ast.Attribute(owner, "pop" as method), [ast.Name(key), ast.Constant()])
            ):
                is_simple = method not in self.definitions.by_name
            case _:
                return False
        is_dotted = all(name.isidentifier() for name in ast.unparse(owner).split("."))
        return is_simple and is_dotted and key == member

    def is_any_set(self, node: ast.expr, taint: Taint) -> bool:
        """Return whether an expression is known to be a set, and not a dict such as a Counter.

        `taint` is what the flow analysis has inferred about the expression's value.
        """
        return bool(taint & ANY_SET) and not any(isinstance(v, dict) for v in self.known(node))

    def has_own_method(self, node: ast.expr, name: str) -> bool:
        """Return whether `node` is known to be an instance of a model's class that defines `name`.

        A method such as `update` is then not the built-in one of a set or dict.
        """
        kinds = [*map(type, self.known(node))]
        is_own = all(kind in self.definitions.classes and name in vars(kind) for kind in kinds)
        return is_own and bool(kinds)

    def known(self, node: ast.AST) -> list[object]:
        """Return the values that a constant or an attribute is known to have at the start."""
        match node:
            case ast.Name(name) if name in self.scope:
                return [self.scope[name]]
            case ast.Attribute(_, name):
                return [value for key, value in self.definitions.attributes if key == f".{name}"]
        return []
