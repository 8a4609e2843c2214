"""The `State` and `Step` types of the abstract protocol.

A one-letter name of a key or parameter gives its type: i, u, v, x, y and z are brokers, h is a
truth value, k is a kind of request, and b, n and t are sequence numbers. A quantifier learns from
these names what it ranges over.
"""

# ruff: noqa: RUF009 (`variable` returns a dataclass field)

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, fields
from functools import cached_property
from itertools import product
from typing import Any

Node = str  # a broker, or one of the two other values of a next hop
Pair = tuple[Node, Node]
LOST: Node = "(lost)"
SUBSCRIBER: Node = "(subscriber)"
NONE = -1  # in `State.bmig`: no BMIG is in flight

# The kinds of request that the subscriber sends: SUB(f), UNS(f), a SUB or UNS of another filter
# that lists f, one that omits f, and MIG.
KINDS = SUB, UNS, LISTS, OMITS, MIG = 1, 2, 3, 4, 5
BROKER_NAMES = ("i", "u", "v", "x", "y", "z")


class Table[Key, Value](dict[Key, Value]):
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


def variable(default: object, keys: str = "", ghost: bool = False) -> Any:
    """Declare a variable of the state: a table with one letter for each key, or a single value.

    A ghost records history. No broker or subscriber reads it. A state gets a table only on first
    use, since most states use a quarter of their tables.
    """
    initial = cached_property(lambda _: Table(default)) if keys else default
    return field(default=initial, metadata={"default": default, "keys": keys, "ghost": ghost})


def names(function: Callable[..., object]) -> list[str]:
    """Return the names of a function's parameters, except the state `s`."""
    code = function.__code__
    return [name for name in code.co_varnames[: code.co_argcount] if name != "s"]


