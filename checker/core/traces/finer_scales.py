"""Choose a time scale on which the durations of an impossible path are told apart."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations, combinations_with_replacement, product
from math import gcd
from typing import TYPE_CHECKING

from roamcheck.checker.core.verdicts.conflict import Duration
from roamcheck.model.compiler.faults.ticks import FEW_TICKS, Scale, round_ticks

if TYPE_CHECKING:
    from roamcheck.checker.core.verdicts.conflict import Duration

HORIZON_FACTOR = 4
MAX_HORIZON = 100_000  # ticks, each of which is a step of a trace
# A tick that divides the durations is worth this many times more ticks: it leaves no slack.
EXACTNESS_FACTOR = 4


def finer_scale(scale: Scale, durations: Sequence[Duration]) -> Scale | None:
    """Return a scale that renders the durations better; None if `scale` renders them exactly."""
    assert scale.horizon is not None
    counted = [each for each in durations if scale.timer_ticks(each.low, each.high)[1] >= 0]
    uncounted = [each for each in durations if each not in counted]
    # If their minimums are counted, the rounding is a likelier cause than their missing deadlines.
    if all(each.low // scale.tick <= scale.horizon for each in uncounted):
        minimums = [each._replace(high=each.low) for each in uncounted]
        if (finer := finer_tick(scale, [*counted, *minimums])) is not None or not uncounted:
            return finer
    if len(uncounted) == 1:
        # It has to outlast something short, for which a few more ticks may do.
        return replace(scale, horizon=HORIZON_FACTOR * scale.horizon)
    # They race, so the shortest has to be counted in full.
    shortest = min(scale.rounded(each.low, each.high)[1] for each in uncounted)
    return replace(scale, horizon=max(2 * scale.horizon, shortest + FEW_TICKS))


def finer_tick(scale: Scale, durations: Sequence[Duration]) -> Scale | None:
    """Return a scale that counts the durations in shorter ticks; None if they are not rounded."""
    assert scale.horizon is not None
    divisor = common_divisor(durations)
    if divisor % scale.tick == 0:
        return None
    longest = max(each.high for each in durations)
    # A duration far below the longest matters only through its rounding error.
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
    """Return whether each duration that outlasts one or two others in a row does so on `tick`."""
    rounded = Scale(tick).rounded
    chains = [*combinations(durations, 1), *combinations_with_replacement(durations, 2)]
    return all(
        sum(rounded(each.low, each.high)[1] for each in chain) < rounded(long.low, long.high)[0]
        for chain, long in product(chains, durations)
        if sum(each.high for each in chain) < long.low
    )
