"""Prove that the simplified protocol terminates once links and the subscriber stop moving.

Each item of pending work, such as a message in flight, has a rank: a tuple of natural numbers,
compared lexicographically. Z3 shows that each step replaces an item with items of lower rank, if
any. So the multiset of ranks, the *measure*, decreases. The steps may come in any order: no
fairness is assumed.

Two facts are not checked by Z3. Finitely many brokers hold finitely many items. And a finite
multiset of ranks cannot decrease forever (Dershowitz and Manna).

The links must form a forest. Each link has either a next hop over it, or a message in flight that
reverses a route (TURN). A ring has too few next hops for its links, since one broker points at the
subscriber. So a TURN would circle forever.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any

import z3

from .invariant import INVARIANT, has_number
from .obligations import Obligation, holds, transitions
from .protocol import MOBILITY, STEPS, change_filters, has_bmig
from .state import SUBSCRIBER, Node, State, Step, is_broker
from .terms import (
    NODE,
    SymbolicTable,
    Term,
    arbitrary_state,
    are_brokers,
    formula,
    nodes,
    paths,
    restater,
    to_number,
    to_z3,
)

# ---- what stays fixed once moves stop ------------------------------------------------------------


@dataclass(frozen=True)
class Frame:
    """The facts about the forest and the subscriber that stay fixed once moves stop.

    A link from x to y cuts its tree in two. The brokers on y's side are *ahead* of the link.
    """

    is_ahead: Any  # by (x, y, broker)
    size: Any  # by (x, y): how many brokers are ahead
    newest: Any  # the subscriber's sequence number after the last move
    # For each sequence number, the broker to which the subscriber attached with it (arbitrary if
    # none).
    owner: Any


def numbers_fit(state: State, frame: Frame, x: Node, y: Node) -> bool:
    t = state.arrival[x]
    is_bounded = all(number <= frame.newest for number in (1, t, state.turn_number[x, y]))
    may_reject = state.next_hop[x] == SUBSCRIBER or state.mig[x]
    return is_bounded and (not may_reject or frame.owner[t] == x)


def numbers_are_read_off(state: State, frame: Frame) -> bool:
    """Return whether `frame.newest` and `frame.owner` agree with the numbers in `state`."""

    def has_owner(x: Node) -> bool:
        owner = frame.owner[state.arrival[x]]
        is_owner = has_number(state, owner) and state.arrival[owner] == state.arrival[x]
        return not has_number(state, x) or (is_broker(owner) and is_owner)

    return frame.newest == state.sequence_number and state.every(has_owner)


def is_forest(state: State, frame: Frame) -> bool:
    """Return whether `frame.is_ahead` and `frame.size` behave as they do in a forest.

    First-order logic cannot state "no cycle", so the proof assumes only these consequences.
    """

    def starts(x: Node, y: Node) -> bool:
        if not state.link[x, y]:
            return True
        return frame.size[x, y] >= 0 and frame.is_ahead[x, y, y] and not frame.is_ahead[x, y, x]

    def continues(x: Node, y: Node, z: Node, u: Node) -> bool:
        if not (state.link[x, y] and state.link[y, z] and z != x):
            return True
        is_subset = frame.is_ahead[x, y, u] or not frame.is_ahead[y, z, u]
        return is_subset and frame.size[y, z] < frame.size[x, y]

    return state.every(starts) and state.every(continues)


# ---- the measure ---------------------------------------------------------------------------------

Rank = tuple[int, ...]


@dataclass(frozen=True)
class Work:
    """A kind of pending work, such as TURNs in flight, with how to count and rank its items.

    The *place* of an item is a broker, a channel, or nothing.
    """

    count: Callable[..., int]  # takes the state and the brokers of the place
    rank: Callable[..., Rank] = lambda state, frame, *place: ()

    @property
    def arity(self) -> int:
        return self.count.__code__.co_argcount - 1


def turn_rank(state: State, frame: Frame, x: Node, y: Node) -> Rank:
    """Return the rank of the TURN from x to y, which falls whenever a broker passes it on.

    The TURN's sequence number identifies one attachment of the subscriber. The rank has three
    parts:

    * the age of that attachment;
    * whether its broker is on y's side of the link;
    * the number of brokers on y's side.

    Forwarding lowers the third part. If the subscriber's broker sends the TURN back with its own
    number, the first or second part falls.
    """
    t = state.turn_number[x, y]
    is_homeward = frame.is_ahead[x, y, frame.owner[t]]
    return frame.newest - t, is_homeward, frame.size[x, y]


def pub_rank(state: State, frame: Frame, x: Node, y: Node) -> Rank:
    """Return the rank of an event (PUB) in flight from x to y.

    The event turns back at most once, because no two brokers point at each other.
    """
    if not state.link[x, y]:
        return 0, 0, 0  # the event waits until x notices the link's failure
    return 1, state.next_hop[y] == x, frame.size[x, y]


# The kinds of work, from the lowest rank to the highest. A step that removes an item may add any
# number of items of lower kinds.
WORK = (
    Work(lambda state, x: state.last_hop[x]),
    Work(lambda state, x, y: state.pubs[x, y], pub_rank),
    Work(lambda state, x: state.returned[x]),
    Work(lambda state, x, y: state.turns[x, y], turn_rank),
    Work(has_bmig),
    Work(lambda state, x: state.mig[x]),
    Work(lambda state, x: state.deserted[x]),
    Work(lambda state, x, y: state.half_open[x, y]),
    Work(lambda state: not state.is_published),
)


# ---- obligations ---------------------------------------------------------------------------------


def arbitrary_frame() -> Frame:
    return Frame(
        is_ahead=SymbolicTable(z3.Function("is_ahead", NODE, NODE, NODE, z3.BoolSort())),
        size=SymbolicTable(z3.Function("size", NODE, NODE, z3.IntSort())),
        newest=Term(z3.Int("newest")),
        owner=SymbolicTable(z3.Function("owner", z3.IntSort(), NODE)),
    )


class Items:
    """The items of one kind at one place in `arbitrary_state()`, as Z3 terms."""

    def __init__(self, kind: int, brokers: Sequence[Node]) -> None:
        work = WORK[kind]
        place = brokers[: work.arity]
        state = arbitrary_state()
        outcomes = paths(
            lambda: (work.count(state, *place), *work.rank(state, arbitrary_frame(), *place))
        )
        cases = [[z3.If(path, to_number(n), 0) for n in numbers] for path, numbers in outcomes]
        self.kind = kind
        self.count, *self.rank = (z3.Sum(column) for column in zip(*cases, strict=True))
        # Copies of the count and rank from before a step. `restater`, which rewrites a formula for
        # the state after the step, leaves them alone.
        self.old_count = z3.FreshInt()
        self.old_rank = [z3.FreshInt() for _ in self.rank]

    def remember(self) -> z3.BoolRef:
        pairs = zip([self.old_count, *self.old_rank], [self.count, *self.rank], strict=True)
        return z3.And([old == value for old, value in pairs])

    def is_natural(self) -> z3.BoolRef:
        has_natural_rank = z3.And([part >= 0 for part in self.rank])
        return z3.Or(self.count == 0, z3.And(self.count > 0, has_natural_rank))

    def is_below_old(self, other: Items) -> z3.BoolRef:
        if self.kind != other.kind:
            return z3.BoolVal(self.kind < other.kind)
        is_below = z3.BoolVal(False)
        for part, old in reversed(list(zip(self.rank, other.old_rank, strict=True))):
            is_below = z3.Or(part < old, z3.And(part == old, is_below))
        return is_below

    def has_not_grown(self) -> z3.BoolRef:
        has_kept_rank = z3.And([a == b for a, b in zip(self.rank, self.old_rank, strict=True)])
        has_not_risen = z3.Or(has_kept_rank, self.is_below_old(self))
        return z3.Or(self.count == 0, z3.And(self.count <= self.old_count, has_not_risen))


def descent(taken: Sequence[Items], anywhere: Sequence[Items]) -> z3.BoolRef:
    """Return the formula which says that a step lowers the measure.

    The step must remove one of the items in `taken`. If it adds an item to `anywhere`, or raises
    one's rank, that item must rank below a removed one.
    """
    removals = [(items.count < items.old_count, items) for items in taken]
    claims = [z3.Or([is_removed for is_removed, _ in removals])]
    for items in anywhere:
        is_outranked = [z3.And(is_removed, items.is_below_old(old)) for is_removed, old in removals]
        claims.append(z3.Or(items.has_not_grown(), *is_outranked))
    return z3.And(claims)


def instances(premise: z3.BoolRef, terms: Sequence[Node]) -> z3.BoolRef:
    """Return a weaker premise, in which each "for all" ranges only over `terms`.

    This helps Z3, which sometimes exceeds its limit if it must choose the instances itself. A
    quantifier with more variables than `terms` is dropped.
    """
    if z3.is_and(premise) or z3.is_or(premise):
        parts = [instances(part, terms) for part in premise.children()]
        return z3.And(parts) if z3.is_and(premise) else z3.Or(parts)
    if not (z3.is_quantifier(premise) and premise.is_forall()):
        return premise
    if premise.num_vars() > len(terms):
        return z3.BoolVal(True)
    body = premise.body()
    choices = product(map(to_z3, terms), repeat=premise.num_vars())
    return z3.And([z3.substitute_vars(body, *choice) for choice in choices])


def termination(steps: Sequence[Step] = STEPS) -> Iterator[Obligation]:
    """Yield the proof obligations that the measure is well founded, and that each step lowers it.

    Steps in MOBILITY are exempt, and a change of filters need only not raise the measure.
    """
    state = arbitrary_state()
    frame = arbitrary_frame()
    a, b, x, y = nodes("a", "b", "x", "y")  # the step is at a and b; x and y are any place
    invariant = [holds(conjunct) for conjunct in INVARIANT]
    fit = formula(numbers_fit, state, frame, x, y)
    read_off = formula(numbers_are_read_off, state, frame)
    yield Obligation("the numbers fit a frame", [*invariant, read_off, are_brokers(x, y)], fit)

    forest = formula(is_forest, state, frame)
    owner = frame.owner[state.turn_number[a, b]]
    pairs = ([a, state.next_hop[a]], [a, b], [b, state.next_hop[b]], [x, y])
    all_fit = to_z3(state.every(lambda u, v: numbers_fit(state, frame, u, v)))
    anywhere = [Items(kind, [x, y]) for kind in range(len(WORK))]
    taken = [Items(kind, [a, b]) for kind in range(len(WORK))]
    keeps_link = to_z3(state.link[x, y]) == z3.Bool("was_linked")
    premises = [
        are_brokers(x, y, owner),
        *(instances(z3.And(*invariant, forest, all_fit), pair) for pair in pairs),
        instances(forest, [a, b, state.next_hop[b], owner]),
        keeps_link,
        *(items.remember() for items in (*taken, *anywhere)),
    ]
    are_natural = z3.And([items.is_natural() for items in anywhere])
    yield Obligation("ranks are natural numbers", premises, are_natural)

    falls = ("lowers", descent(taken, anywhere))
    stays = ("does not raise", z3.And([items.has_not_grown() for items in anywhere]))
    for step in steps:
        if step in MOBILITY:
            continue
        verb, claim = stays if step == change_filters else falls
        # `Frame`'s facts must still hold after the step, since the next step relies on them.
        afterwards = z3.And(keeps_link, fit, claim)
        cases = [z3.Implies(path, restater(after)(afterwards)) for path, after in transitions(step)]
        yield Obligation(f"{step.name} {verb} the measure", premises, z3.And(cases))
