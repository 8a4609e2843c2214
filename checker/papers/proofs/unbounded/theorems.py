"""The theorems about the simplified protocol in `protocol.py`, with their lemmas and assumptions.

The invariant holds initially, and every step preserves it. Each property then follows from the
invariant. Z3 proves all of this, except one argument in the docstring of `routes_spread`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

import z3

from .invariant import INVARIANT, Condition, arrows, at_least_one_copy, name_of, one_arrow_per_link
from .obligations import Obligation, holds, is_enabled, parameters, preservation
from .protocol import STEPS
from .state import LOST, SUBSCRIBER, VARIABLES, Node, State
from .termination import termination
from .terms import to_z3

ASSUMPTIONS = (
    (
        "at the start, every broker has the subscriber's filters, one end of each link points over"
        " it, and nothing is in flight"
    ),
    "the subscriber is attached to at most one broker at a time, and wants the events it missed",
    "no message is lost or duplicated on a link that is up",
    (
        "each end of a failed link detects the failure at a time of its own, and then gets back"
        " exactly the events that did not arrive"
    ),
    "two ends reconnect only after both have detected the failure, and BMIG opens each new link",
    "a broker that crashes keeps its state",
)


def is_initial(state: State) -> bool:
    """Return whether each link has exactly one next hop over it, and no message is under way."""

    def is_unused(x: Node, y: Node) -> bool:
        for name, declared in VARIABLES.items():
            if name not in ("link", "attached", "next_hop", "sequence_number"):
                value = getattr(state, name)
                if declared["arity"]:
                    value = value[(x, y) if declared["arity"] == 2 else x]
                if value != declared["default"]:
                    return False
        return True

    def is_routed(x: Node, y: Node) -> bool:
        is_link = state.link[x, y]
        return arrows(state, x, y) + arrows(state, y, x) == (1 if is_link else 0)

    return (
        state.sequence_number >= 1  # the subscriber has sent one SUB per filter
        and state.every(is_unused)
        and state.every(is_routed)
        and state.every(lambda x: state.attached[x] == (state.next_hop[x] == SUBSCRIBER))
        and state.every(lambda x, y: x == y or not (state.attached[x] and state.attached[y]))
    )


def induction() -> Iterator[Obligation]:
    """Yield the proof obligations that the invariant holds initially and after every step."""
    for conjunct in INVARIANT:
        yield Obligation(f"initially: {name_of(conjunct)}", [holds(is_initial)], holds(conjunct))
    yield from preservation()


# ---- consequences of the invariant ---------------------------------------------------------------


def received_at_most_once(state: State) -> bool:
    return state.received <= 1


def home_points_at_subscriber(state: State) -> bool:
    return state.every(lambda x: not state.attached[x] or state.next_hop[x] == SUBSCRIBER)


def routes_spread(state: State) -> bool:
    """Return whether, on every link, one end's next hop is the other end.

    This implies that all routes lead to the subscriber. Take any path that starts at the
    subscriber's broker and repeats no broker. Its first broker points at the subscriber, so the
    second must point at the first. By induction each broker points at the one before it. The path
    is thus unique, so the subscriber's component can be quiescent only if it is a tree.
    """
    hop = state.next_hop
    return state.every(lambda x, y: not state.link[x, y] or hop[y] == x or hop[x] == y)


def routed_brokers_queue_nothing(state: State) -> bool:
    return state.every(lambda x: state.next_hop[x] == LOST or state.queued[x] == 0)


def received_or_queued(state: State) -> bool:
    return (
        not state.is_published or state.received == 1 or state.some(lambda x: state.queued[x] > 0)
    )


def quiescence() -> Iterator[z3.BoolRef]:
    """Yield formulas which say that no step is enabled, except moves of the environment."""
    for step in STEPS:
        if not step.is_move:
            yield z3.ForAll([*map(to_z3, parameters(step))], z3.Not(is_enabled(step)))


def always(*conditions: Condition) -> Iterator[Obligation]:
    premises = [*map(holds, INVARIANT)]
    for condition in conditions:
        yield Obligation(f"always: {name_of(condition)}", premises, holds(condition))


def at_quiescence(*conditions: Condition) -> Iterator[Obligation]:
    premises = [*map(holds, INVARIANT), *quiescence()]
    for condition in conditions:
        yield Obligation(f"at quiescence: {name_of(condition)}", premises, holds(condition))


Lemma = Callable[[], Iterator[Obligation]]
CONVERGES: Lemma = partial(at_quiescence, home_points_at_subscriber, routes_spread)
FLUSHES: Lemma = partial(always, routed_brokers_queue_nothing)
KEEPS: Lemma = partial(always, at_least_one_copy)
ARRIVES: Lemma = partial(at_quiescence, received_or_queued)


@dataclass(frozen=True)
class Theorem:
    """The statement proved about one property. It follows from `induction` and from `lemmas`."""

    statement: str
    lemmas: tuple[Lemma, ...]
    caveat: str = ""  # a few words, if the statement says less than the property does

    @property
    def needs_termination(self) -> bool:
        return termination in self.lemmas


THEOREMS = {
    "arrow": Theorem(
        "one end of each link points over it, or one reversal is in flight",
        (partial(always, one_arrow_per_link),),
    ),
    "no-duplicate": Theorem(
        "the subscriber receives an event at most once",
        (partial(always, received_at_most_once),),
    ),
    "routing-converged": Theorem(
        "at quiescence, each next hop in the subscriber's component follows the path to it. That"
        " the brokers then have its current filters is not proved, only checked",
        (CONVERGES,),
        caveat="routes only",
    ),
    "no-routing-loop": Theorem(
        "at quiescence, following the next hops in that component leads to the subscriber",
        (CONVERGES,),
    ),
    "no-stranded-event": Theorem(
        "at quiescence, no broker in that component has an event queued for the subscriber",
        (CONVERGES, FLUSHES),
    ),
    "delivered": Theorem(
        "an event that its first broker has matched is never lost. At quiescence it has arrived,"
        " unless it is queued outside the subscriber's component. That this broker has the filters"
        " to match each owed event is not proved, only checked",
        (KEEPS, CONVERGES, FLUSHES, ARRIVES),
        caveat="not filters",
    ),
    "eventual-quiescence": Theorem(
        "if moves stop and leave a finite forest, as the overlay does, then reversals and events"
        " become quiescent, in any order of steps and however late failures are detected. That the"
        " exchange of filters ends is not proved, only checked",
        (termination,),
        caveat="not filters",
    ),
    "eventual-delivery": Theorem(
        "if moves stop and leave a finite forest, a matched event arrives, unless it ends in a"
        " queue outside the subscriber's component. That each owed event is matched, and that the"
        " exchange of filters ends, is only checked",
        (termination, KEEPS, CONVERGES, FLUSHES, ARRIVES),
        caveat="not filters",
    ),
}
