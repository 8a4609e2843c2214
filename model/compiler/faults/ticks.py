"""How durations become ticks: exactly, or widened to a coarser tick.

The exact tick is the greatest common divisor of all durations, so an hour beside a millisecond
takes millions of ticks. A search may instead *widen*, in two ways:

* On a coarser tick, each minimum is rounded down and each maximum up.
* A timer that would still take many ticks runs for at least `horizon` ticks, and then fires at any
  time. Fairness makes it fire in the end.

Both only add executions, so what holds in the widened model holds in the exact one. A path through
it may be impossible, though; `checker/core/refinement.py` then picks a finer scale.

Durations show only when handlers run. So the scale is a function of the branch limits, which carry
it to the next build, to Spark executors and into checkpoints.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from math import gcd

from roamcheck.model.compiler.durations import MICROSECONDS, format_microseconds, parse_duration
from roamcheck.model.interface import Model
from roamcheck.model.network import Network
from roamcheck.nodes.timing import TICK_DIVIDES as TICK_DIVIDES

FEW_TICKS = 100  # in one duration; up to here, widening saves too little
COARSE_TICKS = 10  # at least so many in the longest duration, when a coarse tick is first chosen
FIRST_HORIZON = 4

# Keys of the branch limits. Like TICK_DIVIDES, the first ends in a number of microseconds.
TICK_AT_MOST = "the widened tick is at most "
LONGEST = "microseconds in the longest duration"
HORIZON = "ticks that a long timer counts"
MAY_WIDEN = "durations may be widened"
STAYS_EXACT = "durations are not widened"  # overrides the others

# In place of the ticks until a timer must fire, if it has no deadline.
NO_DEADLINE = -1
# The same until the next tick. It shows a restart of a timer whose minimum is 0 ticks.
JUST_STARTED = -2


@dataclass(frozen=True, slots=True)
class Scale:
    """The unit in which a model counts time."""

    tick: int  # in microseconds
    horizon: int | None = None  # in ticks; None if durations are exact

    @property
    def is_widened(self) -> bool:
        return self.horizon is not None

    def rounded(self, low: int, high: int) -> tuple[int, int]:
        """Return the least range of ticks that includes a range of microseconds."""
        return low // self.tick, -(-high // self.tick)

    def timer_ticks(self, low: int, high: int) -> tuple[int, int]:
        """Return the counters with which a timer starts, given its range of microseconds."""
        earliest, latest = self.rounded(low, high)
        if self.horizon is None or latest <= max(FEW_TICKS, self.horizon):
            return earliest, latest
        return min(earliest, self.horizon), NO_DEADLINE if earliest else JUST_STARTED

    def as_limits(self) -> dict[str, int]:
        """Return the branch limits that select this scale over any coarser one."""
        if self.horizon is None:
            return {f"{TICK_DIVIDES}{self.tick}": 1, STAYS_EXACT: 1}
        return {f"{TICK_AT_MOST}{self.tick}": 1, HORIZON: self.horizon}

    def __str__(self) -> str:
        tick = f"tick {format_microseconds(self.tick)}"
        return f"{tick} with intervals widened" if self.is_widened else tick


def scale_of(net: Network, branch_limits: Mapping[str, int]) -> Scale:
    """Return the scale of a timed network, given what earlier searches have recorded."""
    if not is_widened(branch_limits):
        return exact_scale(net, branch_limits)
    coarse = next(round_ticks(branch_limits.get(LONGEST, 0) // COARSE_TICKS), 1)
    tick = min(numbers_after(TICK_AT_MOST, branch_limits), default=coarse)
    return Scale(tick, branch_limits.get(HORIZON, FIRST_HORIZON))


def is_widened(branch_limits: Mapping[str, int]) -> bool:
    is_coarse = LONGEST in branch_limits or bool(numbers_after(TICK_AT_MOST, branch_limits))
    return is_coarse and STAYS_EXACT not in branch_limits


def without_widening(branch_limits: Mapping[str, int]) -> dict[str, int]:
    """Return the limits of a model that counts exact ticks, however many there are."""
    keys = (TICK_AT_MOST, LONGEST, HORIZON, MAY_WIDEN)
    return {key: limit for key, limit in branch_limits.items() if not key.startswith(keys)}


def exact_scale(net: Network, branch_limits: Mapping[str, int]) -> Scale:
    """Return the scale whose tick divides the latency and the durations recorded so far."""
    latency = parse_duration(net.latency, "latency", is_maximum=True)
    return Scale(gcd(*latency, *numbers_after(TICK_DIVIDES, branch_limits)))


def may_coarsen(branch_limits: Mapping[str, int]) -> bool:
    """Return whether a long duration is to be answered with a coarser tick."""
    is_fixed = STAYS_EXACT in branch_limits or numbers_after(TICK_AT_MOST, branch_limits)
    return MAY_WIDEN in branch_limits and not is_fixed


def numbers_after(prefix: str, branch_limits: Mapping[str, int]) -> list[int]:
    return [int(key.removeprefix(prefix)) for key in branch_limits if key.startswith(prefix)]


def round_ticks(at_most: int) -> Iterator[int]:
    """Yield the numbers ..., 50, 20, 10, 5, 2, 1 that do not exceed `at_most`."""
    for exponent in reversed(range(len(str(at_most)))):
        ticks = (digit * 10**exponent for digit in (5, 2, 1))
        yield from (tick for tick in ticks if tick <= at_most)


def model_tick(model: Model) -> int | None:
    """Return a model's tick in microseconds, or None if it is not timed."""
    # In a timed model the last step is the tick.
    seconds = dict(model.steps[-1].arguments).get("seconds") if model.steps else None
    return None if seconds is None else round(float(seconds) * MICROSECONDS)
