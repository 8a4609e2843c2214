"""Decide from the source whether the iteration order of a set can matter to the running code.

The checker reruns code in every order of its sets, but skips the orders that this module finds
irrelevant. So verdicts rest on it: a wrong `Usage.FREE` can hide a violation. If the source is
missing or not recognized, every order is tried.

For a call such as `max(members)`, the source alone does not prove that order is irrelevant: `max`
returns the first of equal values, a sum of floats rounds, and `any` may stop before a member that
raises. So the call's inputs are computed in advance, and inspected.
"""

from __future__ import annotations

import ast
import builtins
import linecache
from collections.abc import Iterator, Sequence
from dis import get_instructions, opmap
from functools import lru_cache
from itertools import islice, pairwise
from types import CodeType, FrameType, ModuleType
from typing import Any, NamedTuple

from roamcheck.nodes import module_roles as roles

from .origins import Origin, origin_of, top_level
from .plain_values import SCALARS, Evaluator, NotPlain, plain, shallow
from .syntax_trees import Def, parse
from .usage import Usage

GET_ITER = opmap["GET_ITER"]
OPERATIONS = (opmap["BINARY_OP"], opmap["COMPARE_OP"])
AGGREGATES = {"sorted", "min", "max", "sum", "any", "all", "set", "frozenset"}
SET_OPERATORS = (ast.BitOr, ast.BitAnd, ast.BitXor, ast.Sub)
# The names of built-in functions and methods, and of a node's methods, that have side effects.
MUTATORS = (
    {"append", "appendleft", "extend", "extendleft", "insert", "add", "update", "setdefault"}
    | {"pop", "popleft", "popitem", "remove", "discard", "clear", "sort", "reverse", "rotate"}
    | {"difference_update", "intersection_update", "symmetric_difference_update", "subtract"}
    | {"next", "setattr", "delattr", "heappush", "heappop", "insort", "write", "put"}
    | {"send", "broadcast", "note", "open", "close", "set_timer", "cancel_timer"}
    | {"create_task", "ensure_future", "put_nowait", "get_nowait", "set_result", "cancel"}
)
LOG_METHODS = {"debug", "info", "warning", "warn", "error", "exception", "critical", "log"}
LOG_PACKAGES = {"logging", "structlog", "loguru"}
# Functions that only turn their arguments into a text, or a container with the same members.
SHOWING = {"str", "repr", "format", "join", "dumps", "pformat", "list", "tuple", "sorted", "len"}
Parents = dict[ast.AST, ast.AST]
Comprehension = ast.GeneratorExp | ast.ListComp | ast.SetComp


class Aggregate(NamedTuple):
    """A call such as `max(members)` or `max(f(m) for m in members)`, or a set comprehension."""

    function: str  # "" for a set comprehension
    comprehension: Comprehension | None


class Search(NamedTuple):
    """A loop that only looks for a member, like `any`."""

    returns_texts: bool  # whether it returns a string, which may name the member found


def usage_in(frame: FrameType, members: Sequence[Any], is_property: bool) -> Usage:
    """Classify how the instruction that `frame` is executing uses a set with these members."""
    usage = usage_at(frame.f_code, frame.f_code.co_filename, frame.f_lasti)
    if usage in (Usage.UNKNOWN, Usage.FOLD) and is_only_displayed(frame):
        return Usage.FREE
    is_simple_loop = isinstance(usage, Search) or usage in (Usage.SENDING, Usage.FOLD)
    if is_simple_loop and not has_real_loggers(frame, (ast.For,)):
        return Usage.UNKNOWN
    if isinstance(usage, Usage):
        return usage
    # A property (a condition being checked) has no side effects. When it searches a set, the order
    # only decides whether it hits an exception first. That affects the verdict only if the property
    # catches the exception.
    is_pure = is_property and not may_catch(frame)
    if isinstance(usage, Search):
        # Any string that the property itself returns means "violated", whichever member it names.
        if usage.returns_texts and not (is_property and returns_verdict(frame)):
            return Usage.UNKNOWN
        return Usage.FREE if is_pure else Usage.FOLD
    if usage.function == "dict":
        is_free = "dict" not in frame.f_globals and has_distinct_keys(members)
        return Usage.FREE if is_free else Usage.UNKNOWN
    is_built_in = usage.function not in frame.f_globals
    if is_pure and is_built_in and usage.function in ("any", "all"):
        return Usage.FREE
    try:
        return Usage.FREE if is_order_free(usage, Evaluator(frame), members) else Usage.UNKNOWN
    except Exception:  # not recognized, or an error that some orders may not reach
        builds_set = is_built_in and usage.function in ("set", "frozenset", "")
        return Usage.FREE if is_pure and builds_set else Usage.FOLD


