"""Prove that the abstract protocol terminates once moves and changes of filters stop.

Each item of pending work, such as a message in flight, has a rank: its kind, and then a tuple of
natural numbers. Z3 shows that each step replaces an item with items of lower rank, if any. So the
multiset of ranks, the *measure*, decreases. The steps may come in any order: no fairness is
assumed.

The kinds form three tiers. A step lowers the measure of one tier and raises none above it, while it
may do anything to the tiers below.

1. The subscriber's answers end. Only the home makes versions, and it sends FILTERS only for a MIG
   or when it adopts a newer version. An answer lifts it to the newest version of all.
2. The versions then spread, and the failures are noticed. No new home appears after that.
3. The TURNs and the event then come to rest. Only this tier needs the links to form a forest. A
   ring has too few next hops for its links, since one broker points at the subscriber. So a TURN
   would circle forever.

Z3 does not check that finitely many brokers hold finitely many items, nor that a finite multiset of
ranks cannot decrease forever (Dershowitz and Manna).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any

import z3

from .filter_invariant import VERSIONS
from .filter_steps import is_late, mig_is_pending, receive_late
from .obligations import Obligation, holds, is_enabled, parameters
from .protocol import STEPS
from .routing_invariant import ARROWS, COPIES, EVENT, HOMES, LINKS, is_home
from .routing_steps import deliver, receive_pub, receive_turn, take_back
from .state import LOST, NONE, Node, State, Step, is_broker, names
from .subscriber_steps import change_another, omit_list, receive_filters
from .terms import (
    NODE,
    SymbolicTable,
    Term,
    arbitrary_state,
    are_brokers,
    formula,
    paths,
    restater,
    symbols,
    to_number,
    to_z3,
)

# ---- what stays fixed in the lowest tier ---------------------------------------------------------


@dataclass(frozen=True)
class Frame:
    """The facts about the forest and the homes that the steps of the lowest tier keep.

    A link from x to y cuts its tree in two. The brokers on y's side are *ahead* of the link.
    """

    is_ahead: Any  # by (x, y, broker)
    size: Any  # by (x, y): how many brokers are ahead
    newest: Any  # no home and no TURN has a higher number
    owner: Any  # by sequence number: the home that has it, or any broker


def numbers_fit(s: State, frame: Frame, x: Node, y: Node) -> bool:
    is_owner = s.arrival[x] <= frame.newest and frame.owner[s.arrival[x]] == x
    return frame.newest >= max(1, s.turn_number[x, y]) and (is_owner or not is_home(s, x))


def numbers_are_read_off(s: State, frame: Frame) -> bool:
    """Return whether `frame.newest` and `frame.owner` agree with the numbers in the state."""

    def has_owner(x: Node) -> bool:
        owner = frame.owner[s.arrival[x]]
        return is_broker(owner) and is_home(s, owner) and s.arrival[owner] == s.arrival[x]

    return frame.newest == s.sent + 1 and s.every(lambda x: not is_home(s, x) or has_owner(x))


def is_forest(s: State, frame: Frame) -> bool:
    """Return whether `frame.is_ahead` and `frame.size` behave as they do in a forest.

    First-order logic cannot state "no cycle", so the proof assumes only these consequences.
    """

    def starts(x: Node, y: Node) -> bool:
        if not s.link[x, y]:
            return True
        return frame.size[x, y] >= 0 and frame.is_ahead[x, y, y] and not frame.is_ahead[x, y, x]

    def continues(x: Node, y: Node, z: Node, u: Node) -> bool:
        if not (s.link[x, y] and s.link[y, z] and z != x):
            return True
        is_subset = frame.is_ahead[x, y, u] or not frame.is_ahead[y, z, u]
        return is_subset and frame.size[y, z] < frame.size[x, y]

    return s.every(starts) and s.every(continues)


# ---- the measure ---------------------------------------------------------------------------------

Rank = tuple[int, ...]


@dataclass(frozen=True)
class Work:
    """A kind of pending work, such as TURNs in flight, with how to count and rank its items.

    The *place* of an item is its key in the state, such as a broker or a channel.
    """

    count: Callable[..., int]  # takes the state and the place
    rank: Callable[..., Rank] = lambda s, frame, *place: ()


def turn_rank(s: State, frame: Frame, x: Node, y: Node) -> Rank:
    """Return the rank of the TURN from x to y, which falls whenever a broker passes it on.

    The TURN's sequence number identifies one attachment of the subscriber. The rank has three
    parts:

    * the age of that attachment;
    * whether its broker is on y's side of the link;
    * the number of brokers on y's side.

    Forwarding lowers the third part. If the subscriber's broker sends the TURN back with its own
    number, the first or second part falls.
    """
    t = s.turn_number[x, y]
    is_homeward = frame.is_ahead[x, y, frame.owner[t]]
    return frame.newest - t, is_homeward, frame.size[x, y]


def pub_rank(s: State, frame: Frame, x: Node, y: Node) -> Rank:
    """Return the rank of an event (PUB) in flight from x to y.

    The event turns back at most once, because no two brokers point at each other.
    """
    if not s.link[x, y]:
        return 0, 0, 0  # the event waits until x notices the link's failure
    return 1, s.next_hop[y] == x, frame.size[x, y]


# The kinds of work, from the lowest rank to the highest. A step that removes an item may add any
# number of items of lower kinds.
ROUTING = (
    Work(lambda s, x: s.last_hop[x]),
    Work(lambda s, x, y: s.pubs[x, y], pub_rank),
    Work(lambda s, x: s.returned[x]),
    Work(lambda s, x, y: s.turns[x, y], turn_rank),
)
LAG = Work(lambda s, x: s.handled - s.version[x])  # the versions that x may yet adopt
SPREADING = (
    Work(lambda s, x: s.deserted[x]),
    Work(lambda s, x, y: s.half_open[x, y]),
    Work(lambda s, x, y, t, h: s.bsubs[x, y, t, h]),
    Work(lambda s, x, y, t: s.queries[x, y, t]),
    Work(lambda s, x, y, t, b, k: s.changes[x, y, t, b, k]),
    Work(lambda s, x, y: s.bmig[x, y] != NONE),
    LAG,
    Work(lambda s: s.sent - s.handled),
)
ANSWERING = (
    Work(lambda s, t, h: s.replies[t, h]),
    Work(lambda s: 0 if s.at == LOST else s.handled - s.version[s.at]),  # the home's lag
    Work(mig_is_pending),
    Work(lambda s, x: s.end[x] - s.read[x] if is_late(s, x) else 0),
)
WORK = (*ROUTING, *SPREADING, *ANSWERING)
ROUTING_STEPS = (deliver, receive_pub, take_back, receive_turn)  # the steps of the lowest tier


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

    def __init__(self, work: Work, place: Sequence[Any]) -> None:
        s, frame = arbitrary_state(), arbitrary_frame()
        outcomes = paths(lambda: (work.count(s, *place), *work.rank(s, frame, *place)))
        cases = [[z3.If(path, to_number(n), 0) for n in numbers] for path, numbers in outcomes]
        self.kind = WORK.index(work)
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
    quantifier over numbers, or with more variables than `terms`, is dropped.
    """
    if z3.is_and(premise) or z3.is_or(premise):
        parts = [instances(part, terms) for part in premise.children()]
        return z3.And(parts) if z3.is_and(premise) else z3.Or(parts)
    if not (z3.is_quantifier(premise) and premise.is_forall()):
        return premise
    sorts = [premise.var_sort(n) for n in range(premise.num_vars())]
    if len(sorts) > len(terms) or any(sort != NODE for sort in sorts):
        return z3.BoolVal(True)
    body = premise.body()
    choices = product(map(to_z3, terms), repeat=premise.num_vars())
    return z3.And([z3.substitute_vars(body, *choice) for choice in choices])


