"""Let properties read their programs' virtual clocks, and detect answers that those clocks distort.

The model's time can mislead a property in two ways:

* A model's clock jumps from timer to timer, but a real clock passes every moment between. A lease
  may expire at such a moment, which no state of the model shows.
* Without `latency`, one program's clock may lag behind another's, so an expired lease seems
  valid.

Both are found by probing: the property is called again, with the clocks set ahead. A probe can
cause a warning or an error, but never a verdict.

`seen` is the `ClockObservation` that served one call's clock readings. It has:

* `clocks`: the clocks of all the property's programs.
* `units`: for each clock that was read, the units used, in nanoseconds.
* `place`: the source line of the first reading, or "".
* `margins`: how much later each comparison would have had the opposite result.

States include only as much of the time as is known to matter. All clocks share a `precision`, which
collects further requirements in `needed`. Its `verify` then restarts the search. Its `tick` is None
unless the network has a `latency`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from types import CodeType
from typing import Any

from roamcheck.model.compiler.predicates.properties import declared_properties, function_label
from roamcheck.model.network import Network
from roamcheck.nodes.errors import ModelError, RebuildModel
from roamcheck.nodes.guards.shared_state import SharedState
from roamcheck.nodes.learned import COMMON_CLOCK, OBSERVED_CLOCKS, RebuildWith
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.entropy.serving import with_observed_clocks
from roamcheck.programs.runtime.time.decisions import watching_decisions
from roamcheck.programs.runtime.time.margins import watching_margins
from roamcheck.programs.runtime.time.observation import ClockObservation
from roamcheck.programs.runtime.time.readings import Readings
from roamcheck.programs.runtime.time.timeline import MICROSECOND, SECOND

Evaluate = Callable[[], bool | str]
MAX_PROBES = 48  # the most probes per skipped interval; enough to double a second up to a year
# If readings are plain floats, whose comparisons cannot be observed, probe a skipped interval in
# this many equal parts.
EVEN_PROBES = 16


class PropertyClocks:
    """Calls a network's properties with virtual clocks. It identifies each by its `id`."""

    def __init__(self, shared: SharedState, readers: set[int]) -> None:
        self.shared = shared  # knows the objects from import time, which belong to no program
        self.readers = readers  # each property that reads a clock is added
        # For each instruction that reads a clock, whether the reading is only printed. Such a
        # reading may be the real time.
        self.printed: dict[tuple[CodeType, int], bool] = {}
        self.decisive: dict[int, bool] = {}  # by property, the answer that settles its verdict
        self.settled: set[int] = set()  # the properties that gave that answer; no more probes
        # A `constraint` may exclude any state, so with one, no answer settles a verdict.
        self.has_constraint = False
        self.is_sampling = False  # True in single runs, which can afford one clock for all programs

    def declare(self, network: Network) -> None:
        """Record which answer settles each property: False for an invariant, True for
        `sometimes`.
        """
        uses = Counter(id(f) for _, (_, funcs) in declared_properties(network) for f in funcs)
        answers = {id(function): False for function in (*network.always, *network.every_step)}
        answers |= {id(function): True for function in network.sometimes}
        # Skip a function that serves several properties, since both its answers may matter.
        self.decisive = {key: answer for key, answer in answers.items() if uses[key] == 1}
        self.has_constraint = network.constraint is not None

    def observation(
        self, programs: Sequence[Any], waits: Mapping[Readings, int] = {}
    ) -> ClockObservation:
        return ClockObservation(programs, self.shared.scan.visited, self.printed, waits)

    def call(
        self, function: object, programs: Sequence[Any], evaluate: Evaluate, on_copies: bool
    ) -> bool | str:
        """Return `evaluate()`, which calls the property `function`, with virtual clocks.

        This may restart the search with more precise clocks. The property is probed only if it runs
        on copies of the nodes (`on_copies`), since a probe could evict expired entries from a
        cache.
        """
        seen = self.observation(programs)
        needed = seen.clocks[0].precision.needed if programs else None
        try:
            with (
                watching_margins(" ".join(clock.name for clock in seen.clocks)),
                watching_decisions(seen.clocks[0].precision) if programs else nullcontext(),
            ):
                result: bool | str = with_observed_clocks(seen.run, evaluate)
        except Exception as error:
            for clock in seen.units:
                # A clock reading only imitates a float. If that caused the error, restart with more
                # float-like readings.
                clock.inspect([error])
            self.require_valid(function, seen, needed)
            raise
        self.require_valid(function, seen, needed)
        if seen.units and on_copies and id(function) not in self.settled:
            self.review(function, seen, evaluate, answer=result is True)
        return result

    def require_valid(self, function: object, seen: ClockObservation, needed: object) -> None:
        """Raise ModelError if the call misused a clock, or restart if it needs more precise clocks.

        `needed` is the value that `precision.needed` had before the call.
        """
        if self.is_sampling and (seen.place or seen.refusal) and may_lag(seen):
            raise RebuildWith(COMMON_CLOCK) from None
        if seen.refusal:
            raise ModelError(f"{function_label(function)} {seen.refusal}") from None
        if seen.place:
            self.readers.add(id(function))  # so that sampled runs never call it without clocks
            precision = seen.clocks[0].precision
            # Record that properties read clocks. Their answers may then change even if no attribute
            # does, and so cannot be reused.
            precision.need(OBSERVED_CLOCKS, 1)
            if precision.needed is not needed:
                precision.verify()

    def review(
        self, function: object, seen: ClockObservation, evaluate: Evaluate, answer: bool
    ) -> None:
        """Test whether the model's clocks have distorted a property's answer.

        Raise ModelError if lag causes an answer that could decide the verdict, such as a violated
        invariant. Warn if an answer that decides nothing would change at a time that the model
        skips. That warning is withdrawn once the verdict is settled.
        """
        precision = seen.clocks[0].precision
        if precision.has_common_clock:  # no lag, and the verdict lists the times visited
            return
        decisive = self.decisive.get(id(function))
        label = function_label(function)
        start = f"{label} reads the clock at {seen.place}"
        if decisive in (None, answer) and self.depends_on_lag(seen, evaluate, answer):
            raise ModelError(
                f"{start}, and its answer depends on which program's is meant; set latency to give"
                " them a common clock, or pass --deviations 1"
            )
        key = f"clock of property {id(function)}"
        if answer == decisive:
            if not self.has_constraint:
                self.settled.add(id(function))
                precision.warnings.pop(key, None)
        elif key not in precision.warnings:
            for clocks, longest in unexplored_waits(seen):
                if wait := self.first_change(seen, evaluate, answer, clocks, longest):
                    for clock in clocks:
                        precision.coarse.add(clock.name)
                        precision.note_span(clock.name, wait / SECOND)
                    precision.warnings[key] = CodedWarning(
                        Code.COARSE_CLOCK,
                        f"{start}, and would give another answer {round(wait / SECOND, 5):,.12g}"
                        " s later, at a time that the model skips; set tick in the class of"
                        f" {clocks[0].name} to let time pass in smaller steps",
                        subject=label,
                    )
                    break

    def depends_on_lag(self, seen: ClockObservation, evaluate: Evaluate, answer: bool) -> bool:
        """Return whether the answer changes if each clock is set to the time of the furthest
        clock.
        """
        if not may_lag(seen):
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
        """Return how far to advance `clocks` to change the answer, or None if no probe changes it.

        The result is in nanoseconds, and at most `longest`.
        """
        waits = {longest}
        if seen.has_plain_readings:  # plain floats hide comparisons: try even and doubling waits
            waits.update(longest * part // EVEN_PROBES for part in range(EVEN_PROBES))
            waits.update(SECOND << power for power in range((longest // SECOND).bit_length()))
        wait = 0
        for left in reversed(range(MAX_PROBES)):
            if wait >= longest:
                break
            # Also try just after each time at which a comparison in the last call would flip.
            for unit in set[int]().union(*seen.units.values()):
                turns = (margin * unit for margin in seen.margins if 0 <= margin * unit < longest)
                waits.update(wait + round(turn) + MICROSECOND for turn in turns)
            wait = min(each for each in waits if each > wait) if left else longest
            owners = seen.owners  # keep the cache of which program holds which object
            seen = self.observation(seen.programs, dict.fromkeys(clocks, wait))
            seen.owners = owners
            if probe(seen, evaluate) != answer:
                return wait
        return None


def may_lag(seen: ClockObservation) -> bool:
    """Return whether a property takes several programs, whose clocks move separately."""
    names = {clock.name for clock in seen.clocks}
    return len(names) > 1 and not seen.clocks[0].precision.moves_clocks


def unexplored_waits(seen: ClockObservation) -> Iterator[tuple[list[Readings], int]]:
    """Yield (clocks, nanoseconds): how far these clocks could advance before the model's next
    state.

    A clock may run until just before its next timer or tick, unless its loop has callbacks ready.
    Without `latency`, each clock that was read may also advance alone.
    """
    waits = {}
    for loop in (program._loop for program in seen.programs):
        waits[loop.clock.readings] = 0 if loop._ready else loop.clock.skipped_time()
    if seen.clocks[0].precision.tick is None and len(waits) > 1:
        yield from (([clock], waits[clock]) for clock in seen.units)
    yield [*waits], min(waits.values())


def probe(observation: ClockObservation, evaluate: Evaluate) -> bool | None:
    """Call a property with the clocks of `observation`. Return its answer, or None if it raises.

    A probe is not part of the model. So its requests for a more precise clock are undone, along
    with the source lines recorded for them in `reasons`.
    """
    precision = observation.clocks[0].precision
    needed, reasons = precision.needed, dict(precision.reasons)
    try:
        return with_observed_clocks(observation.run, evaluate) is True
    except RebuildModel, MemoryError:
        raise
    except Exception:
        return None
    finally:
        precision.needed, precision.reasons = needed, reasons
