"""Turn plain Python functions into Z3 formulas, by running every path on symbolic values.

Unlike `proofs/symbolic.py`, this module never asks a solver which branches are feasible, since a
condition may mention a quantified variable. An infeasible path only adds a trivially true case.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from typing import Any

import z3

from .state import BROKER_NAMES, LOST, SUBSCRIBER, VARIABLES, Node, State, names

NODE = z3.DeclareSort("Node")
CONSTANTS = {LOST: z3.Const("lost", NODE), SUBSCRIBER: z3.Const("subscriber", NODE)}
AXIOM = z3.Distinct(*CONSTANTS.values(), z3.Const("some broker", NODE))


def to_z3(value: object) -> z3.ExprRef:
    match value:
        case Term():
            return value.expression
        case bool():
            return z3.BoolVal(value)
        case int():
            return z3.IntVal(value)
        case str():
            return CONSTANTS[value]
    raise TypeError(f"the abstract protocol has no values such as {value!r}")


def to_number(value: object) -> z3.ExprRef:
    """Translate an operand of arithmetic, in which Python counts True as 1."""
    expression = to_z3(value)
    return z3.If(expression, 1, 0) if z3.is_bool(expression) else expression


def arithmetic(operation: Callable[[Any, Any], Any]) -> Callable[[Term, object], Term]:
    return lambda left, right: Term(operation(to_number(left), to_number(right)))


class Term:
    """A symbolic value. Using it as a condition makes `paths` explore both branches."""

    def __init__(self, expression: z3.ExprRef) -> None:
        self.expression = expression

    def __bool__(self) -> bool:
        is_bool = z3.is_bool(self.expression)
        return _current_path.get().decide(self.expression if is_bool else self.expression != 0)

    def __eq__(self, other: object) -> Term:  # type: ignore[override]
        return Term(self.expression == to_z3(other))

    def __ne__(self, other: object) -> Term:  # type: ignore[override]
        return Term(self.expression != to_z3(other))

    __hash__ = None  # type: ignore[assignment]
    __add__ = __radd__ = arithmetic(operator.add)
    __mul__ = __rmul__ = arithmetic(operator.mul)
    __sub__ = arithmetic(operator.sub)
    __rsub__ = arithmetic(lambda left, right: right - left)
    __lt__ = arithmetic(operator.lt)
    __le__ = arithmetic(operator.le)
    __gt__ = arithmetic(operator.gt)
    __ge__ = arithmetic(operator.ge)


@dataclass
class _Path:
    """One run of a function. It replays `choices`, and takes the true branch at each later test."""

    choices: list[bool]
    conditions: list[z3.BoolRef] = field(default_factory=list)
    tested: list[z3.BoolRef] = field(default_factory=list)  # each choice's condition, simplified

    def decide(self, condition: z3.BoolRef) -> bool:
        simplified = z3.simplify(condition)
        if z3.is_true(simplified) or z3.is_false(simplified):
            return bool(z3.is_true(simplified))
        # Give a repeated test its earlier answer. For example, `if a and b` may test a false `a`
        # twice: once for `and`, and once for `if`.
        for earlier, choice in zip(self.tested, self.choices, strict=False):
            if earlier.eq(simplified):
                return choice
        self.tested.append(simplified)
        if len(self.conditions) == len(self.choices):
            self.choices.append(True)
        choice = self.choices[len(self.conditions)]
        self.conditions.append(condition if choice else z3.Not(condition))
        return choice


_current_path: ContextVar[_Path] = ContextVar("path")


def paths[Result](run: Callable[[], Result]) -> Iterator[tuple[z3.BoolRef, Result]]:
    """Yield the condition and the result of each path through `run`."""
    choices: list[bool] = []
    while True:
        path = _Path(choices)
        token = _current_path.set(path)
        try:
            result = run()
        finally:
            _current_path.reset(token)
        yield z3.And(path.conditions), result
        while choices and not choices[-1]:
            choices.pop()
        if not choices:
            return
        choices[-1] = False


def formula(condition: Callable[..., object], *arguments: object) -> z3.BoolRef:
    """Return the formula that says that `condition(*arguments)` is true."""
    cases = paths(lambda: bool(condition(*arguments)))
    return z3.Or([path for path, is_true in cases if is_true])


def are_brokers(*values: Term) -> z3.BoolRef:
    """Return the formula that says that the nodes among `values` are brokers."""
    nodes = [node for node in map(to_z3, values) if node.sort() == NODE]
    return z3.And([node != other for node in nodes for other in CONSTANTS.values()])


def sort_of(letter: str) -> z3.SortRef:
    """Return the type of a key or parameter, which its name gives (see `state.py`)."""
    if letter in BROKER_NAMES:
        return NODE
    return z3.BoolSort() if letter == "h" else z3.IntSort()


def symbols(letters: Iterable[str], prefix: str) -> list[Any]:
    """Return a symbolic value for each letter, typed as Any to stand for a plain value."""
    return [Term(z3.Const(f"{prefix}.{letter}", sort_of(letter))) for letter in letters]


class SymbolicTable:
    """A table of unknown contents: an uninterpreted Z3 function, plus later assignments."""

    def __init__(self, default: z3.FuncDeclRef, entry: z3.ExprRef | None = None) -> None:
        self.default = default
        self.entry = default(*_key(default)) if entry is None else entry  # the value at any key

    def __getitem__(self, key: object) -> Term:
        return Term(z3.substitute_vars(self.entry, *_arguments(key)))

    def __setitem__(self, prefix: object, value: object) -> None:
        self.entry = z3.If(_starts_with(_key(self.default), prefix), to_z3(value), self.entry)

    def copy(self) -> SymbolicTable:
        return SymbolicTable(self.default, self.entry)


@cache
def _key(function: z3.FuncDeclRef) -> list[z3.ExprRef]:
    """Return the free variables that stand for the key in `SymbolicTable.entry`."""
    return [z3.Var(n, function.domain(n)) for n in range(function.arity())]


def _arguments(key: object) -> list[z3.ExprRef]:
    return [to_z3(part) for part in (key if isinstance(key, tuple) else (key,))]


def _starts_with(key: list[z3.ExprRef], prefix: object) -> z3.BoolRef:
    return z3.And([a == b for a, b in zip(key, _arguments(prefix), strict=False)])


def _contents(variable: object) -> z3.ExprRef:
    return variable.entry if isinstance(variable, SymbolicTable) else to_z3(variable)


_quantifier_depth: ContextVar[int] = ContextVar("depth", default=0)


def _quantified(
    condition: Callable[..., object], messages: Any = None
) -> tuple[list[z3.ExprRef], z3.BoolRef, z3.BoolRef]:
    """Return the variables, the range and the body of a quantifier."""
    # The depth is part of each name, so that an inner quantifier captures no outer variable.
    depth = _quantifier_depth.get()
    bound = symbols(names(condition), str(depth))
    in_range = are_brokers(*bound)
    if messages is not None:
        in_range = z3.And(in_range, to_z3(messages[tuple(bound)] != 0))
    token = _quantifier_depth.set(depth + 1)
    try:
        return [to_z3(each) for each in bound], in_range, formula(condition, *bound)
    finally:
        _quantifier_depth.reset(token)


def _is_receiver(table: SymbolicTable, condition: Callable[[Node], bool]) -> z3.BoolRef:
    """Return the formula that says that the second part of the table's key meets the condition."""
    (y,), _, body = _quantified(condition)
    return z3.substitute(body, (y, _key(table.default)[1]))