def termination(steps: Sequence[Step] = STEPS) -> Iterator[Obligation]:
    """Yield the obligations that the measure is well founded, and that each step lowers it.

    Moves are exempt, and so is the event's publication, which happens once.
    """
    s, frame = arbitrary_state(), arbitrary_frame()
    a, b = symbols("xy", "step")  # the step's brokers
    x, y = symbols("xy", "any")  # any place
    invariant = [*map(holds, (*VERSIONS, *LINKS, *HOMES))]
    fit = formula(numbers_fit, s, frame, x, y)
    read_off = formula(numbers_are_read_off, s, frame)
    yield Obligation("the numbers fit a frame", [*invariant, read_off, are_brokers(x, y)], fit)

    anywhere = [Items(work, symbols(names(work.count), "any")) for work in WORK]
    taken = [Items(work, symbols(names(work.count), "step")) for work in WORK]
    taken.append(Items(LAG, [b]))
    keeps_link = to_z3(s.link[x, y]) == z3.Bool("was_linked")
    before = [are_brokers(x, y), keeps_link, *(items.remember() for items in (*taken, *anywhere))]

    forest = formula(is_forest, s, frame)
    owner = frame.owner[s.turn_number[a, b]]
    all_fit = to_z3(s.every(lambda u, v: numbers_fit(s, frame, u, v)))
    facts = z3.And(*invariant, *map(holds, (*ARROWS, *COPIES, *EVENT)), forest, all_fit)
    pairs = ([a, s.next_hop[a]], [a, b], [b, s.next_hop[b]], [x, y])
    framed = [
        are_brokers(owner),
        *(instances(facts, pair) for pair in pairs),
        instances(forest, [a, b, s.next_hop[b], owner]),
    ]
    are_natural = z3.And([items.is_natural() for items in anywhere])
    yield Obligation("ranks are natural numbers", [*invariant, *framed, *before], are_natural)

    def falls_from(lowest: Work) -> z3.BoolRef:
        kind = WORK.index(lowest)
        return descent([items for items in taken if items.kind >= kind], anywhere[kind:])

    for step in steps:
        verb, premises = "lowers", invariant
        if step in (change_another, omit_list):
            # A real answer to FILTERS is one `receive_filters`, and these steps for other filters.
            verb = "does not raise"
            claim = z3.And([items.has_not_grown() for items in anywhere[-len(ANSWERING) :]])
        elif step.is_move:
            continue
        elif step in (receive_filters, receive_late):
            claim = falls_from(ANSWERING[0])
        elif step in ROUTING_STEPS:
            # The frame must still fit after the step, since the next step relies on it.
            premises, claim = framed, z3.And(fit, falls_from(ROUTING[0]))
        else:
            claim = falls_from(SPREADING[0])
        goal = restater(step.effect, *parameters(step))(z3.And(keeps_link, claim))
        name = f"{step.name} {verb} the measure"
        yield Obligation(name, [*premises, *before, is_enabled(step)], goal)
