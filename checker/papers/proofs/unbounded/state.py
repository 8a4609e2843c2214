"""The `State` and `Step` types of the simplified protocol that is proved for any network size."""

# ruff: noqa: RUF009 (`variable` returns a dataclass field)

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, fields
from itertools import product
from typing import Any, Generic, TypeVar

Node = str  # a broker, or one of the two other values of a next hop
Pair = tuple[Node, Node]
LOST: Node = "(lost)"
SUBSCRIBER: Node = "(subscriber)"

Key = TypeVar("Key")
Value = TypeVar("Value")


class Table(dict[Key, Value], Generic[Key, Value]):
    """A dictionary with a default for missing keys. The default is never stored, so `==` works."""

    __slots__ = ("default",)

    def __init__(self, default: Value) -> None:
        self.default = default

    def __missing__(self, key: Key) -> Value:
        return self.default

    def __setitem__(self, key: Key, value: Value) -> None:
        if value == self.default:
            self.pop(key, None)
        else:
            super().__setitem__(key, value)

    def copy(self) -> Table[Key, Value]:
        table: Table[Key, Value] = Table(self.default)
        table.update(self)
        return table


def variable(default: object, arity: int = 0) -> Any:
    """Declare a variable of the state: a table over `arity` brokers, or a single value."""
    return field(
        default_factory=lambda: Table(default) if arity else default,
        metadata={"default": default, "arity": arity},
    )


@dataclass
class State:
    """What the brokers and channels hold about one subscriber s and one event e.

    A pair is a channel, as (sender, receiver). Channels store only counts, not an order. So
    messages may overtake each other unless a step's guard forbids it.
    """

    brokers: Sequence[Node]
    link: Table[Pair, bool] = variable(False, 2)  # the link is up, whatever its ends believe
    half_open: Table[Pair, bool] = variable(False, 2)  # link failed; the sender is unaware
    attached: Table[Node, bool] = variable(False, 1)  # s has a link to this broker
    mig: Table[Node, bool] = variable(False, 1)  # a MIG from s is in flight to this broker
    deserted: Table[Node, bool] = variable(False, 1)  # s left, and the broker has yet to notice
    sequence_number: int = variable(1)  # the number of the last message that s sent
    next_hop: Table[Node, Node] = variable(LOST, 1)  # P(s)
    # The sequence number with which s attached to this broker, as the broker stores it or as s's
    # announcement (MIG) carries it.
    arrival: Table[Node, int] = variable(1, 1)
    turns: Table[Pair, int] = variable(0, 2)  # TURN messages that list s
    # The sequence number in the channel's TURN. The invariant allows only one TURN per channel.
    turn_number: Table[Pair, int] = variable(1, 2)
    bmig_c: Table[Pair, bool] = variable(False, 2)  # the link's first message says: s is reachable
    # The link's first message says: s is known, but not reachable.
    bmig_o: Table[Pair, bool] = variable(False, 2)
    # The copies of e that are addressed to s:
    pubs: Table[Pair, int] = variable(0, 2)  # between two brokers
    queued: Table[Node, int] = variable(0, 1)  # in Q(s)
    returned: Table[Node, int] = variable(0, 1)  # undelivered, and due back to this broker
    last_hop: Table[Node, int] = variable(0, 1)  # on the way from this broker to s
    received: int = variable(0)
    is_published: bool = variable(False)  # the publisher's broker has matched e to s

    def every(self, condition: Callable[..., object]) -> bool:
        """Return whether `condition` holds for all brokers, one for each of its parameters."""
        choices = product(self.brokers, repeat=condition.__code__.co_argcount)
        return all(condition(*brokers) for brokers in choices)

    def some(self, condition: Callable[..., object]) -> bool:
        """Return whether `condition` holds for some brokers, one for each of its parameters."""
        choices = product(self.brokers, repeat=condition.__code__.co_argcount)
        return any(condition(*brokers) for brokers in choices)

    def copy(self) -> State:
        values = {
            name: value.copy() if hasattr(value, "default") else value
            for name, value in vars(self).items()
        }
        return type(self)(**values)

    def key(self) -> tuple[object, ...]:
        """Return a hashable value that identifies the state."""
        return tuple(
            frozenset(value.items()) if isinstance(value, Table) else value
            for value in (getattr(self, name) for name in VARIABLES)
        )


VARIABLES = {declared.name: declared.metadata for declared in fields(State) if declared.metadata}


def is_broker(hop: Node) -> bool:
    return hop != LOST and hop != SUBSCRIBER


@dataclass(frozen=True)
class Step:
    """A step of the protocol: `effect` changes the state in place, and may run if `guard` holds.

    Both functions take the state and `arity` brokers.
    """

    guard: Callable[..., object]
    effect: Callable[..., None]
    is_move: bool  # whether this is an action of the environment, which need never happen

    @property
    def name(self) -> str:
        return self.effect.__name__.replace("_", " ")

    @property
    def arity(self) -> int:
        return self.effect.__code__.co_argcount - 1

    def after(self, state: State, *brokers: Node) -> State:
        """Return the successor of `state`. The guard must hold."""
        successor = state.copy()
        self.effect(successor, *brokers)
        return successor


def when(
    guard: Callable[..., object], is_move: bool = False
) -> Callable[[Callable[..., None]], Step]:
    """Return a decorator that turns a function into a `Step` with this guard."""
    return lambda effect: Step(guard, effect, is_move)
