"""The obligations of the induction, and their decision by Z3."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import z3

from .invariant import INVARIANT, Condition, name_of
from .protocol import STEPS
from .state import State, Step
from .terms import AXIOM, arbitrary_state, are_brokers, formula, nodes, paths, restater

# In Z3's own units of work, so that no verdict depends on the machine's load.
RESOURCE_LIMIT = 20_000_000


@dataclass(frozen=True)
class Obligation:
    """The claim that `goal` follows from `premises`."""

    name: str
    premises: Sequence[z3.BoolRef]
    goal: z3.BoolRef


def transitions(step: Step) -> Iterator[tuple[z3.BoolRef, State]]:
    """Yield the condition and the successor of each path of a step from `arbitrary_state()`.

    The step's brokers are `nodes("a", "b")`.
    """
    before = arbitrary_state()
    brokers = nodes(*"abc"[: step.arity])
    is_enabled = z3.And(are_brokers(*brokers), formula(step.guard, before, *brokers))
    for condition, after in paths(lambda: step.after(before, *brokers)):
        yield z3.And(is_enabled, condition), after


def preservation(
    steps: Sequence[Step] = STEPS, invariant: Sequence[Condition] = INVARIANT
) -> Iterator[Obligation]:
    """Yield that each step preserves each conjunct of the invariant."""
    conjuncts = [formula(conjunct, arbitrary_state()) for conjunct in invariant]
    for step in steps:
        cases = [(path, restater(after)) for path, after in transitions(step)]
        for conjunct, before in zip(invariant, conjuncts, strict=True):
            goal = z3.And([z3.Implies(path, restate(before)) for path, restate in cases])
            yield Obligation(f"{step.name} preserves: {name_of(conjunct)}", conjuncts, goal)


def decide(obligation: Obligation) -> z3.CheckSatResult:
    """Look for a counter-model. Only `unsat` proves the obligation."""
    solver = z3.Solver()
    solver.set(rlimit=RESOURCE_LIMIT)
    solver.add(AXIOM, *obligation.premises, z3.Not(obligation.goal))
    return solver.check()
