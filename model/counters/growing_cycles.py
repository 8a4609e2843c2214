"""Prove that a sequence of steps can repeat forever, although it raises some numbers each time.

A counterexample to liveness is normally a cycle of states. If a sequence number grows in each
iteration of the cycle, no state recurs, so the repetition needs a proof.

The proof is by induction. An int n that an iteration raises by d is replaced by a symbolic
`Number`, n + d * k, which is its value at the start of any iteration k. The steps are then run on
this symbolic state. They can repeat forever if they add d to each Number again, and no comparison
on the way depends on k. The model need not declare a `counter` for this.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import count
from math import gcd
from operator import is_
from typing import Any

from roamcheck.model.classes.packets import FrozenPacket
from roamcheck.model.interface import (
    Disabled,
    Model,
    Predicate,
    PropertyKind,
    State,
    Step,
    fire,
    step_input,
)
from roamcheck.nodes.counters.ledger import Ledger, Resolution, Watched, counting
from roamcheck.nodes.counters.number import number_at
from roamcheck.nodes.counters.rewriting import Rewriter, parts_of
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.values.identity import ExactTuple, identity, is_same

from .renumbering import SlotRewriter, numbers_in, packet_of, renumbered, rewritten_state, sorted_in

# Gives each proof an id, and so its own family of Numbers. With shared Numbers, a call could be
# answered from an earlier proof's cache, and its comparisons would go unchecked.
PROOFS = count()
JUDGED_ON_CYCLES = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO)


class ProofLedger(Ledger):
    def new_number(self, family: str, start: int) -> Any:
        return start  # a plain int, since the proof shares its caches with a model that uses ints


def can_grow(model: Model, steps: Sequence[Step], first: State, last: State) -> bool:
    """Return whether `steps`, from `first` to `last`, can repeat forever while ints grow."""
    iteration = partial(run_iteration, model, steps, first)
    return repeats_with_growth(first, last, iteration, partial(with_sorted_channels, model))


def repeats_with_growth(
    first: State,
    last: State,
    iteration: Callable[[State], State | None],
    arranged: Callable[[State], State] = tuple,
) -> bool:
    """Return whether `iteration`, from `first` to `last`, can repeat forever as ints grow.

    `arranged` re-sorts the parts of a state whose order depends on their values.
    """
    olds, news = ints_in(first), ints_in(last)
    if len(olds) != len(news) or olds == news:
        return False
    family = f"<cycle {next(PROOFS)}>"
    pairs = [*zip(olds, news, strict=True)]
    modulus = gcd(*(new - old for old, new in pairs))
    ledger = ProofLedger(Resolution(modulus=modulus, floor=0, watched=Watched.TABLES))
    try:
        with counting(ledger):
            numbers = [in_every_iteration(family, old, new) for old, new in pairs]
            start = arranged(replacing(numbers).rewrite(tuple(first)))
            end = ledger.run(iteration, start)
            raised = {(f, rate, n): (f, rate, n + rate) for f, rate, n in numbers_in(start)}
            is_back = end is not None and is_same(tuple(end), arranged(renumbered(start, raised)))
            return is_back and ledger.is_exact
    except RebuildModel, MemoryError:
        raise
    except Exception:  # some code accepts only real ints
        return False


def in_every_iteration(family: str, old: int, new: int) -> Any:
    if new < old:
        return -number_at((family, old - new, -old))
    return old if new == old else number_at((family, new - old, old))


def in_first_iteration(value: Any) -> Any:
    return SlotRewriter(lambda number: number._formula.known).rewrite(value)


def with_sorted_channels(model: Model, state: State) -> State:
    return tuple(map(sorted_in, state, model.layout.slots))


def raises(predicate: Predicate, state: State) -> bool:
    """Return whether a predicate raises, as a goal of `leads_to` may while no trigger waits."""
    try:
        predicate.fails(tuple(state[slot] for slot in predicate.reads))
    except RebuildModel, MemoryError:
        raise
    except Exception:
        return True
    return False


def run_iteration(model: Model, steps: Sequence[Step], real: Any, state: State) -> State | None:
    """Run `steps` on the symbolic `state`, and return the result, or None if the proof fails.

    `real` is the same state with plain ints, and both must advance alike. Liveness predicates,
    constraints and fairness classes (`duties`) are evaluated too, so that their comparisons are
    also checked for every iteration.
    """
    judged = [
        p for each in model.properties if each.kind in JUDGED_ON_CYCLES for p in each.predicates
    ]
    duties: set[tuple[str, str]] = set()
    for step in steps:
        for predicate in (*(p for p in judged if not raises(p, real)), *model.constraints):
            predicate.fails(tuple(state[slot] for slot in predicate.reads))
        pending = pending_duties(model, state)
        if len(pending) != len(pending_duties(model, real)):
            return None
        duties.update((identity(duty), identity(in_first_iteration(duty))) for duty in pending)
        duty = duty_of(step, real)
        real = successor(model, step, real)
        # Outcomes and unordered messages are sorted by value, so the symbolic state may need
        # another step of the same action to match the real step.
        for other in (step, *(each for each in model.steps if each.action == step.action)):
            after = successor(model, other, state)
            if isinstance(after, Disabled) or not is_same(
                in_first_iteration(duty_of(other, state)), duty
            ):
                continue
            if real == with_sorted_channels(model, in_first_iteration(after)):
                state = after
                break
        else:
            return None
    # `duties` holds the steps' fairness classes, which were judged only on the first iteration.
    # Reject the proof if two classes are equal in that iteration, but differ later.
    return state if len(duties) == len({first for _, first in duties}) else None


def successor(model: Model, step: Step, state: State) -> State | Disabled:
    """Return the state after `step`, without the marks that `every_step` properties leave.

    A cycle need not restore those marks.
    """
    after = fire(model, step, state)
    return after if isinstance(after, Disabled) else ExactTuple(map(unmarked, after))


def pending_duties(model: Model, state: State) -> list[Any]:
    """Return the fairness class of each fair step that would change the state."""
    fair = (step for step in model.steps if step.kind.is_fair)
    successors = ((step, successor(model, step, state)) for step in fair)
    return [
        duty_of(step, state)
        for step, after in successors
        if not isinstance(after, Disabled) and after != state
    ]


def duty_of(step: Step, state: State) -> Any:
    return step.fairness_class(step_input(step, state)) if step.fairness_class else str(step)


class OrderedRewriter(Rewriter):
    """A `Rewriter` that visits ints in the same order in states that differ only in their ints."""

    def rewrite(self, value: Any) -> Any:
        if not self.in_place:
            # Drop the cache: equal values may happen to be one object, but each needs its own
            # visit.
            self.done.clear()
        return super().rewrite(value)

    def rewrite_all(self, values: Iterable[Any], is_ordered: bool = True) -> list[Any] | None:
        if is_ordered:
            return super().rewrite_all(values)
        new = [*values]
        for position in sorted(range(len(new)), key=lambda k: rank(new[k])):
            new[position] = self.rewrite(new[position])
        return None if all(map(is_, new, values)) else new

    def rewrite_frozen(self, value: Any) -> Any:
        if type(value) is FrozenPacket:
            message = self.rewrite(old := value.unpack())
            return value if message is old else packet_of(message, value.references)
        state = value.variants[0]
        constants = state.definition.references.constants
        ints = ints_in(
            state.restore(), in_place=True, ignore=state.kind.ignore, constants=constants
        )
        if (numbers := self.rewrite_all(ints)) is None:
            return value
        merger = value.merger
        return merger.snapshot(rewritten_state(merger.table, state, partial(replacing, numbers)))


def rank(value: Any) -> list[tuple[bool, Any]]:
    if type(value) is tuple:
        return [part for item in value for part in rank(item)]
    return [(type(part) is int, part) for part in parts_of(value) if type(part) in (int, str)]


def ints_in(value: Any, **options: Any) -> list[int]:
    found = []

    def collect(number: int) -> int:
        found.append(number)
        return number

    OrderedRewriter(collect, int, **options).rewrite(value)
    return found


def replacing(numbers: Iterable[Any], **options: Any) -> Rewriter:
    """Return a `Rewriter` that replaces a value's ints by `numbers`, in the order of `ints_in`."""
    remaining = iter(numbers)
    return OrderedRewriter(lambda _: next(remaining), int, **options)