def has_distinct_keys(pairs: Sequence[Any]) -> bool:
    """Return whether `dict(pairs)` has the same entries in every order."""
    try:
        keys = {plain(key) for key, _ in map(tuple.__iter__, map(shallow, pairs))}
    except NotPlain, TypeError, ValueError:
        return False
    return len(keys) == len(pairs)


def is_outermost(frame: FrameType) -> bool:
    """Return whether the checker has called this frame."""
    return frame.f_back is None or origin_of(frame.f_back.f_globals) is Origin.CHECKER


def returns_verdict(frame: FrameType) -> bool:
    """Return whether the checker takes this frame's result as the verdict of a property.

    The function given to `acyclic` does not count: it returns node names.
    """
    caller = frame.f_back and frame.f_back.f_globals.get("__name__")
    return is_outermost(frame) and caller != roles.ACYCLIC


def may_catch(frame: FrameType) -> bool:
    """Return whether a `try` or `with` may catch an exception before it reaches the checker."""
    while not catches(frame.f_code):
        if frame.f_back is None or is_outermost(frame):
            return False
        frame = frame.f_back
    return True


@lru_cache(4096)
def catches(code: CodeType) -> bool:
    return any(step.opname == "PUSH_EXC_INFO" for step in get_instructions(code))


def is_order_free(aggregate: Aggregate, evaluator: Evaluator, members: Sequence[Any]) -> bool:
    """Return whether the aggregate gives the same result in all orders. `evaluator` may raise."""
    function, comprehension = aggregate
    # A variable of the user's may hide the built-in.
    if function and evaluator.lookup(function) is not getattr(builtins, function):
        return False
    values = members if comprehension is None else produced(comprehension, evaluator, members)
    if function in ("any", "all"):
        return all(shallow(value) is value for value in values)
    if function == "sum":
        return {*map(type, values)} <= {int, bool}
    if function in ("sorted", "min", "max"):
        # A sort compares all neighbours, so it raises if any two values cannot be compared.
        ordered = sorted(map(sortable, values))
        return all(low < high or is_same(low, high) for low, high in pairwise(ordered))
    # The aggregate builds a set, which keeps the first of equal values. Order cannot matter if all
    # values come from `members`, since no two of those are equal.
    if {*map(id, values)} <= {*map(id, members)}:
        return True
    kept: dict[Any, Any] = {}
    return all(is_same(kept.setdefault(plain(value), value), value) for value in values)


def produced(node: Comprehension, evaluator: Evaluator, members: Sequence[Any]) -> list[Any]:
    """Return the values of a comprehension whose only loop is over `members`."""
    (loop,) = node.generators
    values = []
    for member in members:
        evaluator.bind(loop.target, member)
        if all(map(evaluator.is_true, loop.ifs)):
            values.append(evaluator.value(node.elt))
    return values


def sortable(value: Any) -> Any:
    """Return `value` if sorting it cannot run a user's `__lt__`. Otherwise raise NotPlain."""
    kind: Any = type(value)
    if kind in SCALARS or (kind is tuple and all(type(part) in SCALARS for part in value)):
        return value
    if issubclass(kind, tuple):
        for part in tuple.__iter__(shallow(value)):
            sortable(part)
        return value
    is_unordered = all(getattr(kind, name) is vars(object)[name] for name in ("__lt__", "__gt__"))
    return value if is_unordered else plain(value)


