"""Find the source lines whose result may depend on a set order that the checker does not vary.

A set stored in a node or message is safe. A handler gets it as a view. But a constant set, or one
built during the call, has only Python's order. This static analysis follows those sets through
variables, attributes, containers and calls. It finds the called functions by name.

`taints.py` describes where a value has sets. Every use that is not blind is reported. Later,
`nodes/guards/explored_sets.py` drops the uses that the search runs in every order anyway.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Container, Iterable, Sequence
from copy import copy
from dataclasses import fields
from functools import cached_property
from itertools import zip_longest
from types import FunctionType
from typing import Any, NamedTuple, cast

from roamcheck.nodes.analysis.origins import Origin, is_roamcheck, module_origin
from roamcheck.nodes.analysis.set_usage import (
    SET_OPERATORS,
    called_name,
    classify_loop,
    free_names,
    is_broadcast,
    is_sending,
)
from roamcheck.nodes.analysis.syntax_trees import Def, Function
from roamcheck.nodes.analysis.usage import Iteration, Usage
from roamcheck.nodes.guards.reachability import Scan, defaults
from roamcheck.nodes.support.inspection import (
    closure_of,
    is_a,
    is_dataclass_type,
    is_module,
    is_routine,
    stored_attribute,
    tuple_fields,
)

from .blind_uses import (
    COMBINING,
    DISPLAYING,
    ORDER_BLIND,
    ORDERING,
    PASSING,
    BlindUses,
    Definitions,
    call_of,
    is_users,
    single_members,
)
from .taints import (
    ADDED,
    ANY_SET,
    BUILT,
    CLASS,
    CLEAN,
    EMPTY,
    FIRST,
    FIXED,
    ITERABLE,
    KEY,
    KEYS,
    MANY,
    MEMBER,
    NEW_SET,
    ONE,
    RESULT,
    SECOND,
    SENDS,
    STORED,
    SUBSET,
    TYPE,
    VALUE,
    VIEW,
    Taint,
    Taints,
    attributes_in,
    contents,
    followed,
    holds_set,
    is_set,
    joined,
    members_of,
    outside_objects,
    part_at,
    parts_of,
    renamed,
    taint_of,
    type_of,
    values_of,
    wrapped,
)

MAX_CALL_DEPTH = 12
# The depth limit for calls that get a set. It is higher than for other calls, because giving up
# causes a warning, even if the callee only adds to the set.
MAX_DEPTH_WITH_SET = 24
# The analysis stops after MAX_WORK units, since it analyzes a function once for each combination of
# taints, and their number can grow exponentially. Visiting an expression costs one unit, plus one
# for every PATHS_PER_WORK paths in its taint.
MAX_WORK = 500_000
PATHS_PER_WORK = 16
# These functions only compare or hash their arguments. Passing a set reveals no order, but passing
# a list made from a set does.
COMPARING = {"discard", "remove", "index", "count", "hash"}
FORMATTING = {"str", "repr", "ascii", "format", "dumps", "pformat"}
OPERATOR_METHODS = {
    ast.BitOr: "or",
    ast.BitAnd: "and",
    ast.BitXor: "xor",
    ast.Sub: "sub",
    ast.Add: "add",
}
# A pseudo keyword for the taint of a call's `*items` and `**table` arguments, which may go to any
# parameter.
SPREAD = "**"
SHALLOW_MODULES = ("itertools", "collections")
REVEALING = {"pop", "__iter__", "__repr__", "__str__", "__reduce__"}  # set methods that show order
ITERATING = {  # the built-in functions that begin to iterate at once
    **dict.fromkeys(("iter", "enumerate", "zip", "map", "filter"), Iteration.LOOP),
    **dict.fromkeys(("min", "max", "sum", "tuple", "join"), Iteration.LOOP),
    **dict.fromkeys(("list", "sorted"), Iteration.COPY),
}
DICTS = ("dict", "frozendict")
STORING = {"append", "appendleft", "add", "insert", "setdefault"}
FETCHING = {"get", "pop", "popleft", "setdefault"}


def makes_empty_set(node: ast.expr) -> bool:
    """Return whether a default makes empty sets, as `set()` and `lambda: defaultdict(set)` do."""
    match node:
        case ast.Lambda(_, inner) | ast.Call(ast.Name() as inner, []):
            return makes_empty_set(inner)
        case ast.Call(_, [inner]) if called_name(node) == "defaultdict":
            return makes_empty_set(inner)
    return isinstance(node, ast.Name) and node.id in ("set", "frozenset")


def may_be_unordered(taint: Taint) -> bool:
    return is_set(taint) or (ITERABLE,) in taint


def final_texts(node: ast.expr) -> list[ast.expr]:
    """Return the f-strings that an expression may evaluate to."""
    match node:
        case ast.BoolOp(_, [*_, last]):
            return final_texts(last)
        case ast.IfExp(_, body, orelse):
            return final_texts(body) + final_texts(orelse)
    return [node] if isinstance(node, ast.JoinedStr) else []


def field_names(kind: Any) -> Sequence[str]:
    """Return the fields of a dataclass or NamedTuple; none for anything else that code calls."""
    if not is_a(kind, type):
        kind = stored_attribute(kind, "__origin__")  # for an alias such as `Pair[int]`
    if not is_a(kind, type):
        return ()
    return [f.name for f in fields(kind)] if is_dataclass_type(kind) else tuple_fields(kind)


class SetUse(NamedTuple):
    """An expression that may reveal the order of a set."""

    function: Function
    first_line: int
    last_line: int
    form: Iteration | None = None  # None unless a built-in set is iterated right there


class OutOfWork(Exception):
    """The analysis has reached its limit, so any set may still be used in any way."""

    def __init__(self, function: Function) -> None:
        self.function = function


class SetFlow:
    """Finds the places where `functions` may iterate over a set whose order is not explored.

    * `scan` has the constants that the functions can reach.
    * `inputs` are nodes and messages, in the form in which handlers get them.
    * `properties` has the code objects of the property functions.
    * If `keeps_sets`, a stored set stays an ordinary set instead of becoming a view.
    * If `observes_sends`, the order of a broadcast's messages matters.
    * If not `follows_libraries`, calls made by library code are not entered. Resolved by name
      alone, `add` would lead to every class of a large library.
    """

    def __init__(
        self,
        functions: Sequence[Function],
        scan: Scan,
        inputs: Sequence[object],
        properties: Container[object],
        keeps_sets: bool,
        observes_sends: bool,
        follows_libraries: bool = True,
    ) -> None:
        self.follows_libraries = follows_libraries
        self.work_left = MAX_WORK
        self.properties = properties
        self.keeps_sets = keeps_sets
        self.definitions = Definitions(functions, scan.visited.values(), observes_sends)
        self.captured: dict[object, dict[str, object]] = {}  # defaults and closures, by code
        for value in scan.visited.values():
            if type(value) is FunctionType and id(value.__code__) in scan.code:
                self.captured.setdefault(value.__code__, {}).update(captured_by(value))
        self.kept: Taints = {}  # the taints of attributes at the start of any call
        for kind in self.definitions.classes:
            for name, value in vars(kind).items():
                if name not in field_names(kind) and name[:2] != "__":
                    self.add_attribute(f".{name}", value, None)
        for value in inputs:
            for step, part in contents(value):
                self.add_attribute(step, part, FIXED)
        # The results of `analyze`, by the function and the taints with which it was entered.
        self.summaries: dict[tuple[Function, object], tuple[Taint, Taints]] = {}
        self.places: dict[SetUse, None] = {}  # the findings
        # The lines with a test such as `type(x) is set`, which is false for a view.
        self.type_tests: dict[tuple[Function, int], None] = {}

    def add_attribute(self, name: str, value: object, leaf: str | None) -> None:
        self.definitions.attributes.append((name, value))
        if taint := taint_of(value, leaf):
            self.kept[name] = self.kept.get(name, CLEAN) | taint

    def keep(self, name: str, taint: Taint) -> None:
        """Record in `kept` that the attribute `name` was assigned a value with this taint.

        Later calls see a newly built set as a view, unless `keeps_sets`.
        """
        lasting = taint if self.keeps_sets else renamed(taint, BUILT, VIEW)
        kinds = (FIXED, BUILT, VIEW, EMPTY, CLASS, ITERABLE, *[KEYS] * self.keeps_sets)
        if paths := {path for path in lasting if path[-1] in kinds}:
            self.kept[name] = self.kept.get(name, CLEAN) | paths

    def passed(self, taints: Taints) -> Taints:
        """Return the attribute taints that a caller and its callee share.

        With `keeps_sets`, they share only the taint of what a call has put into its arguments
        (STORED). The other taints are in `kept`. Sharing them all would give a large library too
        many combinations to analyze.
        """
        if self.keeps_sets:
            return {STORED: taints[STORED]} if taints.get(STORED) else {}
        return attributes_in(taints)

    def find_uses(self, roots: Sequence[Function]) -> None:
        """Analyze `roots`, and add to `places` each use that may reveal a set's order.

        Raises OutOfWork after MAX_WORK units of work.
        """
        before = None
        while before != self.kept:  # ends, as `kept` only grows and paths are bounded
            before = dict(self.kept)
            self.summaries.clear()
            for function in roots:
                self.analyze(function, {}, 0)

    def analyze(self, function: Function, taints: Taints, depth: int) -> tuple[Taint, Taints]:
        """Return the taint of a function's result, and of the attributes after the call.

        `taints` are those of the parameters and attributes on entry.
        """
        key = function, frozenset(item for item in taints.items() if item[1])
        if key not in self.summaries:
            arguments = (taint for name, taint in taints.items() if not name.startswith("."))
            is_deep = depth >= MAX_CALL_DEPTH
            if is_deep and (depth == MAX_DEPTH_WITH_SET or not any(map(holds_set, arguments))):
                self.give_up(function, taints)
                return CLEAN, {}
            self.summaries[key] = CLEAN, {}  # for recursive calls
            body = Body(self, function, dict(taints), depth)
            body.visit_block(function.body)
            for closure in body.closures:  # it may capture variables that were assigned later
                body.visit_closure(closure)
            self.summaries[key] = body.result, attributes_in(body.taints)
        return self.summaries[key]

    def give_up(self, function: Function, taints: Taints) -> None:
        """Handle a call that is too deep to follow: report it if an argument holds a set.

        The taints of attributes are saved in `kept` instead. Every function is also analyzed on its
        own, and sees them there.
        """
        for name, taint in taints.items():
            if name.startswith("."):
                self.kept[name] = self.kept.get(name, CLEAN) | taint
            elif holds_set(taint):
                line = function.code.co_firstlineno
                self.places[SetUse(function, line, line)] = None


def captured_by(function: FunctionType) -> Iterable[tuple[str, object]]:
    """Yield the name and value of each default and closure variable."""
    yield from defaults(function)
    yield from closure_of(function).items()


class Body:
    """One pass over a function's syntax tree, which reports where it iterates over a set.

    `taints` has the current taint of each variable and ".attribute". `depth` counts the enclosing
    calls.
    """

    def __init__(self, flow: SetFlow, function: Function, taints: Taints, depth: int) -> None:
        self.flow = flow
        self.definitions = flow.definitions
        self.function = function
        self.taints = taints
        self.depth = depth
        is_followed = flow.follows_libraries or is_users(function)
        self.callees = flow.definitions.by_name if is_followed else {}
        self.result = CLEAN  # the joined taint of all values returned so far
        self.closures: dict[Def, None] = {}
        self.aliases: dict[str, list[str]] = {}  # for each variable, the other names of its value
        self.is_property = not depth and function.code in flow.properties
        # The f-strings that a property returns. Any text means a violation, so set order in it is
        # harmless.
        self.verdict_texts: list[ast.expr] = []
        self.singles: set[ast.expr] = set()  # sets that were just found to have one member
        self.is_displayed = False  # whether the current expression is an argument of a log call

    @cached_property
    def scope(self) -> dict[str, object]:
        classes = {"set": set, "frozenset": frozenset}
        return classes | self.function.scope() | self.flow.captured.get(self.function.code, {})

    @cached_property
    def uses(self) -> BlindUses:
        return BlindUses(self.definitions, self.function, self.scope)

    def report(self, node: Any, form: Iteration | None = None) -> None:
        if not self.uses.is_only_displayed(node):
            form = self.uses.iteration_of(node, form)
            self.flow.places[SetUse(self.function, node.lineno, node.end_lineno, form)] = None

    def compare(self, node: ast.expr, first: Taint, second: Taint) -> None:
        """Add a line to `type_tests` if it compares `type(...)` with the class `set`."""
        for one, other in ((first, second), (second, first)):
            if (TYPE,) in one and any(path[-1] == CLASS for path in other):
                self.flow.type_tests[self.function, node.lineno] = None

    def grow(self, taint: Taint, is_single: bool) -> None:
        """Count an addition to a set that may have begun empty, as in `defaultdict(set)`.

        The order of such a set matters only once it has two members. All these sets share one
        count, ADDED, since any two may be the same object.
        """
        if (EMPTY,) in taint:
            self.taints[ADDED] = ONE if is_single and not self.taints.get(ADDED) else ONE | MANY

    def current(self, taint: Taint) -> Taint:
        """Return `taint`, updated for additions to sets that began empty.

        Once such a set may have two members, its order matters, so it is marked BUILT too.
        """
        has_grown = self.flow.keeps_sets or self.taints.get(ADDED, CLEAN) >= MANY
        return taint | renamed(taint, EMPTY, BUILT) if has_grown else taint

    def visit_all(self, nodes: Iterable[ast.AST]) -> list[Taint]:
        return [self.visit(node) for node in nodes]

    def visit_block(self, statements: Sequence[ast.AST]) -> None:
        for statement, following in zip_longest(statements, statements[1:]):
            match statement, following:
                case ast.Assign([ast.Name()], ast.JoinedStr()), ast.Raise():
                    self.visit_error(statement.value)
                case ast.Assign([ast.Name(name) as target], value), ast.Expr(
                    ast.Call(ast.Attribute(ast.Name(owner), "sort"), [], keywords)
                ) if name == owner and (
                    type(value) is ast.ListComp or called_name(value) == "list"
                ):
                    call = call_of(ast.Name("sorted", ast.Load()), [value], value)
                    call.keywords = keywords
                    self.assign(target, self.visit(call))
                case _:
                    self.visit(statement)

    def visit_error(self, node: ast.expr) -> None:
        """Visit an expression that goes into an exception, if the user's code may read exceptions.

        Otherwise the expression only describes a failure, and the order of a set in it is harmless.
        """
        if is_users(self.function) and self.definitions.reads_errors:
            self.visit(node)

    def visit(self, node: ast.AST, is_blind: bool = False) -> Taint:
        """Return an expression's taint, and report a list of messages made in a set's order.

        An example is `[(peer, ping) for peer in peers]`. It is not reported if its use `is_blind`.
        """
        taint = self.visit_result(node, is_blind)
        self.flow.work_left -= 1 + len(taint) // PATHS_PER_WORK
        if self.flow.work_left < 0:
            raise OutOfWork(self.function)
        if (SENDS,) in taint and not is_blind:
            self.report(node)
        return taint - {(SENDS,)}

    def visit_result(self, node: ast.AST, is_blind: bool = False) -> Taint:
        """Return the taint of an expression that the handler may return.

        A handler may return its messages in a set's order. So unlike `visit`, this does not report
        them.
        """
        match node:
            case ast.stmt():
                self.visit_statement(node)
            case _ if node in self.singles:
                return wrapped(parts_of(self.visit_result(copy(node))))
            case ast.Name(name):
                taint = self.taints[name] if name in self.taints else taint_of(self.scope.get(name))
                if (SUBSET,) in taint and not is_blind:
                    self.report(node)
                return self.current(taint)
            case ast.Attribute(value, "__class__"):
                return type_of(self.visit(value))
            case ast.Attribute():
                return self.current(self.visit_attribute(node))
            case ast.Call():
                return self.current(self.visit_call(node, is_blind))
            case ast.Set(members):
                return NEW_SET | self.visit_display(members, is_blind=True)
            case ast.Tuple([first, second]) if ast.Starred not in (type(first), type(second)):
                pair = wrapped(self.visit(first), FIRST)
                taint = self.visit_result(second)  # a handler may return (node, sends)
                return pair | wrapped(taint - {(SENDS,)}, SECOND) | (taint & {(SENDS,)})
            case ast.List(members) | ast.Tuple(members):
                return self.visit_display(members, is_blind)
            case ast.SetComp() | ast.ListComp() | ast.DictComp() | ast.GeneratorExp():
                return self.visit_comprehension(node, is_blind)
            case ast.Dict(keys, values):
                taint = wrapped(joined(self.visit_all(filter(None, keys))), KEY)
                pairs = zip(keys, self.visit_all(values), strict=True)
                return taint | joined(wrapped(part, VALUE) if key else part for key, part in pairs)
            case ast.Starred(value):
                return self.iterate(node, self.visit(value), form=self.unpacking(node))
            case ast.Await(value):  # a call of `async def` already has the taint of its result
                return self.visit_result(value, is_blind)
            case ast.Yield(ast.expr() as value):
                taint = self.visit_result(value)
                self.result |= wrapped(taint) | (taint & {(SENDS,)})
            case ast.YieldFrom(value):
                taint = self.visit_result(value)
                self.result |= wrapped(self.iterate(value, taint)) | (taint & {(SENDS,)})
            case ast.Subscript(value, index):
                taint, key = self.visit_all([value, index])
                self.compare(node, key, followed(taint, KEY))
                if (CLASS,) in taint:  # `set[str]`
                    return taint
                if isinstance(index, ast.Slice):
                    return wrapped(parts_of(taint))
                item = self.enter_special("__getitem__", taint, [key])
                return item | part_at(taint, getattr(index, "value", None))
            case ast.BinOp(left, operator, right):
                return self.visit_operator(left, operator, right)
            case ast.JoinedStr() if node in self.verdict_texts:
                pass
            # Whatever gets a t-string is assumed to format its values.
            case ast.FormattedValue(value) | ast.Interpolation(value):
                self.format(value, self.visit(value))
            case ast.BoolOp(_, values):
                return joined(map(self.visit_result, values))
            case ast.IfExp(test, body, orelse):
                self.visit(test, is_blind=True)
                self.singles.update(single_members(test, body))
                return self.visit_result(body) | self.visit_result(orelse)
            case ast.Compare(left, [ast.In() | ast.NotIn()], [container]):
                self.compare(node, self.visit(left), self.visit(container, is_blind=True))
            case ast.Compare(left, _, others):
                self.compare(node, self.visit(left), joined(self.visit_all(others)))
            case ast.NamedExpr(target, value):
                self.assign(target, taint := self.visit(value))
                return taint
            case ast.Lambda(parameters, body):
                outer = self.taints
                self.taints = outer | self.visit_defaults(parameters)
                taint = self.visit(body)
                self.taints = outer | attributes_in(self.taints)
                return wrapped(taint, RESULT)
            case _:
                self.visit_all(ast.iter_child_nodes(node))
        return CLEAN

    def visit_display(self, members: Iterable[ast.expr], is_blind: bool) -> Taint:
        """Return the taint of a literal such as `[*a, b]`.

        If a part lists messages in a set's order (SENDS), so does the whole.
        """
        taint = CLEAN
        for member in members:
            if isinstance(member, ast.Starred):
                part = self.visit_result(member.value, is_blind)
                taint |= wrapped(self.iterate(member, part, is_blind, self.unpacking(member)))
            else:
                part = self.visit_result(member)
                taint |= wrapped(part - {(SENDS,)})
            taint |= part & {(SENDS,)}
        return taint

    def unpacking(self, node: ast.Starred) -> Iteration:
        """Return how `*members` takes the members. Mostly, Python copies them into a list."""
        match self.uses.parents.get(node):
            case ast.GeneratorExp() | ast.Call(_, [_]):
                return Iteration.LOOP
        return Iteration.UNPACK

    def visit_statement(self, node: ast.stmt) -> None:
        """Apply a statement's assignments to the taints, and visit its expressions."""
        match node:
            case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)) if len(targets) == len(values):
                for target, taint in zip(targets, [*map(self.visit_result, values)], strict=True):
                    self.assign(target, taint)
            case ast.Assign(targets, value):
                taint = self.visit_result(value)
                for target in targets:
                    self.assign(target, taint)
                    if isinstance(target, ast.Name) and isinstance(value, ast.Name):
                        self.aliases.setdefault(target.id, []).append(value.id)
                        self.aliases.setdefault(value.id, []).append(target.id)
            case ast.AnnAssign(target, _, value):
                if value is not None:
                    self.assign(target, self.visit_result(value))
            case ast.AugAssign(target, operator, value):
                self.assign(target, self.visit_operator(target, operator, value))
            case ast.For() | ast.AsyncFor() | ast.While():
                self.visit_loop(node)
            case ast.If(test, body, orelse):
                self.visit(test, is_blind=True)
                self.singles.update(single_members(test, body[0]))
                self.visit_branches([body, orelse])
            case ast.Try(body, handlers, orelse, finalbody):
                # An exception may skip any part of the body.
                for statement in body:
                    self.visit_branches([[statement], []])
                self.visit_branches([orelse, *(handler.body for handler in handlers)])
                self.visit_block(finalbody)
            case ast.Match(subject, cases):
                taint = self.visit(subject)
                for case in cases:
                    self.bind_pattern(case.pattern, taint)
                # The empty branch stands for no case matching.
                self.visit_branches([[], *([*filter(None, [c.guard]), *c.body] for c in cases)])
            case ast.Return(ast.expr() as value):
                self.verdict_texts = final_texts(value) if self.is_property else []
                taint = self.visit_result(value)
                self.result |= taint
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                self.closures[node] = None
                self.visit_closure(node)
            case ast.Assert(test):
                self.visit(test, is_blind=True)
            case ast.Raise(error):
                if error is not None:
                    self.visit_error(error)
            case _:
                self.visit_all(ast.iter_child_nodes(node))

    def visit_closure(self, node: Def) -> None:
        """Visit a nested function with the present taints of the variables that it captures."""
        inner = Body(
            self.flow, self.function, self.taints | self.visit_defaults(node.args), self.depth
        )
        inner.is_property = False
        inner.visit_block(node.body)
        self.taints[node.name] = wrapped(inner.result, RESULT)

    def visit_defaults(self, parameters: ast.arguments) -> Taints:
        positional = reversed([*parameters.posonlyargs, *parameters.args])
        pairs: list[tuple[ast.arg, ast.expr | None]] = [
            *zip(positional, reversed(parameters.defaults), strict=False),
            *zip(parameters.kwonlyargs, parameters.kw_defaults, strict=True),
        ]
        return {parameter.arg: self.visit(value) for parameter, value in pairs if value}

    def bind_pattern(self, pattern: ast.AST, taint: Taint) -> None:
        if name := getattr(pattern, "name", None):
            self.taints[name] = self.taints.get(name, CLEAN) | taint
        is_whole = isinstance(pattern, ast.MatchAs | ast.MatchOr)
        for part in ast.iter_child_nodes(pattern):
            self.bind_pattern(part, taint if is_whole else parts_of(taint))

    def visit_branches(self, branches: Iterable[Sequence[ast.AST]]) -> None:
        """Visit alternative blocks from the same taints, and join the taints after them."""
        before = self.taints
        after: Taints = {}
        for branch in branches:
            self.taints = dict(before)
            self.visit_block(branch)
            after |= {name: taint | after.get(name, CLEAN) for name, taint in self.taints.items()}
        self.taints = after

    def visit_loop(self, node: ast.For | ast.AsyncFor | ast.While) -> None:
        """Visit a loop repeatedly, until a pass leaves all taints unchanged."""
        before = None
        while before != self.taints:
            before = dict(self.taints)
            if isinstance(node, ast.While):
                self.visit(node.test, is_blind=True)
            else:
                source = self.visit_source(node.iter, node.target, is_blind=False)
                is_blind = (
                    may_be_unordered(source)
                    and isinstance(node, ast.For)
                    and self.is_blind_loop(node)
                )
                self.assign(node.target, self.iterate(node.iter, source, is_blind, Iteration.LOOP))
            self.visit_branches([node.body, node.orelse])
            self.taints |= {n: taint | self.taints.get(n, CLEAN) for n, taint in before.items()}

    def visit_source(self, source: ast.expr, target: ast.expr, is_blind: bool) -> Taint:
        """Return the taint of a loop's iterable. The caller decides whether to report the loop."""
        match source, target:
            case ast.Name(name), _ if (SUBSET,) in self.taints.get(name, CLEAN):
                return self.taints[name]
            # `combinations(s, k)` gives the same subsets in every order of `s`. Only the order
            # within each tuple varies, so mark the loop variable SUBSET and check its uses.
            case ast.Call(_, [members, size]), ast.Name() if called_name(source) == "combinations":
                taint, _ = self.visit_all([members, size])
                if is_set(taint) and "combinations" not in self.callees:
                    return NEW_SET | wrapped(wrapped(parts_of(taint)) | {(SUBSET,)})
        return self.visit(source, is_blind)

    def is_blind_loop(self, loop: ast.For) -> bool:
        """Return whether a loop only searches, counts or sends, so that its order cannot matter.

        A list that the loop fills with messages is marked as being in a set's order (SENDS).
        """
        member = ast.unparse(loop.target)
        statements = [each for each in loop.body if not self.uses.only_logs(each)]
        if all(self.uses.is_per_member(statement, member) for statement in statements):
            return member not in free_names(self.function.tree, without=loop)
        usage = classify_loop(loop, self.function.tree)
        parts = [part for statement in loop.body for part in ast.walk(statement)]
        calls = [
            p for p in parts if called_name(p) in self.definitions.by_name and not is_sending(p)
        ]
        if usage is Usage.UNKNOWN or any(map(self.definitions.has_effects, calls)):
            return False
        if not isinstance(usage, Usage):
            return self.is_property or not usage.returns_texts
        for part in parts:
            match part:
                case ast.AugAssign(owner, ast.BitOr()) | ast.Attribute(owner, "update"):
                    if not self.uses.is_any_set(owner, self.visit(owner)):  # a dict keeps the order
                        return False
                case _ if usage is Usage.FOLD:
                    pass
                case ast.AugAssign(ast.Name(name)) | ast.Attribute(
                    ast.Name(name), "append" | "extend"
                ):
                    self.taints[name] = self.taints.get(name, CLEAN) | {(SENDS,)}
                case ast.Yield():
                    self.result |= {(SENDS,)}
        return usage is Usage.FOLD or not self.definitions.observes_sends

    def visit_comprehension(self, node: Any, is_blind: bool) -> Taint:
        """Return a comprehension's taint. Its loop variables do not outlive it."""
        outer = dict(self.taints)
        taint = NEW_SET if isinstance(node, ast.SetComp) else CLEAN
        is_blind = (is_blind and not isinstance(node, ast.DictComp)) or bool(taint)
        for clause in node.generators:
            source = self.visit_source(clause.iter, clause.target, is_blind)
            is_innocent = is_blind or (is_set(source) and self.uses.is_blindly_consumed(node))
            if (
                may_be_unordered(source)
                and is_broadcast(node)
                and not self.definitions.observes_sends
            ):
                taint |= {(SENDS,)}
                is_innocent = True
            is_innocent = is_innocent and not (
                is_set(source) and self.definitions.has_effects(node)
            )
            self.assign(
                clause.target, self.iterate(clause.iter, source, is_innocent, Iteration.LOOP)
            )
            self.visit_all(clause.ifs)
        added = self.taints.get(ADDED)
        match node:
            case ast.DictComp(key, ast.expr() as value):
                taint |= wrapped(self.visit(key), KEY) | wrapped(self.visit(value), VALUE)
            case ast.DictComp(table):  # `{**table for ...}`
                taint |= self.visit(table)
            case _ if isinstance(node.elt, ast.Starred):
                taint |= self.visit_display([node.elt], is_blind)
            case _:
                taint |= wrapped(self.visit(node.elt))
        if self.taints.get(ADDED) != added:  # the addition repeats for each member
            self.taints[ADDED] = ONE | MANY
        self.taints = outer | attributes_in(self.taints)
        return taint

    def visit_operator(self, left: ast.expr, operator: ast.operator, right: ast.expr) -> Taint:
        """Return the taint of an operation's result, whether it is built in or the user's."""
        visit = self.visit_result if isinstance(operator, ast.Add) else self.visit
        first = visit(left)
        second = visit(right)
        taint = self.apply_operator(first, operator, right, second)
        if (name := OPERATOR_METHODS.get(type(operator))) and not first & ANY_SET:
            for method in (f"__{name}__", f"__i{name}__"):
                taint |= self.enter_special(method, first, [second])
        return taint

    def apply_operator(
        self, first: Taint, operator: ast.operator, right: ast.expr, second: Taint
    ) -> Taint:
        if isinstance(operator, ast.Add):  # `items += members` iterates over the members
            return first | wrapped(self.iterate(right, second)) | (second & {(SENDS,)})
        if isinstance(operator, ast.Mod):
            self.format(right, second)
        if not isinstance(operator, SET_OPERATORS):
            return first | second if isinstance(operator, ast.Mult) else CLEAN
        if (KEYS,) in first | second:
            return NEW_SET
        if isinstance(operator, ast.BitOr | ast.BitXor):
            match right:
                case ast.Set([member]):
                    self.grow(first, is_single=not isinstance(member, ast.Starred))
                case _:
                    self.grow(first, is_single=False)
        # The result has the class of the left operand, so one derived from a view is a view.
        return self.current(first) | {path for path in second if path[0] in (MEMBER, KEY, VALUE)}

    def visit_attribute(self, node: ast.Attribute) -> Taint:
        """Return the taint of an attribute's stored value, and of any property so named."""
        name = f".{node.attr}"
        owner = self.visit(node.value)
        if node.attr in ("add", "update"):  # the bound method may be called any number of times
            self.grow(owner, is_single=False)
        if node.attr in REVEALING:
            self.iterate(node, owner)
        taint = followed(owner, name) | wrapped(
            owner & ANY_SET if node.attr in COMBINING else CLEAN, RESULT
        )
        # `set.union(x)` and the like return a plain set, even if `x` is a view.
        if (CLASS,) in owner and node.attr in COMBINING | {"copy"}:
            taint |= wrapped(NEW_SET, RESULT)
        if (module := self.resolve(node.value)) is not None and is_module(module):
            return taint_of(vars(module).get(node.attr))
        for function in self.callees.get(node.attr, ()):
            for decorator in getattr(function.tree, "decorator_list", ()):
                if ast.unparse(decorator).endswith("property"):
                    taint |= self.enter(function, owner, [], {})
        return taint | self.taints.get(name, CLEAN) | self.flow.kept.get(name, CLEAN)

    def resolve(self, node: ast.expr) -> object:
        """Return the constant that a name, or an attribute of a module, refers to; or None."""
        if isinstance(node, ast.Attribute):
            owner = self.resolve(node.value)
            return vars(owner).get(node.attr) if is_module(owner) else None
        return self.scope.get(node.id) if isinstance(node, ast.Name) else None

    def visit_call(self, node: ast.Call, is_blind: bool) -> Taint:
        """Return the taint of a call's result, and report the sets that the call may iterate over.

        The callee is known only by name, so every analyzed function of that name is entered. An
        unknown function is assumed to iterate over its arguments, at any depth.
        """
        name = called_name(node)
        owner = node.func.value if isinstance(node.func, ast.Attribute) else None
        receiver = self.visit_result(owner) if owner else CLEAN
        is_unbound = (CLASS,) in receiver and name not in COMBINING | {"copy"}
        if is_unbound and name in ("pop", "__iter__") and not is_blind:
            self.report(node)  # `set.pop(s)` bypasses a view's own method
        if is_unbound and node.args and type(node.args[0]) is not ast.Starred:
            method = ast.Attribute(node.args[0], name, ast.Load())  # `set.pop(s)` is `s.pop()`
            return self.visit_call(call_of(method, node.args[1:], node), is_blind)
        if name in REVEALING - FETCHING:
            self.iterate(node, receiver, is_blind)
        if (SENDS,) in receiver and name not in ("append", "extend"):
            self.report(node)
        returned = followed(self.visit(node.func) if not owner or not receiver else CLEAN, RESULT)
        callees = self.callees.get(name, [])
        kind = self.resolve(node.func)
        module = stored_attribute(kind, "__module__", "")
        is_standard = callable(kind) and module_origin(module) is Origin.STANDARD
        if is_standard or self.uses.calls_logger(node):
            callees = []
        if module == "asyncio.tasks" and name in ("wait", "as_completed"):
            for argument in (*node.args, *(keyword.value for keyword in node.keywords)):
                self.visit(argument, is_blind=True)  # these functions make a set of it anyway
            return CLEAN
        if kind is cast and node.args:
            return self.visit_result(node.args[-1], is_blind)
        if module == "_operator" and len(node.args) == 2:
            for operator, word in OPERATOR_METHODS.items():
                if name.rstrip("_") == word:
                    return self.visit_operator(node.args[0], operator(), node.args[1])
        is_set_method = owner is not None and self.uses.is_any_set(owner, receiver)
        if name in ("add", "update", "union") or name.startswith("symmetric_difference"):
            self.grow(receiver, is_single=name == "add")
        # Treat the callee as a built-in only if its name cannot refer to a user's function.
        is_known = is_set_method or not callees or (not owner and name not in self.scope)
        is_blind = is_known and self.uses.is_blind_call(node, is_blind, is_set_method)
        is_blind |= is_set(returned) or (is_known and self.uses.is_blindly_consumed(node))
        was_displayed = self.is_displayed
        self.is_displayed |= is_known and name in DISPLAYING
        passes_sends = name in ("Change", "list", "tuple", "extend")
        visit = self.visit_result if passes_sends else self.visit
        arguments = [  # only the receivers of a broadcast may come in any order, not its message
            visit(argument, is_blind and not (position and name == "broadcast"))
            for position, argument in enumerate(node.args)
        ]
        keywords = {k.arg: visit(k.value) for k in node.keywords if k.arg}
        spread = [values_of(visit(k.value)) for k in node.keywords if not k.arg]
        starred = [i for i, argument in enumerate(node.args) if type(argument) is ast.Starred]
        if rest := joined([*spread, *arguments[min(starred, default=len(arguments)) :]]):
            keywords[SPREAD] = rest
        self.is_displayed = was_displayed
        given = joined([*arguments, *keywords.values()])
        if name == "type" and not owner:
            return type_of(given)
        if name in FORMATTING and not callees:
            self.format(node, given)
            return CLEAN
        if name in ("replace", "_replace") or field_names(kind) or name == "Change":
            base = arguments[0] if name == "replace" and arguments else receiver
            values = dict(zip(field_names(kind), arguments, strict=False)) | keywords
            if rest := values.pop(SPREAD, CLEAN):
                values |= {field: values.get(field, CLEAN) | rest for field in field_names(kind)}
                base |= wrapped(rest)
            return (
                self.construct(kind, base, {} if name == "Change" else values, callees) | returned
            )
        entered = joined(self.enter(callee, receiver, arguments, keywords) for callee in callees)
        result = returned | entered
        if not callees and not owner and name not in vars(builtins) and not is_routine(kind):
            result |= self.enter_special("__call__", CLEAN, arguments)
        if callees and (stored := self.taints.pop(STORED, CLEAN)):
            for argument in node.args:
                self.store(argument, stored)
        if is_set(returned):  # `set(...)`, or a subclass
            return result | wrapped(parts_of(given))
        if name in COMBINING | {"copy", "deepcopy"}:
            is_unbound = owner is None or (not receiver and self.resolve(owner) is not None)
            if (CLASS,) in receiver:  # `set.union(*sets)`
                return NEW_SET | wrapped(parts_of(given))
            return result | receiver | (given if is_unbound else CLEAN)
        if owner and callees and self.uses.has_own_method(owner, name):
            return result
        if owner and name in STORING | FETCHING | {"values", "items", "keys", "extend", "update"}:
            if name == "update":
                self.store(owner, wrapped(joined(keywords.values()), VALUE))
            return result | self.access_container(node, owner, receiver, arguments, is_blind)
        if name in ("send", "broadcast") and arguments and not callees:
            self.iterate(node, arguments[0], is_blind)  # the receiver gets views of the message
            return result
        if callees or name in ORDER_BLIND - {"choose"} | COMPARING:
            return result
        if name == "getattr":
            self.iterate(node, joined(arguments[:1]))  # the method may be `pop`
            return parts_of(given) | joined(attributes_in(self.taints).values()) | given
        if self.flow.keeps_sets and type(kind) is FunctionType and is_roamcheck(kind):
            # The checker's functions never read the user's fields, whose taints are in `kept`.
            given = outside_objects(given)
        # An unknown function may call its arguments, and return their parts in any shape.
        is_shallow = (  # the callee iterates over its arguments, but not over their members
            name in ("join", "reduce")
            or (not owner and name in vars(builtins))
            or (name != "starmap" and module in SHALLOW_MODULES)
        )
        is_builtin = (not owner and kind is None) or isinstance(owner, ast.Constant)  # or `join`
        form = ITERATING.get(name) if is_builtin else None
        self.iterate(node, joined(arguments) if name in DICTS else given, is_blind, form)
        # Sets are only partially ordered, so a sorted list of sets still shows its input's order.
        compares_sets = name in ORDERING and members_of(given) & ANY_SET
        # Ignore the sets inside objects such as a web application, unless `follows_libraries`. The
        # user cannot sort those sets, and an asyncio program's verdict already says that only one
        # order is tried.
        held = given if self.flow.follows_libraries else outside_objects(given)
        if (compares_sets and is_set(given)) or (holds_set(held) and not (is_blind or is_shallow)):
            self.report(node)
        gets_keys = name in PASSING | ORDERING | {"enumerate", "zip", "reversed"}
        members = members_of(given) if gets_keys else parts_of(given)
        parts = followed(given, RESULT) | values_of(receiver)
        if name != "map" or owner:  # `map` gives only what its function returns
            parts |= members
        if name == "defaultdict" and node.args:
            # The factory of a defaultdict makes ordinary sets, not views, in later calls too.
            made = self.visit(call_of(node.args[0], [], node))
            parts |= renamed(made, BUILT, EMPTY if makes_empty_set(node.args[0]) else FIXED)
            return wrapped(parts | parts_of(parts_of(joined(arguments[1:]))), VALUE)
        parts |= self.visit_callbacks(node, members)
        if name in ("next", "min", "max", "choose", "reduce", "sum"):
            return result | parts
        if name == "enumerate":
            return wrapped(wrapped(parts, SECOND))
        if name in ("zip", "product", "combinations", "permutations", "pairwise"):
            return wrapped(wrapped(parts))
        if name in DICTS:
            parts |= parts_of(parts) | joined(keywords.values())
        return result | wrapped(parts) | (given & {(SENDS,)})

    def visit_callbacks(self, node: ast.Call, members: Taint) -> Taint:
        """Visit the functions that a call such as `map` applies to members with this taint."""
        callbacks = [keyword.value for keyword in node.keywords if keyword.arg == "key"]
        callbacks += [argument for argument in node.args if isinstance(argument, ast.Lambda)]
        callbacks += node.args[:1] if called_name(node) in ("map", "filter", "reduce") else ()
        outer = self.taints
        result = CLEAN
        for callback in callbacks if members else ():
            if isinstance(callback, ast.Lambda):
                self.taints = outer | {parameter.arg: members for parameter in callback.args.args}
                result |= self.visit(callback.body)
            else:
                self.taints = outer | {MEMBER: members}
                count = 2 if called_name(node) == "reduce" else 1
                result |= self.visit(
                    call_of(callback, [ast.Name(MEMBER, ast.Load())] * count, node)
                )
        self.taints = outer
        return CLEAN if called_name(node) in ORDERING | {"filter"} else result

    def construct(
        self, kind: Any, base: Taint, values: Taints, callees: Iterable[Function]
    ) -> Taint:
        """Return the taint of a new record, such as a dataclass, whose fields have taints `values`.

        The other fields keep their taints from `base`, as in `replace`.
        """
        if is_a(kind, type) and is_dataclass_type(kind):
            for field in fields(kind):
                default = taint_of(field.default) | followed(
                    taint_of(field.default_factory), RESULT
                )
                values.setdefault(field.name, default)
        taint = frozenset(path for path in base if path[0][1:] not in values)
        for name, value in values.items():
            self.flow.keep(f".{name}", value)
            taint |= wrapped(value, f".{name}")
        for callee in callees:
            self.enter(callee, taint, [], {})
        return taint

    def access_container(
        self, node: ast.Call, owner: ast.expr, taint: Taint, arguments: list[Taint], is_blind: bool
    ) -> Taint:
        """Return the taint of a method call on the container `owner`, whose own taint is
        `taint`.
        """
        method = called_name(node)
        given = joined(arguments)
        if method == "values":
            return wrapped(values_of(taint))
        keys = followed(taint, KEY)
        if method == "keys":
            return wrapped(keys) | {(KEYS,)}
        if method == "items":
            return wrapped(wrapped(keys, FIRST) | wrapped(values_of(taint), SECOND)) | {(KEYS,)}
        if method in ("extend", "update"):
            members = wrapped(self.iterate(node, given, is_blind))
            self.store(owner, members | {path for path in given if path[0] in (VALUE, SENDS)})
        elif method not in FETCHING:
            self.store(owner, wrapped(given))
        if method not in FETCHING:
            return CLEAN
        key, default = joined(arguments[:1]), joined(arguments[1:])
        self.compare(node, key, keys)
        if default and makes_empty_set(node.args[1]):
            default = renamed(default, BUILT, EMPTY)
        if method == "setdefault":
            self.store(owner, wrapped(key, KEY) | wrapped(default, VALUE))
        self.iterate(owner, taint, form=Iteration.POP if method == "pop" else None)
        return part_at(taint, None) | default

    def enter(
        self, callee: Function, receiver: Taint, arguments: list[Taint], keywords: Taints
    ) -> Taint:
        """Analyze a call whose arguments have the given taints, and return its result's taint.

        The callee starts with the caller's attribute taints, and its changes are copied back.
        """
        parameters = callee.tree.args
        names = [parameter.arg for parameter in (*parameters.posonlyargs, *parameters.args)]
        if names[:1] in (["self"], ["cls"]):
            arguments = [receiver, *arguments]
        bound = dict(zip(names, arguments, strict=False)) | keywords
        if rest := bound.pop(SPREAD, CLEAN):
            for name in {*names, *(p.arg for p in parameters.kwonlyargs)} - {"self", "cls"}:
                bound[name] = bound.get(name, CLEAN) | rest
        if parameters.vararg:
            bound[parameters.vararg.arg] = wrapped(joined(arguments[len(names) :]) | rest)
        if parameters.kwarg:
            bound[parameters.kwarg.arg] = wrapped(joined(keywords.values()))
        taints = self.flow.passed(self.taints) | {n: taint for n, taint in bound.items() if taint}
        result, attributes = self.flow.analyze(callee, taints, self.depth + 1)
        self.taints |= self.flow.passed(attributes)
        return result

    def enter_special(self, method: str, receiver: Taint, arguments: list[Taint]) -> Taint:
        """Return the taint of an implicit call of a user's method, such as `__iter__`."""
        callees = filter(is_users, self.callees.get(method, ()))
        return joined(self.enter(callee, receiver, arguments, {}) for callee in callees)

    def iterate(
        self, node: ast.AST, taint: Taint, is_blind: bool = False, form: Iteration | None = None
    ) -> Taint:
        """Report the iteration if it is over a set, and return the taint of the members."""
        if is_set(taint) and not is_blind:
            may_be_subclass = (FIXED,) in taint and self.definitions.has_set_subclass
            self.report(node, None if may_be_subclass or (SUBSET,) in taint else form)
        if (ITERABLE,) in taint and not is_blind:
            taint |= self.enter_special("__iter__", taint, [])
            if (SENDS,) in taint or is_set(taint):
                self.report(node)
        return members_of(taint)

    def format(self, node: ast.expr, taint: Taint) -> None:
        """Report a text that shows a set, at any depth, unless it only goes to a log."""
        if holds_set(taint) and not self.is_displayed:
            self.report(node)

    def assign(self, target: ast.expr, taint: Taint) -> None:
        """Give an assignment's target this taint. Unpacking a set is reported as an iteration."""
        match target:
            case ast.Name(name):
                self.taints[name] = taint
                return
            case ast.Attribute(_, name):
                self.taints[f".{name}"] = taint
                self.flow.keep(f".{name}", taint)
            case ast.Subscript(container, index):
                step = VALUE if followed(self.visit_result(container), VALUE) else MEMBER
                self.store(container, wrapped(taint, step) | wrapped(self.visit(index), KEY))
            case ast.Starred(value):
                self.assign(value, wrapped(taint))
            case ast.Tuple(parts) | ast.List(parts):
                # `(x,) = members` needs a single member, so it reveals no order.
                is_single = len(parts) == 1 and not isinstance(parts[0], ast.Starred)
                member = self.iterate(target, taint, is_single, Iteration.LOOP)
                if (SENDS,) in taint and len(parts) == 2:  # as in `node, sends = self.step()`
                    self.assign(parts[0], member)
                    self.assign(parts[1], member | {(SENDS,)})
                    return
                for position, part in enumerate(parts):
                    is_pair = len(parts) == 2 and not isinstance(part, ast.Starred)
                    self.assign(part, part_at(taint, position) if is_pair else member)
        if (SENDS,) in taint:
            self.report(target)

    def store(self, container: ast.expr, taint: Taint) -> None:
        """Add to the taint of a container that is changed in place."""
        if taint:
            self.assign(container, self.visit_result(container) | taint)
        if taint and isinstance(container, ast.Name):
            if container.id in (parameter.arg for parameter in self.function.tree.args.args):
                self.taints[STORED] = self.taints.get(STORED, CLEAN) | taint
            for alias in self.aliases.get(container.id, ()):
                self.taints[alias] = self.taints.get(alias, CLEAN) | taint
