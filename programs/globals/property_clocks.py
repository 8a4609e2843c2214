"""Show properties the clocks of their programs, and find the answers that the model's time hides.

A model's clock jumps from timer to timer, but a real one passes every moment between. A lease may
run out there, in no state of the model. And without `latency`, one program's clock may lag behind
another's, so that an expired lease seems to last. Both are found by *probes*: further calls of the
property, with clocks that are shown ahead. A probe gives a warning or a refusal, never a verdict.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import CodeType
from typing import Any

from roamcheck.model.compiler.predicates.properties import declared_properties, function_label
from roamcheck.model.network import Network
from roamcheck.nodes.errors import ModelError, RebuildModel
from roamcheck.nodes.guards.shared_state import SharedState
from roamcheck.nodes.learned import OBSERVED_CLOCKS
from roamcheck.programs.entropy.serving import with_observed_clocks
from roamcheck.programs.runtime.time.observation import ClockObservation
from roamcheck.programs.runtime.time.readings import Readings
from roamcheck.programs.runtime.time.timeline import MICROSECOND, SECOND

Evaluate = Callable[[], bool | str]
MAX_PROBES = 48  # in one wait; enough to double a second up to a year
EVEN_PROBES = 16  # the parts into which a wait is cut, if comparisons cannot be seen


class PropertyClocks:
    """Calls the properties of one network. Their functions are known by address."""

    def __init__(self, shared: SharedState, readers: set[int]) -> None:
        self.shared = shared
        self.readers = readers  # gains those that have read a clock
        self.printed: dict[tuple[CodeType, int], bool] = {}  # see `ClockObservation`
        self.decisive: dict[int, bool] = {}  # the answer that settles a verdict, if one does
        self.settled: set[int] = set()  # those that have given it, and need no more probes
        self.has_constraint = False  # an answer outside it settles nothing

    def declare(self, network: Network) -> None:
        """Learn which answers matter: False for an invariant, True for a goal, else both."""
        uses = Counter(id(f) for _, (_, funcs) in declared_properties(network) for f in funcs)
        answers = {id(function): False for function in (*network.always, *network.every_step)}
        answers |= {id(function): True for function in network.sometimes}
        self.decisive = {key: answer for key, answer in answers.items() if uses[key] == 1}
        self.has_constraint = network.constraint is not None

    def observation(
        self, programs: Sequence[Any], waits: Mapping[Readings, int] = {}
    ) -> ClockObservation:
        return ClockObservation(programs, self.shared.scan.visited, self.printed, waits)

    def call(
        self, function: object, programs: Sequence[Any], evaluate: Evaluate, on_copies: bool
    ) -> bool | str:
        """Return `evaluate()`, which calls the property `function`. May request a rebuild.

        Only copies are probed, since a look at a cache may evict what has expired by then.
        """
        seen = self.observation(programs)
        needed = seen.clocks[0].precision.needed if programs else None
        try:
            result: bool | str = with_observed_clocks(seen.run, evaluate)
        except Exception as error:
            for clock in seen.units:
                clock.inspect([error])
            self.require_valid(function, seen, needed)
            raise
        self.require_valid(function, seen, needed)
        if seen.units and on_copies and id(function) not in self.settled:
            self.review(function, seen, evaluate, answer=result is True)
        return result

    def require_valid(self, function: object, seen: ClockObservation, needed: object) -> None:
        """Raise a call's refusal, or restart if states must hold more than was `needed` before."""
        if seen.refusal:
            raise ModelError(f"{function_label(function)} {seen.refusal}") from None
        if seen.place:
            self.readers.add(id(function))
            precision = seen.clocks[0].precision
            precision.need(OBSERVED_CLOCKS, 1)
            if precision.needed is not needed:
                precision.verify()

    def review(
        self, function: object, seen: ClockObservation, evaluate: Evaluate, answer: bool
    ) -> None:
        """Refuse an answer that is due to a lagging clock, and warn of one that does not last."""
        precision = seen.clocks[0].precision
        decisive = self.decisive.get(id(function))
        label = function_label(function)
        start = f"{label} reads the clock at {seen.place}"
        if decisive in (None, answer) and self.depends_on_lag(seen, evaluate, answer):
            raise ModelError(
                f"{start}, and its answer depends on which program's is meant; set latency to give"
                " them a common clock"
            )
        key = f"clock of property {id(function)}"
        if answer == decisive:
            if not self.has_constraint:
                self.settled.add(id(function))
                precision.warnings.pop(key, None)
        elif key not in precision.warnings:
            for clocks, longest in unexplored_waits(seen):
                if wait := self.first_change(seen, evaluate, answer, clocks, longest):
                    precision.warnings[key] = (
                        f"{start}, and would give another answer {round(wait / SECOND, 5):,.12g}"
                        " s later, at a time that the model skips; set tick in the class of"
                        f" {clocks[0].name} to let time pass in smaller steps"
                    )
                    break

    def depends_on_lag(self, seen: ClockObservation, evaluate: Evaluate, answer: bool) -> bool:
        """Return whether the answer changes if separate clocks all show the latest one's time."""
        is_timed = seen.clocks[0].precision.tick is not None
        if is_timed or len({clock.name for clock in seen.clocks}) == 1:
            return False
        latest = max(clock.time.now for clock in seen.clocks)
        lags = {clock: latest - clock.time.now for clock in seen.clocks}
        caught_up = self.observation(seen.programs, lags)
        return any(lags.values()) and probe(caught_up, evaluate) != answer

    def first_change(
        self,
        seen: ClockObservation,
        evaluate: Evaluate,
        answer: bool,
        clocks: list[Readings],
        longest: int,
    ) -> int | None:
        """Return a wait of these clocks, up to `longest`, after which the answer is another."""
        waits = {longest}
        if seen.has_plain_readings:
            waits.update(longest * part // EVEN_PROBES for part in range(EVEN_PROBES))
            waits.update(SECOND << power for power in range((longest // SECOND).bit_length()))
        wait = 0
        for left in reversed(range(MAX_PROBES)):
            if wait >= longest:
                break
            # Go just beyond the time at which each comparison of the last call would turn.
            for unit in set[int]().union(*seen.units.values()):
                turns = (margin * unit for margin in seen.margins if 0 <= margin * unit < longest)
                waits.update(wait + round(turn) + MICROSECOND for turn in turns)
            wait = min(each for each in waits if each > wait) if left else longest
            owners = seen.owners
            seen = self.observation(seen.programs, dict.fromkeys(clocks, wait))
            seen.owners = owners
            if probe(seen, evaluate) != answer:
                return wait
        return None


def unexplored_waits(seen: ClockObservation) -> Iterator[tuple[list[Readings], int]]:
    """Yield clocks that may really move together while no state changes, and by how much."""
    waits = {}
    for loop in (program._loop for program in seen.programs):
        waits[loop.clock.readings] = 0 if loop._ready else loop.clock.skipped_time()
    if seen.clocks[0].precision.tick is None and len(waits) > 1:
        yield from (([clock], waits[clock]) for clock in seen.units)
    yield [*waits], min(waits.values())


def probe(observation: ClockObservation, evaluate: Evaluate) -> bool | None:
    """Return a property's answer, or None if it raises. No state need hold what it has used."""
    precision = observation.clocks[0].precision
    needed, reasons = precision.needed, dict(precision.reasons)
    try:
        return with_observed_clocks(observation.run, evaluate) is True
    except (RebuildModel, MemoryError):
        raise
    except Exception:
        return None
    finally:
        precision.needed, precision.reasons = needed, reasons
