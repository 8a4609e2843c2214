"""Find the limits in the user's protocol code, such as a window size, by reading its source.

A check that passes lists the limits that no state came near.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator, Sequence
from struct import Struct
from types import FunctionType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.bytecode import global_names
from roamcheck.nodes.analysis.origins import is_user_code, short_path
from roamcheck.nodes.analysis.syntax_trees import Function
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.support.inspection import is_a

from .constants import Constants, Expression, fields, last_name
from .screening import C_INTEGERS, LEAST_LIMIT

MAX_LIMIT = 300  # the largest limit that an ordinary burst exceeds; enough to wrap a byte
MAX_LONG_LIMIT = 1_100  # the largest limit that a long burst passes
CAPACITIES = ("maxlen", "maxsize")
# Calls that pass a size on. WRAPPERS, such as `list(q)`, take it from an argument. LOOKUPS are
# methods that take it from their object.
WRAPPERS = (
    "len",
    "list",
    "tuple",
    "set",
    "frozenset",
    "dict",
    "sorted",
    "min",
    "max",
    "abs",
    "sum",
)
LOOKUPS = ("get", "setdefault", "pop", "values", "items", "keys", "copy")
REMOVALS = ("pop", "popleft", "popitem", "get_nowait")
# The first number that does not fit each code of `struct`.
FORMAT_LIMITS = {"b": 2**7, "B": 2**8, "h": 2**15, "H": 2**16, "I": 2**32, "L": 2**32}
SCRAMBLERS = (
    ast.Mult,
    ast.Div,
    ast.FloorDiv,
    ast.BitXor,
    ast.LShift,
    ast.RShift,
)  # operators that suggest a hash or a conversion of units
# Matches a word in an identifier that marks a number as no limit: a port, time, hash or code.
UNRELATED_WORD = re.compile(
    r"(?<![a-z])(ports?|time(out|r|stamp)?s?|now|clock|interval|delay|period|deadline|sleep|[mnu]s"
    r"|secs?|(milli)?seconds|rt[ot]|backoff|lifetime|expir[a-z]+|keepalive|hash|crc|checksum|prime"
    r"|seed|rand[a-z]*|magic|status|(op)?code|error|closure|inf(inity)?)(?![a-z])",
    re.IGNORECASE,
)


class Limit(NamedTuple):
    """A constant in the user's code that may be a limit. Stored results rely on the field order."""

    value: int
    file: str
    line: int
    is_bound: bool = False  # otherwise it is only a constant, which the code may count down from
    is_size: bool = False  # whether it bounds a length, and not a number
    attributes: Sequence[str] = ()  # the bounded attributes; () if unknown or only in a message
    owner: str = ""  # the name of the node class with those attributes, or "" for any class
    is_budget: bool = False  # one step may add much to what it bounds, such as a message's bytes
    is_countdown: bool = False  # the attribute starts at the value, and ends at 0
    is_unrelated: bool = False  # it seems to be a port, a time, a hash or a code
    branch: int = 0  # a line that runs only once the limit is reached, if there is one

    @classmethod
    def stored(cls, values: Sequence[Any]) -> Limit:
        """Return a limit from JSON, which has lists for tuples."""
        limit = cls(*values)
        return limit._replace(attributes=tuple(limit.attributes))

    @property
    def place(self) -> tuple[str, int, int]:
        return self.file, self.line, self.value

    @property
    def is_beyond_bursts(self) -> bool:
        return self.value > MAX_LONG_LIMIT

    @property
    def gets_bursts(self) -> bool:
        return self.value <= (MAX_LONG_LIMIT if self.is_bound else MAX_LIMIT)


def limits_of_nodes(nodes: Iterable[Any]) -> tuple[Limit, ...]:
    """Return the limits of a network's initial nodes, in ascending order."""
    by_class: dict[type, list[Any]] = {}
    for node in nodes:
        by_class.setdefault(node.kind if is_a(node, Blueprint) else type(node), []).append(node)
    found = {
        limit._replace(owner=kind.__name__)
        for kind, alike in by_class.items()
        if any(map(is_user_code, kind.__mro__))
        for limit in read_limits(alike)
    }
    return tuple(sorted(found))


