"""Choose which random runs repeat an action often enough to fill a buffer, and how often.

Some bugs appear only when a window, a log or a counter is full, and a usual run fills none. So some
runs make a burst.

Only a limit's value affects a run. Its file path does not, since that may differ between the
machines of a Spark job.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from random import Random

from roamcheck.checker.support.facts import Coverage
from roamcheck.nodes.limits.reading import MAX_LIMIT, Limit

# Guessed limits. Code that shows no limit may still have one in a library, or leak memory with each
# move.
USUAL_LIMITS = 4, 8, 16, 32
# One seed in `PERIOD` makes bursts, or one in `PERIOD_WITHOUT_LIMITS` if the code shows no limit.
# Both are prime, so that bursts do not keep coinciding with anything else that a seed's remainder
# selects, such as the audit of every eighth run.
PERIOD = 5
PERIOD_WITHOUT_LIMITS = 23
FIRST_SEED = 2  # the first seed with bursts; low, so that even a few runs include it
# The fraction of bursts that end right at the limit, since a further move often repairs the damage.
EXACT_SHARE = 0.4


def tried_values(limits: Iterable[Limit]) -> list[int]:
    return sorted({limit.value for limit in limits if limit.value <= MAX_LIMIT})


def is_bursty(seed: int, period: int = PERIOD) -> bool:
    return seed % period == FIRST_SEED


def draw_limit(limits: Sequence[Limit], rng: Random) -> int:
    """Draw a limit: usually a known bound of the code, sometimes any constant or a guess."""
    bounds = tried_values(limit for limit in limits if limit.is_bound)
    pools = [bounds, bounds, bounds, tried_values(limits), USUAL_LIMITS]
    return rng.choice(rng.choice([pool for pool in pools if pool]))


def draw_length(limit: int, rng: Random) -> int:
    """Return how often a burst repeats its move. The code may count from 0 or from 1."""
    if rng.random() < EXACT_SHARE:
        return limit + rng.choice((-1, 0, 0, 0, 1, 1))
    return rng.randint(limit + 1, longest_burst(limit))


def longest_burst(limit: int) -> int:
    """Return the most repeats that a burst makes for `limit`.

    A small table is filled twice, since the first overflow may only prepare the failure.
    """
    return limit + min(limit, USUAL_LIMITS[-1]) + 2


def largest_limit(limits: Iterable[Limit]) -> int:
    """Return the largest value that `draw_limit` can return."""
    return max([*tried_values(limits), *USUAL_LIMITS])


def burst_fact(period: int, sizes: range, bounds: str) -> Coverage:
    """Return the report's row on bursts. `bounds` is a text such as "up to 90 events".

    Bursts use the smallest of the hunt's network `sizes`, which matters only if there are several.
    """
    caveat = "few nodes, but " if len(sizes) > 1 else ""
    return Coverage("bursts", f"1 run in {period} has {caveat}{bounds}")
