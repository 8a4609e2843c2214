"""What a search says: a verdict for each property, the counts, and the exit codes.

A verdict is a closed type, so that an unfinished search cannot look like a proof.  Runs are
given by numbers (of initial states and of steps), which any engine and the replayer can follow
through the model.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from roamcheck.model.interface import Model, Property, PropertyKind, Step
from roamcheck.spec.violation import Violation

from .exit_code import ExitCode as ExitCode


@dataclass(frozen=True, slots=True)
class Counterexample:
    """A run that breaches a property: from `model.initial_states[initial]`, fire `model.steps[i]`
    for each i of `steps`.

    The breach is in the last state.  If `loop` is a number, the steps from there on lead back to
    where they began and can be repeated for ever: `steps[:loop]` is the stem, `steps[loop:]` one
    turn.
    """

    initial: int
    steps: tuple[int, ...]
    loop: int | None
    violation: Violation

    @property
    def length(self) -> int:
        """Steps of every kind; for a run that goes on for ever, those
        of the stem and of one turn.
        """
        return len(self.steps)


def goes_on_for_ever(turn: Iterable[Step]) -> Violation:
    """The breach of a run that repeats these steps for ever."""
    return Violation("a run goes on for ever", (("turn", ", ".join(map(str, turn))),))


@dataclass(frozen=True, slots=True)
class Holds:
    """Every state was explored.

    `but` says why that means little: the property was never put to the test.
    """

    but: str | None = None


@dataclass(frozen=True, slots=True)
class HoldsWithin:
    """No breach was found, but not every state was explored: `bound` says which were."""

    bound: str


@dataclass(frozen=True, slots=True)
class Violated:
    """The shortest counterexample that the search found."""

    counterexample: Counterexample


@dataclass(frozen=True, slots=True)
class Unknown:
    """Neither proved nor refuted."""

    why: str


@dataclass(frozen=True, slots=True)
class NotApplicable:
    """The property says nothing of this model."""

    why: str


@dataclass(frozen=True, slots=True)
class Reachable:
    """What was asked for comes about: the shortest run that leads there."""

    run: Counterexample


@dataclass(frozen=True, slots=True)
class Unreachable:
    """What was asked for comes about in no state."""


Verdict = Holds | HoldsWithin | Violated | Unknown | NotApplicable | Reachable | Unreachable
RESTLESS = Violation("it has not come to rest")  # a simulation was cut off; no trace can show this


def path_of(verdict: Verdict) -> Counterexample | None:
    """Return the verdict's counterexample or witness, if it has one."""
    match verdict:
        case Violated(path) | Reachable(path):
            return path
    return None


@dataclass(frozen=True, slots=True)
class Counts:
    """How much was explored.

    The cycles are strongly connected components of protocol steps; none are sought on a truncated
    graph.
    """

    states: int  # distinct ones, the initial ones among them
    # enabled steps summed over the states, also those that change nothing or lead to the same
    # target
    transitions: int
    depth: int  # steps to the farthest state
    quiescent: int  # states whose slots are all idle
    # budget spent; some slot is never idle and never served
    unfair_cycles: int = 0
    # fair, and no environment step is enabled on it: what is left of the budget waits for a silence
    # that never comes
    waiting_cycles: int = 0


AGAIN = (PropertyKind.RECURRENT, PropertyKind.STABILIZATION)
EVERY_RUN = (
    PropertyKind.RUN,
    PropertyKind.EVENTUALLY_ALWAYS,
    PropertyKind.TERMINATION,
    PropertyKind.LEADS_TO,
    *AGAIN,
)
# The property kinds that every engine evaluates, and those of the enabled-steps semantics.
BASIC_KINDS = frozenset((PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, PropertyKind.RUN))
NETWORK_KINDS = frozenset(PropertyKind).difference(AGAIN)