class SymbolicState(State):
    """A state with any number of brokers, and unbounded numbers."""

    # The changes that each call of `run` has made, since every path of its caller repeats the call.
    # Copies share it. An entry keeps the call's inputs, or Z3 would give their ids to other terms.
    joins: dict[tuple[object, ...], tuple[list[z3.ExprRef], dict[str, z3.ExprRef]]]

    def every(self, condition: Callable[..., object]) -> Any:
        return self.every_in(None, condition)

    def every_in(self, messages: Any, condition: Callable[..., object]) -> Any:
        bound, in_range, body = _quantified(condition, messages)
        return Term(z3.ForAll(bound, z3.Implies(in_range, body)))

    def some(self, condition: Callable[..., object]) -> Any:
        bound, in_range, body = _quantified(condition)
        return Term(z3.Exists(bound, z3.And(in_range, body)))

    def clear(self, table: Any, *prefix: Node) -> None:
        table[prefix] = False if z3.is_bool(table.entry) else 0

    def send_to_all(
        self, table: Any, i: Node, condition: Callable[[Node], bool], *message: int
    ) -> None:
        sender, _, *rest = _key(table.default)
        is_message = _starts_with([sender, *rest], (i, *message))
        is_sent = z3.And(is_message, _is_receiver(table, condition))
        table.entry = z3.If(is_sent, table.entry + 1, table.entry)

    def set_for_all(
        self, table: Any, i: Node, condition: Callable[[Node], bool], value: int
    ) -> None:
        is_set = z3.And(_starts_with(_key(table.default), i), _is_receiver(table, condition))
        table.entry = z3.If(is_set, to_z3(value), table.entry)

    def run(self, procedure: Callable[..., None], *arguments: object) -> None:
        """Call a procedure, and join its paths: each variable becomes an if-then-else over them."""
        inputs = [*(_contents(getattr(self, name)) for name in VARIABLES), *map(to_z3, arguments)]
        key = procedure, _quantifier_depth.get(), *(term.get_id() for term in inputs)
        if key not in self.joins:
            self.joins[key] = inputs, dict(self.join(procedure, *arguments))
        for name, joined in self.joins[key][1].items():
            if isinstance(variable := getattr(self, name), SymbolicTable):
                variable.entry = joined
            else:
                setattr(self, name, Term(joined))

    def join(self, procedure: Callable[..., None], *arguments: object) -> Iterator[Any]:
        """Yield the name and the new contents of each variable that the procedure may change."""

        def successor() -> State:
            state = self.copy()
            procedure(state, *arguments)
            return state

        cases = list(paths(successor))
        for name in VARIABLES:
            joined = old = _contents(getattr(self, name))
            for path, state in cases:
                new = _contents(getattr(state, name))
                if new is not old:
                    joined = z3.If(path, new, joined)
            if joined is not old:
                yield name, joined


@cache
def _functions() -> dict[str, z3.FuncDeclRef]:
    return {
        name: z3.Function(name, *map(sort_of, each["keys"]), to_z3(each["default"]).sort())
        for name, each in VARIABLES.items()
    }


def arbitrary_state() -> State:
    """Return a state about which nothing is known."""
    values: dict[str, Any] = {
        name: SymbolicTable(function) if function.arity() else Term(function())
        for name, function in _functions().items()
    }
    return SymbolicState(brokers=(), joins={}, **values)


def restater(procedure: Callable[..., None], *arguments: object) -> Callable[[Any], z3.BoolRef]:
    """Return a function that rewrites a formula about `arbitrary_state()`, for after a procedure.

    Rewriting is equivalent to running the condition again on the successor, and is much faster.
    """
    state = arbitrary_state()
    state.run(procedure, *arguments)
    changes = [(old, _contents(getattr(state, name))) for name, old in _functions().items()]
    return lambda statement: z3.substitute_funs(statement, *changes)
