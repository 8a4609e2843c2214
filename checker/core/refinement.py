"""Search a timed network with a coarse clock, and use a finer one if that gives a false result.

This is counterexample-guided abstraction refinement (CEGAR), in which only time is abstracted.

Exact clock ticks can make a model huge. A *widened* model has a longer tick, and rounds minimum
delays down and maximum delays up. A long timer may fire at any time after `horizon` ticks (see
`model/compiler/faults/ticks.py`). The tick and the horizon are the model's *scale*.

Widening only adds executions, so the verdicts `holds` and `unreachable` are final on any scale. But
a counterexample may be spurious: its steps conflict with the exact durations. The search is then
repeated with a shorter tick, a longer horizon, or no widening.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import field, replace
from itertools import combinations, combinations_with_replacement, product
from math import gcd
from typing import NoReturn

from roamcheck.checker.counterexamples.traces.widened import ImpossibleTiming
from roamcheck.checker.engines import auto
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.conflict import Conflict, Duration
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.failures import UserCodeError
from roamcheck.checker.verdicts.recorder import RecordedPath
from roamcheck.checker.verdicts.verdict import Holds, Mistimed, Progress
from roamcheck.model.compiler.faults.ticks import (
    FEW_TICKS,
    Scale,
    exact_scale,
    round_ticks,
)
from roamcheck.model.interface import Model, Predicate, Property, PropertyKind
from roamcheck.nodes.errors import RebuildModel, ReplayMismatch, RoamcheckError
from roamcheck.nodes.learned import RebuildWith
from roamcheck.nodes.support.records import record
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.core.diagnosis.explain import impossible_growth

from .networks.buildable import BuildableNetwork
from .results.replay import Execution, build_trace
from .results.result import PropertyResult, Result
from .system import ModelBuilder

# A widened search is interrupted for a finer scale only once it has this many states. A smaller
# search is left to finish, since it may decide other properties.
STATES_BEFORE_REFINING = 20_000
VALUES_BEFORE_GROWTH_TEST = 10_000  # distinct values of nodes, channels and other parts of a state
HORIZON_FACTOR = 4
MAX_HORIZON = 100_000  # ticks, each of which is a step of a trace
# Prefer a tick that divides the durations, and so needs no rounding, even if it takes this many
# times more ticks.
EXACTNESS_FACTOR = 4
# Exact ticks are tried as a fallback if no duration takes more ticks than this.
AFFORDABLE_TICKS = 10_000
# A property that fails in every quiescent state, so that a search yields a path to such a state.
RESTS = Property("rests", PropertyKind.QUIESCENT, (Predicate((), lambda _: Violation("at rest")),))


@record()
class Refinement:
    """Chooses the scale for each search of one check. It does nothing unless a model is widened."""

    builder: ModelBuilder
    settled: dict[str, PropertyResult] = field(default_factory=dict)  # decided on coarser scales

    @property
    def scale(self) -> Scale | None:
        """The scale of the latest model, if that is widened."""
        system = self.builder.system
        scale = system.scale if isinstance(system, BuildableNetwork) else None
        return scale if scale is not None and scale.is_widened else None

    def completed(self, result: Result) -> Result:
        """Return the result with its undecided properties filled in from coarser scales."""
        if not self.settled:
            return result
        is_trusted = result.exit_code is not ExitCode.DISAGREES
        known = {
            name: prop
            for name, prop in self.settled.items()
            if name not in result.properties or result[name].undecided
            if is_trusted or prop.trace is not None
        }
        return replace(result, properties={**result.properties, **known})

    def with_real_rest(self, result: Result, model: Model, max_states: int | None) -> Result:
        """Withdraw `holds` from properties of quiescent states if the real model may never reach
        one.

        A state is quiescent if no protocol step can change it. Perhaps only the widened model has
        such states, and the properties then hold vacuously. So one path to a quiescent state is
        tested with the exact durations.
        """
        at_rest = (prop.name for prop in model.properties if prop.kind is PropertyKind.QUIESCENT)
        names = [name for name in at_rest if isinstance(result[name].verdict, Holds)]
        if self.scale is None or not names:
            return result
        found = auto.explore(
            replace(model, properties=(RESTS,)),
            max_states=max_states,
            first=True,
            context=self.builder.context,
        )
        if found.interrupted:
            raise KeyboardInterrupt
        if (path := found.paths.get(RESTS.name)) is None:
            return result
        try:
            build_trace(self.builder.system, model, Execution(path.steps, path.initial), engine="")
        except ImpossibleTiming as impossible:
            why = f"not checked: on the way to a quiescent state, {impossible.conflict}"
            verdict = Mistimed(why, impossible.conflict, path.length)
            doubted = {name: replace(result[name], verdict=verdict, bounds=None) for name in names}
            return replace(result, properties={**result.properties, **doubted})
        return result

    def next_scale(self, result: Result) -> Scale | None:
        """Return a scale that should rule out the result's shortest impossible path, or None."""
        verdicts = self.completed(result).verdicts.values()
        mistimed = [verdict for verdict in verdicts if isinstance(verdict, Mistimed)]
        scales = (self.without(v.conflict) for v in sorted(mistimed, key=lambda v: v.length))
        return next(filter(None, scales), None)

    def watch(
        self, model: Model, observer: Callable[[Progress], None] | None
    ) -> WideningWatch | None:
        """Return a watch for one search of `model`, or None if no duration is rounded."""
        return None if self.scale is None else WideningWatch(self, model, observer)

    def scale_after(self, result: Result, options: EngineOptions) -> Scale | None:
        """Return the scale on which to repeat an exhaustive search; None if its result is final."""
        if self.scale is None:
            return None
        if options.first and self.completed(result).exit_code is ExitCode.VIOLATED:
            return None
        if (scale := self.next_scale(result)) is not None:
            return scale
        is_at_limit = options.max_states is not None and result.stats.states >= options.max_states
        # Keep the scale if there is a checkpoint, which the user may resume with a higher limit.
        if is_at_limit and not result.stats.complete and options.checkpoint is None:
            # Widening may have added more states than its longer tick saves, so try a finer scale.
            return self.scale_without_growth() or self.affordable_exact()
        return None

    @contextmanager
    def retrying_exactly(self) -> Iterator[None]:
        """Restart the search without widening if a property or move raises inside this block.

        The exception may come from a state that only widening makes reachable. It propagates if
        exact durations would take too many ticks.
        """
        try:
            yield
        except Exception as error:
            is_own = isinstance(error, RebuildModel | RoamcheckError | MemoryError)
            if self.scale is None or (is_own and not isinstance(error, UserCodeError)):
                raise
            if (scale := self.affordable_exact()) is None:
                raise
            raise RebuildWith(scale.as_learned()) from None

    def without(self, conflict: Conflict) -> Scale | None:
        """Return the scale to try after a conflict; None if it would have too many ticks."""
        assert self.scale is not None
        finer = finer_scale(self.scale, conflict.durations)
        exact = Scale(gcd(self.exact().tick, common_divisor(conflict.durations)))
        if finer is None or finer.tick < exact.tick:
            return exact
        return finer if (finer.horizon or 0) <= MAX_HORIZON else None

    def exact(self) -> Scale:
        system = self.builder.system
        assert isinstance(system, BuildableNetwork)
        return exact_scale(system.network, system.learned)

    def affordable_exact(self) -> Scale | None:
        """Return the scale without widening; None if a duration is known to need too many ticks."""
        exact = self.exact()
        longest = self.builder.system.learned.longest_duration
        return exact if longest <= AFFORDABLE_TICKS * exact.tick else None

    def restart(self, scale: Scale, result: Result) -> NoReturn:
        """Keep what `result` has decided, and have the builder repeat the search on `scale`."""
        self.builder.verify()
        self.settled |= {n: prop for n, prop in result.properties.items() if not prop.undecided}
        raise RebuildWith(scale.as_learned())

    def scale_without_paths(self, paths: Sequence[RecordedPath], model: Model) -> Scale | None:
        """Return a finer scale if a running search has found an impossible path."""
        for recorded in paths:
            # Which provisional paths are found depends on the machine's speed. Skip them, so that
            # the scale and the number of states are reproducible.
            if recorded.is_provisional:
                continue
            if recorded.name in self.settled or (moved := recorded.moved_to(model)) is None:
                continue
            try:
                build_trace(self.builder.system, model, moved.path, moved.name, engine="")
            except ImpossibleTiming as impossible:
                if (scale := self.without(impossible.conflict)) is not None:
                    return scale
            except ReplayMismatch:
                continue
        return None

    def scale_without_growth(self) -> Scale | None:
        """Return a finer scale if the model seems to grow only because it is widened."""
        system = self.builder.system
        assert isinstance(system, BuildableNetwork)
        conflict = impossible_growth(system)
        return None if conflict is None else self.without(conflict)


