"""Build the claims (obligations) that each step preserves the invariant, and prove them with Z3."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import groupby
from typing import Any

import z3

from roamcheck.checker.papers.solver import Undecided
from roamcheck.checker.support.interrupts import check_interrupt

from .invariant import GROUPS, name_of
from .protocol import STEPS
from .state import BROKER_NAMES, VARIABLES, Condition, State, Step, names
from .terms import AXIOM, arbitrary_state, are_brokers, formula, restater, symbols

# The limits of successive attempts at one obligation. They are in Z3's own units of work, so that
# no verdict depends on the machine's load. An unlucky choice of quantifier instances can multiply
# the work, so each attempt has a new seed.
RESOURCE_LIMITS = (400_000, 400_000, 800_000, 1_600_000, 4_000_000, 16_000_000)


@dataclass(frozen=True)
class Obligation:
    """The claim that `goal` follows from `premises`."""

    name: str
    premises: Sequence[z3.BoolRef]
    goal: z3.BoolRef


@cache
def holds(condition: Condition) -> z3.BoolRef:
    """Return the formula that says that `condition` holds in `arbitrary_state()`."""
    return formula(condition, arbitrary_state())


def parameters(step: Step) -> list[Any]:
    """Return symbolic arguments for a step. Its brokers are x and y, as in the key of a channel."""
    brokers = iter("xy")
    letters = [next(brokers) if name in BROKER_NAMES else name for name in names(step.effect)]
    return symbols(letters, "step")


def is_enabled(step: Step) -> z3.BoolRef:
    arguments = parameters(step)
    return z3.And(are_brokers(*arguments), formula(step.guard, arbitrary_state(), *arguments))


def initialize(s: State) -> None:
    """Give each variable of a symbolic state its default."""
    for name, declared in VARIABLES.items():
        if declared["keys"]:
            getattr(s, name)[()] = declared["default"]
        else:
            setattr(s, name, declared["default"])


def preservation(steps: Sequence[Step] = STEPS) -> Iterator[Obligation]:
    """Yield an obligation for each step and each conjunct of the invariant that it can affect."""
    for step in steps:
        guard = is_enabled(step)
        restate = restater(step.effect, *parameters(step))
        for conjuncts, needed in GROUPS:
            premises = [*map(holds, conjuncts + needed), guard]
            for conjunct in conjuncts:
                goal = restate(holds(conjunct))
                if not goal.eq(holds(conjunct)):
                    yield Obligation(f"{step.name} preserves: {name_of(conjunct)}", premises, goal)


def decide(obligation: Obligation, seconds: float | None = None) -> z3.CheckSatResult:
    """Ask Z3 for a counterexample to the obligation. Only the answer `unsat` proves it."""
    deadline = time.monotonic() + (86_400 if seconds is None else min(seconds, 86_400))
    question = z3.And(AXIOM, *obligation.premises, z3.Not(obligation.goal))
    for seed, limit in enumerate(RESOURCE_LIMITS):
        milliseconds = max(int(1000 * (deadline - time.monotonic())), 0) + 1
        solver = z3.SimpleSolver()  # the default solver takes longer to start than most goals need
        solver.set(rlimit=limit, random_seed=seed, timeout=milliseconds, ctrl_c=False)
        solver.add(question)
        if (answer := solver.check()) != z3.unknown:
            return answer
        check_interrupt()
    return z3.unknown


def quick_proofs(obligations: Iterable[Obligation]) -> Iterator[tuple[Obligation, bool]]:
    """Yield each obligation, and whether a solver that shares its premises has proved it.

    Z3 takes longer to read the premises than to prove most goals from them.
    """
    for _, same in groupby(obligations, lambda each: [*map(z3.ExprRef.get_id, each.premises)]):
        group = list(same)
        solver = z3.SimpleSolver()
        solver.set(rlimit=RESOURCE_LIMITS[0], ctrl_c=False)
        solver.set("smt.arith.solver", 2)  # Z3's older simplex, which is a fifth faster here
        solver.add(AXIOM, *group[0].premises)
        for obligation in group:
            with solver:
                solver.add(z3.Not(obligation.goal))
                yield obligation, len(group) > 1 and solver.check() == z3.unsat


def discharge(
    obligations: Iterable[Obligation],
    deadline: float | None = None,
    observe: Callable[[str], None] = lambda text: None,
) -> int:
    """Prove all obligations with Z3, and return their number. Raises Undecided if one fails.

    `deadline` is a `time.monotonic()` value, and `observe` receives the name of each obligation.
    """
    count = 0
    for obligation, is_proved in quick_proofs(obligations):
        check_interrupt()
        observe(obligation.name)
        seconds = None if deadline is None else max(deadline - time.monotonic(), 0)
        answer = z3.unsat if is_proved else decide(obligation, seconds)
        if deadline is not None and time.monotonic() > deadline:
            raise Undecided("out of time")
        if answer != z3.unsat:
            raise Undecided(f"Z3 answers {answer} for the obligation `{obligation.name}`")
        count += 1
    return count