def read_limits(roots: Sequence[Any]) -> tuple[Limit, ...]:
    """Return the limits in the user's code that some nodes, classes or functions lead to."""
    constants = Constants(roots)
    found = {each for f in constants.functions for each in bounds(constants, f)}
    found.update(each for f in constants.functions for each in widths(constants, f))
    found.update(each for name in constants.attributes for each in countdowns(constants, name))
    others = {each for f in constants.functions for each in other_numbers(constants, f.tree, f)}
    # Skip the constants that are limits already, and their masks, such as 255 for the limit 256.
    taken = {limit.value - less for limit in found for less in (0, 1)}
    ranked = sorted(others, key=lambda each: (each.is_unrelated, each), reverse=True)
    first = {each.value: each for each in ranked if each.value not in taken}
    return tuple(sorted(each for each in (*found, *first.values()) if each.value >= LEAST_LIMIT))


def bounds(constants: Constants, function: Function) -> Iterator[Limit]:
    """Yield a limit for each constant that bounds a value, as in `n < 8`, `q[:8]` or `n % 8`."""
    branches = dict(limit_branches(constants, function))
    for tree in ast.walk(function.tree):
        for bound, subject in bounded(tree):
            values = constants.numbers(bound, function)
            if not values or constants.numbers(subject, function):
                continue
            limit = limit_on(constants, tree, Expression(subject, function), bound.lineno)
            operator = getattr(tree, "op", None)
            is_hash = isinstance(operator, ast.Mod | ast.BitAnd) and any(
                map(scrambles, ast.walk(subject))
            )
            if is_hash or not (limit.attributes or limit.is_size):
                is_code = isinstance(getattr(tree, "ops", [None])[0], ast.Eq | ast.NotEq)
                is_unrelated = is_hash or is_code or has_unrelated_name(tree, function)
                limit = limit._replace(attributes=(), is_unrelated=is_unrelated)
            is_mask = isinstance(operator, ast.BitAnd)
            for value in values:
                if is_mask and value & (value + 1):  # not of the form 2**n - 1, so it tests flags
                    continue
                wrap = value + 1 if is_mask else abs(value)
                # A large number that seems unrelated, such as a timeout of 1,000 ms, is not worth a
                # long burst.
                is_bound = wrap <= MAX_LIMIT or not limit.is_unrelated
                yield limit._replace(value=wrap, is_bound=is_bound, branch=branches.get(tree, 0))


def limit_on(constants: Constants, tree: ast.AST, subject: Expression, line: int) -> Limit:
    """Return a `Limit` for the bound that `tree` puts on `subject`. The caller sets its value."""
    parts = origins(constants, subject)
    has_capacity = subject.tree is tree or isinstance(tree, ast.Subscript | ast.For)
    has_capacity |= is_call(tree, "islice", "zip", "nlargest", "nsmallest")
    is_size = has_capacity or any(is_call(part.tree, "len") for part in parts)
    is_sum = any(is_call(part.tree, "sum") for part in parts)
    names = {name for part in parts for name in attributes_read(constants, part.tree)}
    if has_capacity and not names:
        names = {n for n, given in constants.attributes.items() if contains(constants, given, tree)}
    if not (is_size or is_sum):  # a code or an identifier is compared too, but never grows
        names = {name for name in names if is_counted(constants, name)}
    parts += (part for name in names for part in assigned_parts(constants, name))
    is_budget = is_sum or any(adds_much(constants, part) for part in parts)
    file = short_path(subject.function.code.co_filename)
    return Limit(0, file, line, True, is_size, tuple(sorted(names)), is_budget=is_budget)


def widths(constants: Constants, function: Function) -> Iterator[Limit]:
    """Yield a limit for each counter that a function packs into bytes, such as 256 for one byte."""
    for tree in (each for each in ast.walk(function.tree) if isinstance(each, ast.Call)):
        for value, subject in packed(constants, tree, function):
            limit = limit_on(constants, tree, Expression(subject, function), tree.lineno)
            if limit.attributes and not constants.numbers(subject, function):
                yield limit._replace(value=value)


