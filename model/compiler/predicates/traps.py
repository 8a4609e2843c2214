"""Fail a liveness property that would pass only because the network stays busy forever.

The network is at *rest* when nothing is pending and only background timers run. A property such as
"after each rest, subscribers get their events" passes trivially if rest never comes. That happens
if a subscriber forever repeats a request that its broker never confirms.

So these properties also fail in a *trap*: a set of states from which no steps, not even the
environment's, lead to rest. One busy cycle is not enough, since correct heartbeats can overlap in
one schedule and pause in another.

With exact latencies, correct heartbeats can overlap in every schedule. So in a timed model, a trap
is a violation only if one node always has a non-periodic timer. Otherwise it gives a warning.

A network that can rest only after a `workload` move, such as a publication, also gets a warning.
The property is not judged for that work, but the protocol may well do it correctly.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace

from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT
from roamcheck.model.compiler.budget import AT_REST
from roamcheck.model.compiler.faults.rest import RestMove
from roamcheck.model.compiler.moves import function_action
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Disabled, Model, Pruned, State, Step, failed_constraint, fire
from roamcheck.model.property_flags import is_workload
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.warning_codes import Code, CodedWarning

MAX_STATES = 20_000  # the most states explored for one trap, since `fire` is slow
MAX_KNOWN = 100_000  # the most cached verdicts; bounds the memory of long random runs
# Limits on the states explored during random runs, which meet thousands of cycles and must not turn
# into an exhaustive search.
SAMPLED_STATES = 1_000  # for one cycle
ALL_SAMPLED_STATES = 10_000  # in total, for the cycles that turn out to be no violation


class Traps:
    def __init__(self, compiler: NetworkCompiler, name: str) -> None:
        self.compiler = compiler
        self.name = name
        self.known: dict[State, bool] = {}  # by state, whether the property fails
        self.sampled_states_left = ALL_SAMPLED_STATES
        self.workload = {function_action(move) for move in compiler.net.may if is_workload(move)}
        self.has_warned = False

    def may_rest(self, model: Model, state: State) -> bool:
        return failed_constraint(rest_step(model), state) is None

    def fails_in(self, model: Model, states: Iterable[State], is_sampled: bool = False) -> bool:
        """Return whether the cycle `states` lies in a trap that violates the property."""
        cycle = []
        for state in states:  # random runs repeat cycles, so the first state is usually known
            cycle.append(state)
            if state in self.known or self.may_rest(model, state):
                fails = self.known.get(state, False)
                if len(self.known) < MAX_KNOWN:
                    self.known.update(dict.fromkeys(cycle, fails))
                return fails
        most = min(SAMPLED_STATES, self.sampled_states_left) if is_sampled else MAX_STATES
        reached = [*dict.fromkeys(cycle)]
        is_stalled = self.is_closed(model, reached, most, without=self.workload)
        is_trap = is_stalled and self.is_closed(model, reached, most)
        fails = is_trap and self.is_own_fault(model, reached)
        is_too_large = len(reached) > most
        if not fails and (is_trap or (is_too_large and not is_sampled)):
            self.note_unjudged(
                "can never come to rest again; stop any endless exchange of messages, and make the"
                " periods long enough for a pause"
            )
        elif is_stalled and not is_trap and not is_too_large:
            self.note_unjudged(rests_only_after(self.workload))
        if is_sampled and not fails:
            self.sampled_states_left -= len(reached)
        if most > 0:
            self.known.update(dict.fromkeys(reached if fails else cycle, fails))
        return fails

    def is_closed(
        self, model: Model, reached: list[State], most: int, without: Container[str] = ()
    ) -> bool:
        """Return True if no steps lead from the states in `reached` to rest.

        Appends the states that it explores to `reached`. Gives up and returns False beyond `most`
        states, or if a step raises or leaves the model's bounds. Takes no action in `without`.
        """
        seen = set(reached)
        for state in reached:  # breadth first; the list grows during the loop
            if len(reached) > most:
                return False
            for after in successors(model, state, without):
                if after not in seen:
                    if after is None or self.may_rest(model, after):
                        return False
                    seen.add(after)
                    reached.append(after)
        return True

    def is_own_fault(self, model: Model, trap: Sequence[State]) -> bool:
        compiler = self.compiler
        # Without time, periodic timers cannot be forced to overlap.
        if compiler.net.latency is None:
            return True
        timers = RestMove(compiler).timer_constraints(compiler.factory)
        waits = (replace(rest_step(model), constraints=(each,)) for each in timers)
        return any(all(failed_constraint(wait, state) for state in trap) for wait in waits)

    def note_unjudged(self, why: str) -> None:
        """Give the warning `never-rests`. `why` ends its sentence about an execution."""
        text = f"{self.name} is not judged in an execution that {why}"
        self.compiler.guards.notes[CodedWarning(Code.NEVER_RESTS, text, subject=self.name)] = None
        self.has_warned = True


def rests_only_after(moves: Iterable[str]) -> str:
    """Return the end of the warning about an execution that waits for these `workload` moves."""
    names = " or ".join(f"`{move}`" for move in sorted(moves))
    return f"comes to rest only after {names}; stop any exchange of messages that lasts until then"


def rest_step(model: Model) -> Step:
    return next(step for step in reversed(model.steps) if AT_REST in step.arguments)


def successors(model: Model, state: State, without: Container[str]) -> Iterator[State | None]:
    """Yield each next state, or None for a step that raises or leaves the model's bounds."""
    for step in model.steps:
        if step.action in without:
            continue
        try:
            after = fire(model, step, state)
        except HandlerError:
            yield None
            continue
        if not isinstance(after, Disabled):
            yield after if model.satisfies_constraints(after) else None
        elif after == Pruned(OUTSIDE_CONSTRAINT.conjunct):
            yield None
