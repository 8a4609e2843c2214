"""Find where a handler may depend on the order of a set that the checker does not control.

A set restored from the node's state is iterated in every order. One that is built during the call,
or is a module-level constant, is not. This heuristic taint analysis follows such sets through
variables, attributes, containers and calls, which it resolves by name.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Any, TypeAlias

from .syntax_trees import Function

# A taint is 0 for other values, 1 for a set, 2 for a container of sets, and so on.
SET = 1
MAX_TAINT = 4
MAX_CALL_DEPTH = 8
Taints: TypeAlias = dict[str, int]  # by variable, or by ".attribute" of any object

ORDERING = {"sorted", "min", "max"}  # with a key, ties reveal the order
DISPLAYING = {"print", "debug", "info", "warning", "error"}
FORMATTING = {"str", "repr", "ascii", "format"}
ORDER_BLIND = (
    {"set", "frozenset", "len", "sum", "any", "all", "bool", "isinstance", "type", "hash"}
    | {"choose", "broadcast", "send", "note"}
    | DISPLAYING
    | {"issubset", "issuperset", "isdisjoint", "discard", "remove", "replace", "_replace"}
    | {"update", "difference_update", "intersection_update", "symmetric_difference_update"}
)
DERIVING = {"union", "intersection", "difference", "symmetric_difference", "copy", "deepcopy"}
STORING = {"append", "appendleft", "add", "insert", "setdefault"}
FETCHING = {"get", "pop", "popleft", "setdefault"}
SET_OPERATORS = (ast.BitOr, ast.BitAnd, ast.BitXor, ast.Sub)


def wrapped(taints: Iterable[int]) -> int:
    """Return the taint of a container whose members have these taints.

    A taint is 0 for a value without sets, 1 for a set, 2 for a container of sets, and so on.
    """
    taint = max(taints, default=0)
    return taint and min(taint + 1, MAX_TAINT)


def taint_of(value: Any, depth: int = MAX_TAINT) -> int:
    """Return 1 for a set of several members, 2 for a container of such sets, and so on; else 0.

    To bound the cost, this looks `depth` levels down, and at the first 16 members of each
    container.
    """
    if type(value) in (set, frozenset):
        return SET if len(value) > 1 else 0
    if depth and type(value) in (dict, list, tuple):
        members = value.values() if type(value) is dict else value
        return wrapped(taint_of(member, depth - 1) for member in islice(members, 16))
    return 0


def called_name(node: ast.AST) -> str:
    """Return "f" for a call `f(...)` or `x.f(...)`, and "" for any other syntax node."""
    function = getattr(node, "func", None)
    return getattr(function, "id", "") or getattr(function, "attr", "")


def computes_values(node: ast.expr) -> bool:
    """Return whether `node` is a comprehension whose values may tie, or round in a sum."""
    if not isinstance(node, ast.GeneratorExp | ast.ListComp):
        return False
    is_count = isinstance(node.elt, ast.Constant | ast.Compare) or called_name(node.elt) == "len"
    return not (is_count or isinstance(node.elt, ast.Name))


def attributes_in(taints: Taints) -> Taints:
    """Return the nonzero taints of attributes, whose keys begin with a dot; drop the variables."""
    return {name: taint for name, taint in taints.items() if taint and name.startswith(".")}


class SetFlow:
    """Finds the places where `functions` may iterate over a set whose order is not explored.

    Such a set is built during the call, or is among `constants`, which are (dotted name, value)
    pairs. A value's *taint* is 0 if it has no such set, 1 if it is one, 2 if it is a container of
    them, and so on.
    """

    def __init__(
        self, functions: Sequence[Function], constants: Iterable[tuple[str, object]]
    ) -> None:
        self.functions = functions
        self.by_name: dict[str, list[Function]] = {}  # __init__ is under its class's name
        for function in functions:
            name = function.code.co_qualname.removesuffix(".__init__").rpartition(".")[2]
            self.by_name.setdefault(name, []).append(function)
        self.constants = {
            path.rpartition(".")[2]: taint
            for path, value in constants
            if (taint := taint_of(value))
        }
        # The results of `analyze`, by the function and the taints with which it was entered.
        self.summaries: dict[object, tuple[int, Taints]] = {}
        self.places: list[tuple[Function, int]] = []  # the findings, with line numbers

    def ordered_uses(self) -> list[tuple[Function, int]]:
        """Return the function and line of each use that may reveal the order of such a set."""
        for function in self.functions:
            self.analyze(function, {}, 0)
        return self.places

    def analyze(self, function: Function, taints: Taints, depth: int) -> tuple[int, Taints]:
        """Return the taint of a function's result, and of the attributes after the call.

        `taints` are those of the parameters and attributes on entry. `depth` counts the enclosing
        calls; from MAX_CALL_DEPTH on, a new call is taken to be untainted.
        """
        key = function, frozenset(item for item in taints.items() if item[1])
        if key not in self.summaries and depth < MAX_CALL_DEPTH:
            self.summaries[key] = 0, {}  # for recursive calls
            body = Body(self, function, dict(taints), depth)
            body.visit_all(function.body)
            self.summaries[key] = body.result, attributes_in(body.taints)
        return self.summaries.get(key, (0, {}))


class Body:
    """One pass over a function's syntax tree, which reports where it iterates over a set.

    A value's *taint* is 0 if it involves no set, 1 (SET) for a set, 2 for a container of sets, and
    so on. Taking a member subtracts one. Only sets whose order the checker does not control count.
    `taints` has the current taint of each variable and ".attribute". `depth` counts the enclosing
    calls. A consumer is *order-blind* if, like `len`, it gives the same result for any order.
    """

    def __init__(self, flow: SetFlow, function: Function, taints: Taints, depth: int) -> None:
        self.flow = flow
        self.function = function
        self.taints = taints
        self.depth = depth
        # The highest taint returned so far, and the number of loops around the current statement.
        self.result = self.loops = 0
        self.is_displayed = False  # whether the current expression is an argument of a log call

    def visit_all(self, nodes: Iterable[ast.AST]) -> list[int]:
        return [self.visit(node) for node in nodes]

    def visit(self, node: ast.AST, is_order_blind: bool = False) -> int:
        """Return the taint of an expression. `is_order_blind` describes its consumer."""
        match node:
            case ast.stmt():
                self.visit_statement(node)
            case ast.Name(id=name):
                return self.taints.get(name, self.flow.constants.get(name, 0))
            case ast.Attribute():
                return self.visit_attribute(node)
            case ast.Call():
                return self.visit_call(node, is_order_blind)
            case ast.Set(elts=members):
                self.visit_all(m.value if isinstance(m, ast.Starred) else m for m in members)
                return SET
            case ast.SetComp() | ast.ListComp() | ast.DictComp() | ast.GeneratorExp():
                return self.visit_comprehension(node, is_order_blind)
            case ast.List() | ast.Tuple() | ast.Dict():
                return wrapped(self.visit_all(ast.iter_child_nodes(node)))
            case ast.Starred(value=value) | ast.YieldFrom(value=value):
                return self.iterate(value, self.visit(value))
            case ast.Subscript(value=value, slice=index):
                # Both are visited for their findings; the result is a member of `value`.
                return max(self.visit_all([value, index])[0] - 1, 0)
            case ast.BinOp():
                return self.visit_operator(node)
            case ast.FormattedValue(value=value):
                self.format(value, self.visit(value))
            case ast.BoolOp(values=values):
                return max(self.visit_all(values))
            case ast.IfExp():
                # The result is one of the two branches, never the test.
                return max(self.visit_all([node.test, node.body, node.orelse])[1:])
            case ast.NamedExpr(target=target, value=value):
                self.assign(target, taint := self.visit(value))
                return taint
            case _:
                self.visit_all(ast.iter_child_nodes(node))
        return 0

    def visit_statement(self, node: ast.stmt) -> None:
        """Apply a statement's assignments to the taints, and visit its expressions."""
        match node:
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
                for target, taint in zip(targets, self.visit_all(values), strict=False):
                    self.assign(target, taint)
            case ast.Assign(targets=targets, value=value):
                taint = self.visit(value)
                for target in targets:
                    self.assign(target, taint)
            case ast.AnnAssign(value=ast.expr() as value):
                self.assign(node.target, self.visit(value))
            # `items += members` iterates over the members.
            case ast.AugAssign(op=ast.Add(), value=value):
                self.iterate(value, self.visit(value))
            case ast.For() | ast.While():
                self.visit_loop(node)
            case ast.If():
                self.visit(node.test)
                self.visit_branches([node.body, node.orelse])
            case ast.Match():
                self.visit(node.subject)
                # []: no case matches.
                self.visit_branches([[], *(case.body for case in node.cases)])
            case ast.Return(value=ast.expr() as value):
                taint = self.visit(value)
                self.result = max(self.result, taint)
            case ast.Assert():
                self.visit(node.test)
            case ast.Raise():
                pass  # the order can only affect the error's text
            case _:
                self.visit_all(ast.iter_child_nodes(node))

    def visit_branches(self, branches: Iterable[Sequence[ast.AST]]) -> None:
        """Visit alternative blocks from the same taints, and keep each name's highest taint."""
        before, after = self.taints, dict[str, int]()
        for branch in branches:
            self.taints = dict(before)
            self.visit_all(branch)
            after |= {name: max(taint, after.get(name, 0)) for name, taint in self.taints.items()}
        self.taints = after

    def visit_loop(self, node: ast.For | ast.While) -> None:
        """Visit a loop twice; from the third level of nesting on only once, to bound the cost."""
        self.loops += 1
        for _ in range(2 if self.loops < 3 else 1):  # the second pass sees what the first assigns
            if isinstance(node, ast.For):
                self.bind_members(node.target, node.iter, False)
            else:
                self.visit(node.test)
            self.visit_branches([node.body, node.orelse])
        self.loops -= 1

    def visit_comprehension(self, node: Any, is_order_blind: bool) -> int:
        """Return a comprehension's taint. Its loop variables do not outlive it."""
        is_set = isinstance(node, ast.SetComp)
        outer = dict(self.taints)
        for clause in node.generators:
            self.bind_members(clause.target, clause.iter, is_order_blind or is_set)
            self.visit_all(clause.ifs)
        parts = [node.key, node.value] if isinstance(node, ast.DictComp) else [node.elt]
        taint = wrapped(self.visit_all(parts))
        self.taints = outer | attributes_in(self.taints)
        return SET if is_set else taint

    def bind_members(self, target: ast.expr, source: ast.expr, is_order_blind: bool) -> None:
        """Handle `for target in source`. Report a set as the source, unless `is_order_blind`."""
        taint = self.visit(source)
        member = max(taint - 1, 0) if is_order_blind else self.iterate(source, taint)
        self.assign(target, member)

    def visit_operator(self, node: ast.BinOp) -> int:
        """Return the taint of a binary operation. Only `+` and the set operators pass one on."""
        left, right = self.visit_all([node.left, node.right])
        if isinstance(node.op, ast.Mod):
            self.format(node.right, right)
        if not isinstance(node.op, SET_OPERATORS):
            return max(left, right) if isinstance(node.op, ast.Add) else 0
        # An operation on dict views, such as `a.keys() & b`, builds a new set.
        if {called_name(node.left), called_name(node.right)} & {"keys", "items"}:
            return SET
        return left  # a set derived from a restored one is controlled too

    def visit_attribute(self, node: ast.Attribute) -> int:
        """Return the highest taint of an attribute's stored value and of any property so named."""
        self.visit(node.value)
        getters = [
            function
            for function in self.flow.by_name.get(node.attr, ())
            for decorator in getattr(function.tree, "decorator_list", ())
            if ast.unparse(decorator).endswith("property")
        ]
        stored = self.taints.get(f".{node.attr}", self.flow.constants.get(node.attr, 0))
        return max([stored, *(self.enter(getter, [], {}) for getter in getters)])

    def visit_call(self, node: ast.Call, is_order_blind: bool) -> int:
        """Return the taint of a call's result, and report the sets that the call may iterate over.

        The callee is known only by name, so every analyzed function of that name is entered. An
        unknown function is assumed to iterate over its arguments, unless it is listed as
        order-blind or its name looks like that of a class.
        """
        name = called_name(node)
        owner = node.func.value if isinstance(node.func, ast.Attribute) else None
        receiver = self.visit(owner or node.func)
        keywords = {str(keyword.arg): self.visit(keyword.value) for keyword in node.keywords}
        is_blind = (
            name in ORDER_BLIND | DERIVING
            or (name in ORDERING and "key" not in keywords)
            or (name in ("list", "tuple", "map", "filter") and is_order_blind)
        )
        if name in ORDERING | {"sum"} and any(map(computes_values, node.args)):
            is_blind = False
        was_displayed = self.is_displayed
        self.is_displayed |= name in DISPLAYING
        arguments = [self.visit(argument, is_blind) for argument in node.args]
        self.is_displayed = was_displayed
        if name in FORMATTING and name not in self.flow.by_name:
            self.format(node, max([0, *arguments, *keywords.values()]))
            return 0
        callees = self.flow.by_name.get(name, [])
        result = max((self.enter(callee, arguments, keywords) for callee in callees), default=0)
        if name in ("set", "frozenset") and not owner:
            return SET
        if name == "defaultdict":  # `defaultdict(set)` is a container of sets
            return wrapped(getattr(a, "id", "") in ("set", "frozenset") for a in node.args)
        if name in DERIVING:
            is_unbound = getattr(owner, "id", "") in ("set", "frozenset")  # as in `set.union(a, b)`
            return max([receiver, is_unbound, *(arguments if name.endswith("copy") else ())])
        if owner and name in STORING | FETCHING | {"values", "items"}:
            return max(result, self.access_container(name, owner, receiver, arguments))
        # A class is assumed only to store its arguments; these two iterate over theirs.
        is_constructor = name[:1].isupper() and name not in ("Counter", "OrderedDict")
        if is_blind or callees or is_constructor:
            return result
        return wrapped([self.iterate(node, taint) for taint in arguments])

    def access_container(
        self, method: str, owner: ast.expr, taint: int, arguments: list[int]
    ) -> int:
        """Return the taint of the result of `owner.method(...)`, a method of a built-in container.

        `taint` is the container's, and `arguments` are the arguments' taints. A method that stores
        a set taints the container.
        """
        if method in ("values", "items"):
            # `items` adds a level, since each value is inside a (key, value) pair.
            return wrapped([taint]) if method == "items" else taint
        # Outside a loop, `setdefault(key, set()).add(x)` makes a set with only one order.
        if method in STORING and taint != SET and (method != "setdefault" or self.loops):
            self.store(owner, max(arguments, default=0))
        return self.iterate(owner, taint) if method in FETCHING else 0

    def enter(self, callee: Function, arguments: list[int], keywords: Taints) -> int:
        """Analyze a call with arguments of these taints, and return the taint of its result.

        The callee sees the caller's attribute taints, and its own are copied back.
        """
        names = callee.code.co_varnames[: callee.code.co_argcount]
        scope = callee.code.co_qualname.rpartition(".")[0]
        # A scope that ends in "<locals>" is a function, not a class. A method's `self` is skipped.
        is_method = bool(scope) and not scope.endswith(">") and len(names) > len(arguments)
        bound = dict(zip(names[is_method:], arguments, strict=False)) | keywords
        taints = attributes_in(self.taints) | {n: taint for n, taint in bound.items() if taint}
        result, attributes = self.flow.analyze(callee, taints, self.depth + 1)
        self.taints |= attributes
        return result

    def iterate(self, node: ast.expr, taint: int) -> int:
        """Report the iteration if it is over a set, and return the taint of the members."""
        if taint == SET:
            self.flow.places.append((self.function, node.lineno))
        return max(taint - 1, 0)

    def format(self, node: ast.expr, taint: int) -> None:
        """Report a text that shows a set, at any depth, unless it only goes to a log."""
        if taint and not self.is_displayed:
            self.iterate(node, SET)

    def assign(self, target: ast.expr, taint: int) -> None:
        """Give an assignment's target this taint. Unpacking a set is reported as an iteration."""
        match target:
            case ast.Name(id=name):
                self.taints[name] = taint
            case ast.Attribute(attr=name):
                self.taints[f".{name}"] = taint
            case ast.Subscript(value=container):
                self.store(container, taint)
            case ast.Tuple(elts=parts) | ast.List(elts=parts):
                # `(x,) = members` needs a single member, so it reveals no order.
                member = self.iterate(target, taint) if len(parts) > 1 else max(taint - 1, 0)
                for part in parts:
                    self.assign(part, member)

    def store(self, container: ast.expr, taint: int) -> None:
        """Record that a value with this taint is put into the expression `container`."""
        if taint:
            self.assign(container, wrapped([taint]))