def packed(
    constants: Constants, call: ast.Call, function: Function
) -> Iterator[tuple[int, ast.expr]]:
    """Yield (first value that would not fit, expression) for each number that a call packs."""
    match call:
        case ast.Call(ast.Attribute(number, "to_bytes"), arguments, keywords):
            lengths = [*arguments[:1], *(each.value for each in keywords if each.arg == "length")]
            for length in constants.numbers(lengths[0], function) if lengths else [1]:
                yield from [(256**length, number)] if 0 < length <= 4 else ()
        case ast.Call(ast.Name("bytes" | "bytearray"), [ast.List(numbers) | ast.Tuple(numbers)]):
            yield from ((256, number) for number in numbers)
        case ast.Call(callee, [number]) if last_name(callee) in C_INTEGERS:
            yield C_INTEGERS[last_name(callee)], number
        case ast.Call(callee, [first, *_] as arguments) if is_call(call, "pack", "pack_into"):
            owners = constants.values(getattr(callee, "value", callee), function)
            for layout in (*owners, *constants.values(first, function)):
                text = layout.format if type(layout) is Struct else layout
                found = re.findall(r"(\d{0,3})([a-wyzA-Z?])", text) if type(text) is str else []
                codes = "".join(c if c in "sp" else c * int(count or 1) for count, c in found)
                # The numbers are the last arguments, after any format, buffer and offset.
                pairs = zip(codes[::-1], arguments[::-1], strict=False)
                yield from ((FORMAT_LIMITS[c], number) for c, number in pairs if c in FORMAT_LIMITS)


def countdowns(constants: Constants, name: str) -> Iterator[Limit]:
    """Yield a limit for each constant starting value of an attribute that the code counts down."""
    starts = {value for each in constants.attributes[name] for value in constants.numbers(*each)}
    for tree, function in assigned_parts(constants, name) if starts else ():
        match tree:
            case ast.BinOp(ast.Attribute(owner, attribute), ast.Sub(), step) if attribute == name:
                file = short_path(function.code.co_filename)
                # Only attributes of `self` can be measured. A message's hop count, for example,
                # cannot.
                names = (name,) if last_name(owner) == "self" else ()
                is_budget = constants.numbers(step, function) != [1]
                limit = Limit(0, file, owner.lineno, True, attributes=names, is_budget=is_budget)
                yield from (limit._replace(value=value, is_countdown=True) for value in starts)


def limit_branches(constants: Constants, function: Function) -> Iterator[tuple[ast.AST, int]]:
    """Yield (comparison, line) for each line that runs only once a comparison reaches its limit."""
    for parent in ast.walk(function.tree):
        blocks = (getattr(parent, name, None) for name in ("body", "orelse"))
        for block in (each for each in blocks if isinstance(each, list)):
            for index, statement in enumerate(block):
                if not isinstance(statement, ast.If | ast.While):
                    continue
                leaves = isinstance(
                    statement.body[-1], ast.Return | ast.Raise | ast.Continue | ast.Break
                )
                is_guard = leaves and isinstance(statement, ast.If)
                otherwise = statement.orelse or (block[index + 1 :] if is_guard else [])
                for outcome, branch in (True, statement.body), (False, otherwise):
                    if branch and branch[0].lineno > (statement.test.end_lineno or 0):
                        tests = reached_if(constants, Expression(statement.test, function), outcome)
                        yield from ((test, branch[0].lineno) for test in tests)


def reached_if(constants: Constants, test: Expression, outcome: bool) -> Iterator[ast.AST]:
    """Yield the comparisons that must be at their limit if `test` evaluates to `outcome`."""
    match test.tree:
        case ast.UnaryOp(ast.Not(), operand):
            yield from reached_if(constants, test._replace(tree=operand), not outcome)
        case ast.BoolOp(op, parts) if isinstance(op, ast.And) == outcome:
            for part in parts:
                yield from reached_if(constants, test._replace(tree=part), outcome)
        case ast.Compare(left, [op], _):
            is_mirrored = bool(constants.numbers(left, test.function))
            passes = ast.Lt | ast.LtE if is_mirrored else ast.Gt | ast.GtE
            if isinstance(op, passes | ast.Eq) == outcome:
                yield test.tree