def is_same(first: Any, second: Any) -> bool:
    """Return whether two values are interchangeable, unlike 1 and True, or 0.0 and -0.0."""
    if first is second:
        return True
    if type(first) is not type(second):
        return False
    if isinstance(first, tuple):
        return len(first) == len(second) and all(map(is_same, first, second))
    return type(first) in SCALARS and repr(first) == repr(second)


def is_only_displayed(frame: FrameType) -> bool:
    """Return whether the value that `frame` is computing from a set is only logged or printed."""
    if top_level(str(frame.f_globals.get("__name__"))) in LOG_PACKAGES:
        return origin_of(frame.f_globals) is Origin.DIAGNOSTIC
    call = display_at(frame.f_code, frame.f_code.co_filename, frame.f_lasti)
    if call is None:
        # The `__repr__` of a message or a dataclass passes the text on to its caller.
        is_repr = frame.f_code.co_name == "__repr__" and frame.f_code.co_filename == "<string>"
        is_passing = is_repr or frame.f_globals.get("__name__") in ("dataclasses", "reprlib")
        return is_passing and frame.f_back is not None and is_only_displayed(frame.f_back)
    return is_display(call, frame)


def has_real_loggers(frame: FrameType, kinds: tuple[type, ...]) -> bool:
    """Return whether the calls that look like logging in the running statements really log.

    `kinds` selects the enclosing statements, such as `ast.For`. The source alone cannot tell:
    `self.topology.info(peer)` may store `peer`.
    """
    calls = apparent_logs(frame.f_code, frame.f_code.co_filename, frame.f_lasti, kinds)
    return all(is_display(call, frame) for call in calls)


@lru_cache(4096)
def apparent_logs(code: CodeType, file: str, offset: int, kinds: tuple[type, ...]) -> list[Any]:
    parts: list[ast.AST] = []
    for node, parents in syntax_at(code, offset):
        while node in parents and not isinstance(node, Def):
            if isinstance(node, kinds):
                parts += ast.walk(node)
            node = parents[node]
    return [part.value for part in parts if isinstance(part, ast.Expr) and is_logging(part)]


def is_display(call: ast.Call, frame: FrameType) -> bool:
    """Return whether a call is known to go to a logger, or to `print`."""
    evaluator = Evaluator(frame)
    try:
        if isinstance(call.func, ast.Attribute):
            return is_logger(call.func.value, evaluator)
        return evaluator.value(call.func) is print
    except Exception:  # not recognized
        return False


def is_logger(node: ast.expr, evaluator: Evaluator) -> bool:
    """Return whether an expression gives a logger. Raises what `evaluator` does."""
    match node:
        case ast.Call(ast.Attribute(owner, "getLogger" | "getChild" | "get_logger" | "bind")):
            return is_logger(owner, evaluator)
    return is_of_log_package(evaluator.value(node))


def is_of_log_package(value: Any) -> bool:
    kind = type(value)
    modules = [value.__name__] if kind is ModuleType else [c.__module__ for c in kind.__mro__]
    return not LOG_PACKAGES.isdisjoint(map(top_level, modules))


@lru_cache(4096)
def display_at(code: CodeType, file: str, offset: int) -> ast.Call | None:
    """Return the log or `print` call that only shows the value at a bytecode offset, or None."""
    calls = (display_of(node, parents) for node, parents in syntax_at(code, offset))
    return next(filter(None, calls), None)


def display_of(node: ast.AST, parents: Parents) -> ast.Call | None:
    """Return the call, such as `log.info(...)`, that only displays `node`'s value, or None."""
    while node in parents:
        parent = parents[node]
        if isinstance(node, ast.Call) and isinstance(parent, ast.Expr):
            # With `print(text, file=buffer)`, the text may be kept.
            files = {ast.unparse(k.value) for k in node.keywords if k.arg == "file"}
            is_print = called_name(node) == "print" and files <= {"sys.stdout", "sys.stderr"}
            return node if is_print or called_name(node) in LOG_METHODS else None
        if not only_shows(node):
            break
        node = parent
    return None


