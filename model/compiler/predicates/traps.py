"""Fail a liveness property that would pass only because the network stays busy forever.

The network is at *rest* when nothing is pending and only background timers run. A property such as
"after each rest, subscribers get their events" passes trivially if rest never comes. That happens
if a subscriber forever repeats a request that its broker never confirms.

So these properties also fail in a *trap*: a set of states from which no steps, not even the
environment's, lead to rest. One busy cycle is not enough, since correct heartbeats can overlap in
one schedule and pause in another.

With exact latencies, correct heartbeats can overlap in every schedule. So in a timed model, a trap
is a violation only if one node always has a non-periodic timer. Otherwise it gives a warning.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT
from roamcheck.model.compiler.budget import AT_REST
from roamcheck.model.compiler.faults.rest import RestMove
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Disabled, Model, Pruned, State, failed_constraint, fire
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

    def may_rest(self, model: Model, state: State) -> bool:
        rest = next(step for step in reversed(model.steps) if AT_REST in step.arguments)
        return failed_constraint(rest, state) is None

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
        is_trap = self.is_closed(model, reached, most)
        fails = is_trap and self.is_own_fault(reached)
        is_too_large = len(reached) > most
        if not fails and (is_trap or (is_too_large and not is_sampled)):
            self.compiler.guards.notes[self.warning()] = None
        if is_sampled and not fails:
            self.sampled_states_left -= len(reached)
        if most > 0:
            self.known.update(dict.fromkeys(reached if fails else cycle, fails))
        return fails

    def is_closed(self, model: Model, reached: list[State], most: int) -> bool:
        """Return True if no steps lead from the states in `reached` to rest.

        Appends the states that it explores to `reached`. Gives up and returns False beyond `most`
        states, or if a step raises or leaves the model's bounds.
        """
        seen = set(reached)
        for state in reached:  # breadth first; the list grows during the loop
            if len(reached) > most:
                return False
            for after in successors(model, state):
                if after not in seen:
                    if after is None or self.may_rest(model, after):
                        return False
                    seen.add(after)
                    reached.append(after)
        return True

    def is_own_fault(self, trap: Sequence[State]) -> bool:
        compiler = self.compiler
        # Without time, periodic timers cannot be forced to overlap.
        if compiler.net.latency is None:
            return True
        has_timer = RestMove(compiler).has_timer
        slots = (compiler.slot[n] for n in compiler.nodes if compiler.has_handler(n, "timers"))
        return any(all(has_timer(state[slot]) for state in trap) for slot in slots)

    def warning(self) -> CodedWarning:
        return CodedWarning(
            Code.NEVER_RESTS,
            f"{self.name} is not judged in an execution that can never come to rest again; stop any"
            " endless exchange of messages, and make the periods long enough for a pause",
            subject=self.name,
        )


def successors(model: Model, state: State) -> Iterator[State | None]:
    """Yield each next state, or None for a step that raises or leaves the model's bounds."""
    for step in model.steps:
        try:
            after = fire(model, step, state)
        except HandlerError:
            yield None
            continue
        if not isinstance(after, Disabled):
            yield after if model.satisfies_constraints(after) else None
        elif after == Pruned(OUTSIDE_CONSTRAINT.conjunct):
            yield None