@dataclass(init=False, eq=False)
class State:
    """What the network holds about one subscriber, one of its filters, f, and one event.

    The defaults are the initial state. A key that starts with x, y is the channel from x to y. Such
    channels store counts and no order, so messages overtake each other unless a guard forbids it.
    """

    brokers: Sequence[Node]

    # Links are acknowledged, so an event may return although it arrived. `lossy_link.py` proves
    # that they are FIFO queues otherwise, however many frames are lost.
    is_layered: bool = variable(False)

    # The subscriber, which numbers its requests 1, 2, 3 and so on:
    wants: bool = variable(False)  # it wants f
    asked: bool = variable(False)  # it has wanted f at some time
    sent: int = variable(0)  # the number of its last request
    last: int = variable(0)  # the number of its last SUB or UNS that listed filters
    at: Node = variable(LOST)  # the broker to which it has a working link
    up: Table[int, int] = variable(0, "t")  # the kind of request t
    handled: int = variable(0)  # only the requests after this number are in flight to `at`
    replies: Table[tuple[int, bool], int] = variable(0, "th")  # FILTERS in flight: version, has f

    # A connection that the subscriber has left:
    deserted: Table[Node, bool] = variable(False, "x")  # broker x has yet to notice
    read: Table[Node, int] = variable(0, "x")  # x may still read the requests after this number,
    end: Table[Node, int] = variable(0, "x")  # up to this number

    # The brokers:
    version: Table[Node, int] = variable(0, "x")  # T(s)
    has: Table[Node, bool] = variable(False, "x")  # f is in F(s)
    knows: Table[Node, bool] = variable(False, "x")  # P(s) is set, if only to `lost`
    next_hop: Table[Node, Node] = variable(LOST, "x")  # P(s)
    arrival: Table[Node, int] = variable(1, "x")  # the request that made x a home, while it is one

    # The links, and the control messages on them:
    link: Table[Pair, bool] = variable(False, "xy")  # the link is up, whatever its ends believe
    joiner: Table[Pair, bool] = variable(False, "xy")  # the link is up, and x opened it
    half_open: Table[Pair, bool] = variable(False, "xy")  # it failed, and x has yet to notice
    bmig: Table[Pair, int] = variable(NONE, "xy")  # the BMIG's version; 0 if it lists none
    bmig_c: Table[Pair, bool] = variable(False, "xy")  # the BMIG lists the subscriber as reachable
    turns: Table[Pair, int] = variable(0, "xy")
    turn_number: Table[Pair, int] = variable(1, "xy")  # the invariant allows one TURN per channel
    # SUB and UNS by version, base version and kind; BSUB by version and whether it has f:
    changes: Table[tuple[Node, Node, int, int, int], int] = variable(0, "xytbk")
    bsubs: Table[tuple[Node, Node, int, bool], int] = variable(0, "xyth")
    claim: Table[Pair, int] = variable(0, "xy")  # the version of the one that is a claim, or 0
    queries: Table[tuple[Node, Node, int], int] = variable(0, "xyt")  # BQUERY

    # The copies of the event that are addressed to the subscriber:
    is_published: bool = variable(False)  # the publisher's broker has matched the event
    pubs: Table[Pair, int] = variable(0, "xy")  # between two brokers
    queued: Table[Node, int] = variable(0, "x")  # in Q(s)
    returned: Table[Node, int] = variable(0, "x")  # undelivered, and due back to this broker
    last_hop: Table[Node, int] = variable(0, "x")  # on the way from this broker to the subscriber
    received: int = variable(0)
    is_recorded: bool = variable(False)  # the subscriber will discard further copies

    # The history of the versions:
    made: Table[int, bool] = variable(False, "t", ghost=True)  # a broker made version t
    holds: Table[int, bool] = variable(False, "t", ghost=True)  # version t has f
    base: Table[int, int] = variable(0, "t", ghost=True)  # the version that t changed
    kind: Table[int, int] = variable(0, "t", ghost=True)  # how t changed it

    # The history of the requests:
    first: int = variable(0, ghost=True)  # how many first requests, without lists, were sent
    told: int = variable(0, ghost=True)  # the last SUB(f) or UNS(f)
    listed: int = variable(0, ghost=True)  # the first request with a list on this connection, or 0
    old_listed: Table[Node, int] = variable(0, "x", ghost=True)  # `listed` when it left x

    # What is owed, as in docs/semantics.md:
    must: Table[Node, bool] = variable(False, "x", ghost=True)  # broker x must know f
    gone: bool = variable(False, ghost=True)  # no broker may have f
    owed: bool = variable(False, ghost=True)  # the event must arrive, because of f

    def __init__(self, brokers: Sequence[Node], **values: Any) -> None:
        vars(self).update(values, brokers=brokers)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, State) and self.changed() == other.changed()

    def changed(self) -> dict[str, Any]:
        """Return the variables that differ from the initial state's."""
        return {n: x for n, x in vars(self).items() if n != "brokers" and x != INITIAL[n]}

    # ---- loops, which `terms.SymbolicState` replaces with quantifiers ----------------------------

    def choices(self, function: Callable[..., object]) -> Iterator[tuple[Any, ...]]:
        """Yield all arguments for `function`. No table has a number above `sent` as a key."""
        ranges: dict[str, Sequence[object]] = {"h": (False, True), "k": KINDS}
        ranges.update(dict.fromkeys(BROKER_NAMES, self.brokers))
        return product(*(ranges.get(name, range(self.sent + 2)) for name in names(function)))

    def every(self, condition: Callable[..., object]) -> bool:
        return all(condition(*values) for values in self.choices(condition))

    def some(self, condition: Callable[..., object]) -> bool:
        return any(condition(*values) for values in self.choices(condition))

    def every_in(self, messages: Table[Any, int], condition: Callable[..., object]) -> bool:
        """Return whether `condition` holds for the key of each message in flight."""
        return all(condition(*key) for key in messages)

    def clear(self, table: Table[Any, Any], *prefix: Node) -> None:
        """Reset the entries whose key starts with `prefix` to 0 or False."""
        for key in [key for key in table if not prefix or key[: len(prefix)] == prefix]:
            del table[key]

    def send_to_all(
        self, table: Table[Any, int], i: Node, condition: Callable[[Node], bool], *message: int
    ) -> None:
        """Send a message from i to each broker that meets the condition."""
        for y in filter(condition, self.brokers):
            table[(i, y, *message)] += 1

    def set_for_all(
        self, table: Table[Pair, int], i: Node, condition: Callable[[Node], bool], value: int
    ) -> None:
        """Set the entry of the channel from i to each broker that meets the condition."""
        for y in filter(condition, self.brokers):
            table[i, y] = value

    def run(self, procedure: Callable[..., None], *arguments: object) -> None:
        """Call a procedure. On a symbolic state, its paths do not multiply those of the caller."""
        procedure(self, *arguments)

    def copy(self) -> State:
        state = object.__new__(type(self))
        state.__dict__ = {
            name: value.copy() if name in TABLES else value
            for name, value in vars(self).items()
            if name not in TABLES or value
        }
        return state

    def key(self) -> tuple[object, ...]:
        """Return a hashable value that identifies the state."""
        changed = sorted(self.changed().items())
        return tuple([(n, frozenset(x.items()) if n in TABLES else x) for n, x in changed])


VARIABLES = {declared.name: declared.metadata for declared in fields(State) if declared.metadata}
TABLES = {name for name, declared in VARIABLES.items() if declared["keys"]}
INITIAL: dict[str, Any] = {
    name: {} if name in TABLES else each["default"] for name, each in VARIABLES.items()
}
Condition = Callable[[State], bool]


def is_broker(hop: Node) -> bool:
    return hop != LOST and hop != SUBSCRIBER


@dataclass(frozen=True)
class Step:
    """A step of the protocol: `effect` changes the state in place, and may run if `guard` holds.

    Both functions take the state and the same arguments.
    """

    guard: Callable[..., object]
    effect: Callable[..., None]
    is_move: bool  # whether this is an action of the environment, which need never happen

    @property
    def name(self) -> str:
        return self.effect.__name__.replace("_", " ")

    def after(self, state: State, *arguments: object) -> State:
        """Return the successor of `state`. The guard must hold."""
        successor = state.copy()
        self.effect(successor, *arguments)
        return successor


def when(
    guard: Callable[..., object], is_move: bool = False
) -> Callable[[Callable[..., None]], Step]:
    """Return a decorator that turns a function into a `Step` with this guard."""
    return lambda effect: Step(guard, effect, is_move)