@record()
class WideningWatch:
    """Watches a running search of a widened model, to tell early that it needs a finer scale."""

    refinement: Refinement
    model: Model
    observer: Callable[[Progress], None] | None
    states: int = 0  # `states` and `values` are from the latest progress report
    values: int = 0
    examined: int = 0  # how many of the search's paths have been examined
    has_tested_growth: bool = False

    def observe(self, progress: Progress) -> None:
        self.states = progress.states
        self.values = progress.values
        if self.observer is not None:
            self.observer(progress)

    def needed_scale(self, found: Sequence[RecordedPath], is_urgent: bool) -> Scale | None:
        """Return a finer scale if the paused search's paths or growth call for one."""
        scale = None
        if is_urgent or self.states >= STATES_BEFORE_REFINING:
            scale = self.refinement.scale_without_paths(found[self.examined :], self.model)
            self.examined = len(found)
        is_growing = self.values >= VALUES_BEFORE_GROWTH_TEST
        if scale is None and is_growing and not self.has_tested_growth:
            self.has_tested_growth = True
            scale = self.refinement.scale_without_growth()
        return scale


def finer_scale(scale: Scale, durations: Sequence[Duration]) -> Scale | None:
    """Return a scale that represents the durations better; None if `scale` has them exactly."""
    assert scale.horizon is not None
    counted = [each for each in durations if scale.timer_ticks(each.low, each.high)[1] >= 0]
    uncounted = [each for each in durations if each not in counted]
    # `uncounted` durations are too long to get a deadline on this scale. If their minimums lie
    # within the horizon, rounding probably caused the conflict, so try a shorter tick first.
    if all(each.low // scale.tick <= scale.horizon for each in uncounted):
        minimums = [each._replace(high=each.low) for each in uncounted]
        if (finer := finer_tick(scale, [*counted, *minimums])) is not None or not uncounted:
            return finer
    if len(uncounted) == 1:
        # The only long timer must outlast short durations, so a modestly longer horizon may do.
        return replace(scale, horizon=HORIZON_FACTOR * scale.horizon)
    # Several long timers race, so the horizon must cover the shortest in full.
    shortest = min(scale.rounded(each.low, each.high)[1] for each in uncounted)
    return replace(scale, horizon=max(2 * scale.horizon, shortest + FEW_TICKS))


def finer_tick(scale: Scale, durations: Sequence[Duration]) -> Scale | None:
    """Return a scale that counts the durations in shorter ticks; None if they are not rounded."""
    assert scale.horizon is not None
    divisor = common_divisor(durations)
    if divisor % scale.tick == 0:
        return None
    longest = max(each.high for each in durations)
    # The new tick must preserve the order of the durations. Durations far shorter than the longest
    # are exempt, since only their rounding error matters.
    comparable = [each for each in durations if each.high * FEW_TICKS >= longest]
    ticks = (tick for tick in round_ticks(scale.tick // 2) if keeps_order(tick, comparable))
    tick = next(ticks, 1)
    if divisor < scale.tick and tick <= EXACTNESS_FACTOR * divisor:
        tick = divisor
    needed = Scale(tick).rounded(0, longest)[1]
    return Scale(tick, scale.horizon if needed <= FEW_TICKS else max(scale.horizon, needed))


def common_divisor(durations: Sequence[Duration]) -> int:
    return gcd(*(bound for each in durations for bound in (each.low, each.high)))


def keeps_order(tick: int, durations: Sequence[Duration]) -> bool:
    """Return whether rounding to `tick` keeps the order of the durations.

    A duration that exceeds another, or the sum of two, must still do so after rounding.
    """
    rounded = Scale(tick).rounded
    chains = [*combinations(durations, 1), *combinations_with_replacement(durations, 2)]
    return all(
        sum(rounded(each.low, each.high)[1] for each in chain) < rounded(long.low, long.high)[0]
        for chain, long in product(chains, durations)
        if sum(each.high for each in chain) < long.low
    )