def judge(
    model: Model,
    found: Mapping[str, Counterexample],
    counts: Counts,
    complete: bool,
    failed: StepFailed | None,
    reduced: bool = False,
    supports: frozenset[PropertyKind] = BASIC_KINDS,
    vacuous: Collection[str] = (),
    has_fair_execution: bool = True,
) -> dict[str, Verdict]:
    """Return each property's verdict, given a search's counterexamples and extent.

    A property whose kind is not in `supports` was never evaluated, so it is unknown.
    """

    def verdict(of: Property) -> Verdict:
        if of.kind not in supports:
            return Unknown("this engine does not evaluate properties of this kind")
        if of.name in found:
            return (Reachable if of.kind is PropertyKind.REACHABILITY else Violated)(found[of.name])
        if complete and not model.declares_quiescence:
            if not counts.states:
                return Unknown("no initial state satisfies the `within` constraint")
            if of.kind in EVERY_RUN and not has_fair_execution:
                return Unknown("every fair execution leaves the `within` constraint")
            if of.kind is PropertyKind.QUIESCENT and not counts.quiescent:
                return Unknown("not checked: no state is quiescent")
            if of.name in vacuous:
                return Holds("its premise never holds")
        if complete and of.kind is PropertyKind.REACHABILITY:
            return Unreachable()
        if complete and of.kind in AGAIN and model.bound is not None:
            return Unknown(f"nothing comes again within {model.bound}")
        if complete:
            return Holds() if model.bound is None else HoldsWithin(model.bound)
        if failed is not None:
            return Unknown(str(failed))
        if of.kind in EVERY_RUN:
            return Unknown("the search did not come to its end")
        return HoldsWithin(
            f"the first {counts.states:,} states{' with reductions' if reduced else ''}, depth"
            f" {counts.depth}"
        )

    return {of.name: verdict(of) for of in model.properties}


def by_actions(model: Model, fired: Iterable[int]) -> dict[str, int]:
    """How often the steps of each action fired, given how often each step
    did; 0 for an action that never did.
    """
    found = dict.fromkeys((step.action for step in model.steps), 0)
    for step, times in zip(model.steps, fired, strict=True):
        found[step.action] += times
    return found


@dataclass(frozen=True, slots=True)
class Exploration:
    """What one search found."""

    counts: Counts
    verdicts: Mapping[str, Verdict]  # by the property's name, in the order of model.properties
    complete: bool  # every reachable state was explored
    interrupted: bool
    seconds: float  # search and properties
    # transitions for each action of the model, in the order of model.steps; 0 for one that never
    # fired
    steps_by_action: Mapping[str, int]
    unfired: tuple[int, ...] = ()  # the steps that fired in no state explored
    failed: StepFailed | None = None  # a step raised there, and the search ended
    stopped: str | None = None  # what else ended the search too early: a disk that is full
    collision_bound: float = 0.0  # on the probability that two states were taken for one
    reductions: tuple[str, ...] = ()  # by which states that no verdict needs were left out
    # the properties whose counterexample may not be the shortest for that
    longer: frozenset[str] = frozenset()
    growth: Growth | None = None  # where the states come from, if the engine knows
    bounded: bool = False  # the model's state constraint pruned a step or an initial state


@dataclass(frozen=True, slots=True)
class Growth:
    """What made the state space grow."""

    values: Mapping[str, int]  # by slot: how many values it was seen with
    # by step: how often it had to be evaluated; every other time it was looked up
    reactions: Mapping[str, int]
    answers: int  # entries of the look-up table


@dataclass(frozen=True, slots=True)
class Progress:
    """How far a search has come."""

    states: int
    transitions: int
    frontier: int  # states found and not yet explored
    depth: int  # of the states being explored
    seconds: float
    values: int = 0  # local values met, if the engine numbers them
    answers: int = 0  # entries of its look-up table
    expected: int | None = None  # states in all, if the levels found so far allow a guess


class StepFailed(Exception):
    """The model raised `cause` where `step` was to be fired: a defect of the
    model, with the shortest run that leads there.
    """

    def __init__(
        self, step: Step, index: int, initial: int, steps: tuple[int, ...], cause: Exception
    ) -> None:
        super().__init__(f"{step} raised {type(cause).__name__} after {len(steps)} steps: {cause}")
        self.step = step
        self.index = index  # its number in model.steps
        self.initial = initial
        self.steps = steps  # from that initial state to the one in which it failed
        self.cause = cause