def only_shows(node: ast.AST) -> bool:
    """Return whether an expression only formats or repackages its operands, without effects."""
    match node:
        case ast.Call(ast.Name("map"), [ast.Name("str" | "repr"), _]):
            return True
        case ast.Call():
            return called_name(node) in SHOWING and not has_effects(node)
        case ast.ListComp() | ast.GeneratorExp():
            calls = (part for part in ast.walk(node) if isinstance(part, ast.Call))
            return all(map(only_shows, calls)) and not has_effects(node)
        case ast.BoolOp(_, [first, ast.Constant()]):  # `text or "none"`
            return only_shows(first)
    texts = ast.JoinedStr | ast.FormattedValue | ast.TemplateStr | ast.Interpolation | ast.BinOp
    containers = ast.Dict | ast.List | ast.Tuple | ast.Starred | ast.keyword | ast.comprehension
    return isinstance(node, texts | containers | ast.Name | ast.Attribute)


@lru_cache(8)
def parents_in(source: str) -> Parents:
    """Parse a file's source, and map each syntax node to its parent."""
    nodes = ast.walk(parse(source))
    return {child: node for node in nodes for child in ast.iter_child_nodes(node)}


def syntax_at(code: CodeType, offset: int) -> Iterator[tuple[ast.AST, Parents]]:
    """Yield the expressions and loops at a bytecode offset, each with its file's parent map."""
    parents = parents_in("".join(linecache.getlines(code.co_filename)))
    position = next(islice(code.co_positions(), offset // 2, None))  # one position per two bytes
    for node in parents:
        if not isinstance(node, ast.expr | ast.For):
            continue
        if position == (node.lineno, node.end_lineno, node.col_offset, node.end_col_offset):
            yield node, parents


@lru_cache(4096)
def usage_at(code: CodeType, file: str, offset: int) -> Usage | Aggregate | Search:
    """Classify the set iteration at a bytecode offset, from the source text at that position.

    `file` only completes the cache key, since code objects from different files can be equal.
    """
    starts_loop = code.co_code[offset] == GET_ITER
    if code.co_code[offset] == opmap["CALL"]:
        # A generator expression starts its loop in the call that creates it.
        starts_loop = any(isinstance(node, ast.GeneratorExp) for node, _ in syntax_at(code, offset))
    for node, parents in syntax_at(code, offset):
        parent = parents[node]
        # The operator of a dict's view iterates, but only to compare or to build another set.
        is_operator = isinstance(node, ast.BinOp) and isinstance(node.op, SET_OPERATORS)
        if (is_operator or isinstance(node, ast.Compare)) and code.co_code[offset] in OPERATIONS:
            return Usage.FREE
        # The position is that of the iterable alone, so move up to its loop or comprehension.
        if starts_loop and getattr(parent, "iter", None) is node:
            node = parent if isinstance(parent, ast.For) else parents[parent]
        # Classify a loop only if it reads the set at its start. A later read means that a lazy
        # iterator, such as `chain`, is in between.
        if starts_loop and isinstance(node, ast.For):
            return classify_loop(node, enclosing_function(node, parents))
        match node:
            case ast.Call(ast.Name("dict"), [ast.Name() | ast.Attribute() | ast.Subscript()]):
                if is_only_looked_up(node, parents):
                    return Aggregate("dict", None)
        if starts_loop or isinstance(node, ast.Call):
            return classify(node, parents[node])
    return Usage.UNKNOWN


def enclosing_function(node: ast.AST, parents: Parents) -> ast.AST:
    while node in parents and not isinstance(node, Def):
        node = parents[node]
    return node


def is_only_looked_up(table: ast.AST, parents: Parents) -> bool:
    """Return whether the dict that `table` gives is used only in ways that ignore its order."""
    parent = parents[table]
    match parent, parents[parent]:
        case ast.Subscript(owner), _:
            return owner is table
        case ast.Attribute(_, "get" | "pop" | "setdefault"), _:
            return True
        case ast.Attribute(_, "items" | "keys"), ast.Call(_, []) as view:
            return is_sorted_or_counted(parents[view])
        case ast.Compare(_, [ast.In() | ast.NotIn() | ast.Eq() | ast.NotEq()]), _:
            return True
    if not isinstance(table, ast.Name):  # so the recursion ends
        uses = uses_of_assigned(table, parents)
        if uses is not None:
            return all(is_only_looked_up(use, parents) for use in uses)
    return is_sorted_or_counted(parent)


def is_sorted_or_counted(call: ast.AST) -> bool:
    match call:
        case ast.Call(ast.Name("sorted" | "len" | "set" | "frozenset"), [_], []):
            return True
    return False


def uses_of_assigned(value: ast.AST, parents: Parents) -> list[ast.Name] | None:
    """For `x = value`, return the reads of the local `x` that may see `value`; None if unknown."""
    function = enclosing_function(value, parents)
    match parents[value], parents[parents[value]]:
        case ast.Assign([target]) as statement, _:
            pass
        case ast.Tuple(values), ast.Assign([ast.Tuple(targets)]) as statement:
            is_parallel = not any(isinstance(part, ast.Starred) for part in (*values, *targets))
            if not is_parallel or len(values) != len(targets):
                return None
            target = dict(zip(values, targets, strict=True))[value]  # type: ignore[index]
        case _:
            return None
    if not (isinstance(function, Def) and isinstance(target, ast.Name)):
        return None
    parts = [*ast.walk(function)]
    if any(isinstance(part, ast.Global | ast.Nonlocal | ast.ClassDef) for part in parts):
        return None
    # An assignment directly in the function's body lasts until the next such assignment. Closures
    # anywhere in the function may read the value too.
    if statement in function.body:
        readers: list[ast.AST] = [
            p for p in parts[1:] if isinstance(p, Def | ast.Lambda | ast.GeneratorExp)
        ]
        for later in function.body[function.body.index(statement) + 1 :]:
            readers.append(later)
            if isinstance(later, ast.Assign) and target.id in map(ast.unparse, later.targets):
                break
        parts = [part for reader in readers for part in ast.walk(reader)]
    names = (part for part in parts if isinstance(part, ast.Name) and part.id == target.id)
    return [n for n in names if isinstance(n.ctx, ast.Load) or type(parents[n]) is ast.AugAssign]


def classify(node: ast.AST, parent: ast.AST) -> Usage | Aggregate:
    """Classify the comprehension or call `node`, which iterates over a set inside `parent`."""
    if has_effects(node):
        return Usage.UNKNOWN
    if isinstance(node, ast.SetComp):
        return Aggregate("", node)
    comprehension = node if isinstance(node, ast.GeneratorExp | ast.ListComp) else None
    match parent if comprehension else node:
        case ast.Call(ast.Name(name), [argument], keywords) if name in AGGREGATES:
            is_direct = isinstance(argument, ast.Name | ast.Attribute | ast.BinOp | ast.Subscript)
            is_direct |= isinstance(argument, ast.Set | ast.SetComp)
            is_direct |= ast.unparse(getattr(argument, "func", argument)) in ("set", "frozenset")
            # With a key, members may tie, and their order then shows in the result.
            if any(keyword.arg not in ("default", "reverse") for keyword in keywords):
                return Usage.FOLD
            if argument is node or (is_direct and comprehension is None):
                return Aggregate(name, comprehension)
            # The set comes from an expression, as in `max(self.quorum())`.
            if called_name(argument) not in ("zip", "enumerate", "islice"):
                return Usage.FOLD
    # The set reaches the aggregate indirectly, as in `sorted(map(str, members))`.
    if (
        called_name(node) in ("map", "filter", "list", "tuple")
        and called_name(parent) in AGGREGATES
    ):
        return Usage.FOLD
    return Usage.BROADCAST if is_broadcast(node) else Usage.UNKNOWN


def is_broadcast(node: ast.AST) -> bool:
    """Return whether `node` is `[(to, message) for to in members]`, or such a generator."""
    match node:
        case ast.ListComp(pair, [loop]) | ast.GeneratorExp(pair, [loop]):
            return is_addressed_to(pair, loop.target)
    return False


def classify_loop(loop: ast.For, function: ast.AST) -> Usage | Search:
    """Classify a `for` statement over a set by all the statements in it."""
    match loop:
        # `for to in members: sends.append((to, message))`, perhaps under an `if`.
        case ast.For(target, _, [ast.If(_, [ast.Expr(call)], []) | ast.Expr(call)], []):
            match call:
                case ast.Call(ast.Attribute(_, "append"), [pair]) if is_addressed_to(pair, target):
                    return Usage.BROADCAST
    variables = stored_names(loop.target)
    actions: set[object] = set()
    has_counter = False
    statements = [*loop.body]
    # Leading assignments to new variables do not carry values from one member to the next.
    while isinstance(first := statements[0], ast.Assign) and len(statements) > 1:
        names = set().union(*map(stored_names, first.targets))
        is_local = all(isinstance(target, ast.Name) for target in first.targets)
        if (
            not is_local
            or has_effects(first)
            or free_names(first.value) & stored_names(loop) - variables
        ):
            return Usage.UNKNOWN
        variables |= names
        del statements[0]
    for statement in statements:  # the list grows during the loop
        operands: Sequence[ast.AST] = [statement]
        match statement:
            case ast.If(test, body, orelse):
                operands = [test]
                statements += body + orelse
            case ast.For(target, source, body, []):
                operands = [source]
                variables |= stored_names(target)
                statements += body
            case ast.Continue() | ast.Pass():
                pass
            case _ if is_logging(statement):
                pass
            case ast.AugAssign(counter, ast.Add(), ast.Constant(int())) if is_unread_counter(
                counter, loop, function
            ):
                has_counter = True
            case ast.Return(ast.JoinedStr() | ast.Constant(str())):
                actions.add(str)
            case ast.Return(ast.Constant(constant)):
                actions.add(repr(constant))
            case ast.Assert():
                actions.add("False")
            case ast.Expr(ast.Call(_, [to, _] as operands) as call) if is_sending(call):
                is_addressed = ast.unparse(to) == ast.unparse(loop.target)
                actions.add(Usage.SENDING if is_addressed else Usage.UNKNOWN)
            case (
                ast.AugAssign(ast.Name(name), ast.Add(), ast.Constant(int()) as operand)
                | ast.AugAssign(ast.Name(name), ast.BitOr(), operand)
                | ast.Expr(ast.Call(ast.Attribute(ast.Name(name), "add" | "update"), [operand]))
            ):
                operands = [operand]
                actions.add(Usage.FOLD if is_only_updated(name, loop) else Usage.UNKNOWN)
            case ast.Expr(ast.Yield()):
                actions.add(Usage.SENDING)
            case _:
                operands = appended(statement)
                is_addressed = all(is_addressed_to(pair, loop.target) for pair in operands)
                actions.add(Usage.SENDING if operands and is_addressed else Usage.UNKNOWN)
        if any(map(has_effects, operands)):
            return Usage.UNKNOWN
    # Code outside the loop reads its variables, whose values depend on the last member.
    if variables & free_names(function, without=loop):
        return Usage.UNKNOWN
    if has_counter and actions != {Usage.SENDING}:  # an early exit makes the count depend on order
        actions.add(Usage.FOLD)
    if actions <= {str, "False"} or len(actions) == 1:
        return next((a for a in actions if isinstance(a, Usage)), Search(str in actions))
    return Usage.UNKNOWN


def is_only_updated(name: str, loop: ast.For) -> bool:
    """Return whether `name` occurs just once in the loop, as in `total += 1`.

    Nothing else in the loop then reads its intermediate values.
    """
    return sum(isinstance(part, ast.Name) and part.id == name for part in ast.walk(loop)) == 1


def is_unread_counter(target: ast.expr, loop: ast.For, function: ast.AST) -> bool:
    """Return whether nothing else in a loop can read `target`, a counter such as `self.count`."""
    match target:
        case ast.Attribute(ast.Name("self"), name) | ast.Subscript(
            ast.Attribute(ast.Name("self"), name), ast.Constant()
        ):
            # The counter could be read indirectly: through an alias if it is mentioned twice, or by
            # a method if `self` is used again.
            mentions = sum(getattr(part, "attr", "") == name for part in ast.walk(function))
            acting = (each for each in loop.body if not is_logging(each))
            parts = [part for statement in acting for part in ast.walk(statement)]
            selves = sum(getattr(part, "id", "") == "self" for part in parts)
            return mentions == 1 and selves == 1 + sum(map(is_sending, parts))
    return False


def is_logging(statement: ast.stmt) -> bool:
    """Return whether a statement looks like `log.info(...)`, with no effect in its arguments.

    Any object may have such a method, so the caller must also ask what it is called on.
    """
    match statement:
        case ast.Expr(ast.Call(ast.Attribute(_, name))) if name in LOG_METHODS - {"log"}:
            return not has_effects(statement)
        case ast.Expr(ast.Call(ast.Name("print"), _, [])):
            return not has_effects(statement)
    return False


def is_sending(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func) == "self.send"


def appended(statement: ast.stmt) -> Sequence[ast.expr]:
    """Return the items that a statement adds to a list variable; none for any other statement."""
    match statement:
        case ast.Expr(ast.Call(ast.Attribute(ast.Name(), "append"), items)):
            return items
        case ast.Expr(ast.Call(ast.Attribute(ast.Name(), "extend"), [ast.List(items)])):
            return items
        case ast.AugAssign(ast.Name(), ast.Add(), ast.List(items) | ast.Tuple(items)):
            return items
    return ()


def is_addressed_to(pair: ast.expr, member: ast.expr) -> bool:
    """Return whether `pair` is the expression `(member, ...)`: a send to the loop variable."""
    match pair, member:
        case ast.Tuple([ast.Name(to), _]), ast.Name(name):
            return to == name
    return False


def has_effects(node: ast.AST) -> bool:
    """Return whether `node` contains `:=`, `await` or a call of a known mutator, such as `add`."""
    return any(
        isinstance(part, ast.NamedExpr | ast.Await) or is_mutating_call(part)
        for part in ast.walk(node)
    )


def is_mutating_call(node: ast.AST) -> bool:
    # A `get` without a key takes from a queue, unlike `dict.get`.
    takes_from_queue = called_name(node) == "get" and not getattr(node, "args", ())
    return takes_from_queue or called_name(node) in MUTATORS


def called_name(node: ast.AST) -> str:
    """Return "f" for a call `f(...)` or `x.f(...)`, and "" for any other syntax node."""
    function = getattr(node, "func", None)
    return getattr(function, "id", "") or getattr(function, "attr", "")


def stored_names(node: ast.AST) -> set[str]:
    names = (part for part in ast.walk(node) if isinstance(part, ast.Name))
    return {name.id for name in names if isinstance(name.ctx, ast.Store)}


def free_names(node: ast.AST, without: ast.For | None = None) -> set[str]:
    """Return the variables that `node` reads, except where a loop inside it binds them.

    Reads within the loop `without` are skipped, apart from its `else` block.
    """
    if isinstance(node, ast.Name):
        return {node.id} if isinstance(node.ctx, ast.Load) else set()
    if isinstance(node, ast.Lambda):
        return free_names(node.args) | free_names(node.body) - {a.arg for a in node.args.args}
    parts = without.orelse if without and node is without else ast.iter_child_nodes(node)
    names = set[str]().union(*(free_names(part, without) for part in parts))
    loops = [node] if isinstance(node, ast.For) else getattr(node, "generators", ())
    # Inside a loop around `without`, a variable may still have the value that `without` gave it.
    if without is not None and any(part is without for loop in loops for part in ast.walk(loop)):
        return names
    return names.difference(*(stored_names(loop.target) for loop in loops))