def bounded(tree: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yield the pairs (bound, subject) in which `bound`, if constant, would limit `subject`.

    For example, `len(queue) < SIZE` gives (SIZE, len(queue)), and also the reverse.
    """
    match tree:
        case ast.Compare(left, _, others):
            for a, b in zip([left, *others], others, strict=False):
                for bound, subject in (a, b), (b, a):
                    yield bound, subject
                    match bound, subject:
                        case ast.BinOp(_, ast.Add(), window), ast.Attribute():
                            yield window, subject  # as in `self.next < self.base + WINDOW`
        case ast.Call(ast.Name("min"), [a, b]) | ast.BinOp(a, ast.BitAnd() | ast.Sub(), b):
            yield from ((a, b), (b, a))
        case ast.BinOp(left, ast.Mod(), right) if not isinstance(left, ast.Constant):
            yield right, left
        case ast.AugAssign(target, ast.Mod() | ast.BitAnd(), right):
            yield right, target
        case ast.Subscript(owner, ast.Slice(lower, upper)):
            yield from ((end, owner) for end in (lower, upper) if end)
        case ast.Call(ast.Name("divmod"), [subject, bound]):
            yield bound, subject
        case ast.Call(_, [subject, *ends]) if is_call(tree, "islice"):
            yield from ((end, subject) for end in ends[:2])
        case ast.Call(_, [bound, subject]) if is_call(tree, "nlargest", "nsmallest"):
            yield bound, subject
        case ast.Call(ast.Name("zip"), [a, b]):
            for counter, subject in (a, b), (b, a):
                if isinstance(counter, ast.Call) and is_call(counter, "range"):
                    yield from ((end, subject) for end in counter.args[:2])
        case ast.For(_, ast.Call(ast.Name("range"), [bound])):
            calls = (each for each in ast.walk(tree) if isinstance(each, ast.Call))
            methods = (call.func for call in calls if is_call(call, *REMOVALS))
            yield from ((bound, each.value) for each in methods if isinstance(each, ast.Attribute))
        case ast.BinOp(ast.List([_]), ast.Mult(), capacity):
            # `[x] * capacity` has its full length from the start, so that length cannot show how
            # near the limit is. Yield an empty subject, which leaves nothing to measure.
            yield capacity, ast.List([])
        case ast.Call(_, [_, capacity]) if is_call(tree, "deque"):
            yield capacity, tree
        case ast.Call(keywords=keywords):
            yield from ((each.value, tree) for each in keywords if each.arg in CAPACITIES)


def other_numbers(
    constants: Constants, tree: ast.AST, function: Function, is_unrelated: bool = False
) -> Iterator[Limit]:
    """Yield a possible limit for every integer constant in `tree`.

    Timer delays, indices and the defaults in a function's signature are skipped.
    """
    if is_call(tree, "set_timer") or isinstance(tree, ast.arguments):
        return
    values = constants.numbers(tree, function)
    if not values and isinstance(tree, ast.Attribute) and tree.attr in constants.changing:
        values = [each for each in constants.initial(tree.attr) if type(each) is int]
    if values or isinstance(tree, ast.keyword | ast.Dict | ast.BinOp | ast.Compare):
        is_unrelated = is_unrelated or has_unrelated_name(tree, function)
    file = short_path(function.code.co_filename)
    for value in values:
        yield Limit(abs(value), file, getattr(tree, "lineno", 0), is_unrelated=is_unrelated)
    if isinstance(tree, ast.Call):  # a user's function is searched for limits separately
        name = last_name(tree.func)
        is_unrelated |= name in constants.returns or bool(UNRELATED_WORD.search(name))
    is_flag = isinstance(getattr(tree, "op", None), ast.BitAnd | ast.BitOr)
    is_unrelated |= is_flag or scrambles(tree) or isinstance(tree, ast.AugAssign)
    is_assignment = isinstance(tree, ast.Assign | ast.AnnAssign)
    children = [tree.value] if isinstance(tree, ast.Subscript) else ast.iter_child_nodes(tree)
    for child in () if values else children:
        # A constant that is only stored counts as unrelated here. It is examined where it is used.
        is_stored = is_assignment and bool(constants.values(child, function))
        is_payload = is_call(tree, "send", "broadcast") and isinstance(
            child, ast.Constant | ast.Tuple
        )
        yield from other_numbers(
            constants, child, function, is_unrelated or is_stored or is_payload
        )


def has_unrelated_name(tree: ast.AST, function: Function) -> bool:
    """Return whether an expression or its function has a name such as `port` or `timeout`."""
    parts = (part for each in ast.walk(tree) for _, part in ast.iter_fields(each))
    names = function.code.co_name, *(part for part in parts if type(part) is str)
    is_handler = names[0].startswith("on_") or names[0] in ("timer", "timeout")
    return any(map(UNRELATED_WORD.search, names[is_handler:]))


def scrambles(tree: ast.AST) -> bool:
    return isinstance(getattr(tree, "op", None), SCRAMBLERS) or is_call(tree, "hash", "crc32")


def origins(constants: Constants, start: Expression) -> list[Expression]:
    """Return the expressions that determine the size of `start`, following variables and calls."""
    seen = {start.tree}
    found = [start]
    for tree, function in found:  # the list grows during the loop
        if isinstance(tree, ast.Name):
            sources = constants.sources(tree.id, function)
        else:
            sources = [Expression(operand, function) for operand in operands(tree)]
        for source in (*sources, *constants.results(tree)):
            if source.tree not in seen and not constants.numbers(*source):
                seen.add(source.tree)
                found.append(source)
    return found


def operands(tree: ast.AST) -> Sequence[ast.AST]:
    match tree:
        case ast.Subscript(owner) | ast.Starred(owner):
            return [owner]
        case ast.Call(ast.Attribute(owner, name) as method):
            return [owner if name in LOOKUPS else method]
        case ast.Call(ast.Name(name), arguments) if name in WRAPPERS:
            return arguments
        case ast.List(members) | ast.Tuple(members) | ast.Set(members):
            return [each for each in members if isinstance(each, ast.Starred)]
        case ast.BinOp(left, ast.Add() | ast.Sub() | ast.BitOr(), right):
            return [left, right]
        case ast.BinOp(left, ast.Mod() | ast.BitAnd(), _):
            return [left]
        case ast.ListComp(item, [clause]) | ast.GeneratorExp(item, [clause]):
            return [clause.iter, *([item] if is_call(item, "len") else [])]
    return []


def attributes_read(constants: Constants, tree: ast.AST) -> Sequence[str]:
    """Return the names of the data attributes that an expression such as `self.queue` reads.

    If `queue` is a method or property of one of roamcheck's classes, return the names used in its
    code.
    """
    if not isinstance(tree, ast.Attribute) or constants.results(tree):
        return ()
    if tree.attr in constants.returns and any(map(callable, fields(constants.roots, tree.attr))):
        return ()  # `origins` has followed the user's own method
    for member in fields(constants.roots, tree.attr):
        function = member.fget if type(member) is property else member
        if type(function) is FunctionType:
            code = function.__code__
            names = {*code.co_names} - {*global_names(code), *LOOKUPS}
            return [name for name in names if not any(map(callable, fields(constants.roots, name)))]
    return (tree.attr,)


def is_counted(constants: Constants, attribute: str) -> bool:
    """Return whether an attribute may be a counter.

    It may if user code assigns a sum to it, or if user code never assigns to it at all.
    """
    sums = (getattr(part.tree, "op", None) for part in assigned_parts(constants, attribute))
    return not constants.attributes.get(attribute) or any(isinstance(op, ast.Add) for op in sums)


def assigned_parts(constants: Constants, attribute: str) -> Iterator[Expression]:
    """Yield the expressions from which the values of an attribute are made."""
    for whole, function in constants.attributes.get(attribute, ()):
        for tree in ast.walk(whole):
            yield from origins(constants, Expression(tree, function))


def adds_much(constants: Constants, part: Expression) -> bool:
    """Return whether an expression is a sum that may add more than 1, or more than a few items."""
    if not (isinstance(part.tree, ast.BinOp) and isinstance(part.tree.op, ast.Add)):
        return False
    return not any(
        isinstance(term, ast.List | ast.Tuple) or constants.numbers(term, part.function) == [1]
        for term in (part.tree.left, part.tree.right)
    )


def contains(constants: Constants, expressions: Iterable[Expression], part: ast.AST) -> bool:
    """Return whether `part` is in one of the expressions, or is returned by a helper they name."""
    trees = [tree for each in expressions for tree in ast.walk(each.tree)]
    results = (each.tree for tree in trees for each in constants.returns.get(last_name(tree), ()))
    return part in trees or part in results


def is_call(tree: ast.AST, *names: str) -> bool:
    return isinstance(tree, ast.Call) and last_name(tree.func) in names
