"""Turn plain Python functions into Z3 formulas, by running every path on symbolic values.

Unlike `proofs/symbolic.py`, this module never asks a solver which branches are feasible, since a
condition may mention a quantified variable. An infeasible path only adds a trivially true case.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, TypeVar

import z3

from .state import LOST, SUBSCRIBER, VARIABLES, State

Result = TypeVar("Result")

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


def paths(run: Callable[[], Result]) -> Iterator[tuple[z3.BoolRef, Result]]:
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


def are_brokers(*nodes: Term) -> z3.BoolRef:
    return z3.And([to_z3(node) != other for node in nodes for other in CONSTANTS.values()])


def nodes(*names: str) -> list[Any]:
    """Return a symbolic node for each name, typed as Any so that it can be used as a `Node`."""
    return [Term(z3.Const(name, NODE)) for name in names]


class SymbolicTable:
    """A table of unknown contents: an uninterpreted Z3 function, plus later assignments."""

    def __init__(self, default: z3.FuncDeclRef) -> None:
        self.default = default
        self.assignments: list[tuple[list[z3.ExprRef], z3.ExprRef]] = []

    def at(self, *arguments: z3.ExprRef) -> z3.ExprRef:
        value = self.default(*arguments)
        for key, assigned in self.assignments:
            is_key = z3.And([a == b for a, b in zip(arguments, key, strict=True)])
            value = z3.If(is_key, assigned, value)
        return value

    def __getitem__(self, key: object) -> Term:
        return Term(self.at(*_arguments(key)))

    def __setitem__(self, key: object, value: object) -> None:
        self.assignments.append((_arguments(key), to_z3(value)))

    def copy(self) -> SymbolicTable:
        table = SymbolicTable(self.default)
        table.assignments = list(self.assignments)
        return table


def _arguments(key: object) -> list[z3.ExprRef]:
    return [to_z3(node) for node in (key if isinstance(key, tuple) else (key,))]


_quantifier_depth: ContextVar[int] = ContextVar("depth", default=0)


class SymbolicState(State):
    """A state with any number of brokers."""

    def every(self, condition: Callable[..., object]) -> Any:
        bound, in_range, body = _quantified(condition)
        return Term(z3.ForAll(bound, z3.Implies(in_range, body)))

    def some(self, condition: Callable[..., object]) -> Any:
        bound, in_range, body = _quantified(condition)
        return Term(z3.Exists(bound, z3.And(in_range, body)))


def _quantified(
    condition: Callable[..., object],
) -> tuple[list[z3.ExprRef], z3.BoolRef, z3.BoolRef]:
    """Return the variables, the range and the body of a quantifier over brokers."""
    # The depth is part of each name, so that an inner quantifier captures no outer variable.
    depth = _quantifier_depth.get()
    bound = nodes(*(f"x{depth}.{n}" for n in range(condition.__code__.co_argcount)))
    token = _quantifier_depth.set(depth + 1)
    try:
        return [to_z3(node) for node in bound], are_brokers(*bound), formula(condition, *bound)
    finally:
        _quantifier_depth.reset(token)


def arbitrary_state() -> State:
    """Return a state about which nothing is known."""
    values: dict[str, Any] = {}
    for name, declared in VARIABLES.items():
        sort = to_z3(declared["default"]).sort()
        function = z3.Function(name, *[NODE] * declared["arity"], sort)
        values[name] = SymbolicTable(function) if declared["arity"] else Term(function())
    return SymbolicState(brokers=(), **values)


def restater(state: State) -> Callable[[z3.BoolRef], z3.BoolRef]:
    """Return a function that rewrites a formula about `arbitrary_state()` to be about `state`.

    `state` must be a successor of `arbitrary_state()`. Rewriting is equivalent to running the
    condition again on `state`, and is much faster.
    """
    changes = []
    for name, declared in VARIABLES.items():
        value = getattr(state, name)
        if not declared["arity"]:
            changes.append((z3.Function(name, to_z3(value).sort()), to_z3(value)))
        elif value.assignments:
            parameters = [z3.Var(n, NODE) for n in range(declared["arity"])]
            changes.append((value.default, value.at(*parameters)))
    return lambda statement: z3.substitute_funs(statement, *changes)
