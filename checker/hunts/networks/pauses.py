"""Long pauses, in which a network grows old before its next move.

A source that restarts its sequence number is ignored for as long as it had been up. After three
beacons, that meets any deadline; after 300, it does not. Timers that back off and entries that
expire hide from young networks in the same way. So some pauses last 8 to 512 periods.

Each period is measured by the timers that run when it begins. Twelve periods thus take a timer that
doubles from 0.1 s to seven minutes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from random import Random

from roamcheck.model.compiler.durations import MICROSECONDS

from .runs import PASSING, FastRun, GraphStep

FEWEST_PERIODS = 8  # ordinary pauses cover fewer
MOST_PERIODS = 512  # a number of one byte wraps, with a margin
LONGEST_PAUSE = 30 * 86_400 * MICROSECONDS  # a timer that doubles without a limit would overflow
STEPS_PER_NODE = 2_500  # for all long pauses of a run: the longest, if a beacon has four hearers
MOST_STEPS = 100_000  # likewise, since a run is kept in memory
# Most pauses end once the nodes have stopped changing. This share goes on, since something else may
# still change: the phases of timers, or a message that circles.
FULL_PAUSE_SHARE = 1 / 8  # divided by the number of nodes, since that seldom finds anything
# To recover may take as long as the pause has, as for the source above. This leaves a margin.
RECOVERY_FACTOR = 2
EXCHANGE_STEPS = 10  # for each node; walks cover a shorter exchange well
MOST_REPEATED_STEPS = 1_000  # a longer run is not worth making twice


def step_allowance(nodes: int) -> int:
    return min(STEPS_PER_NODE * nodes, MOST_STEPS)


def aged_share(nodes: int) -> float:
    """Age costs steps for each node, so large runs get less. Not none: `--graph` has one size."""
    return min(max(2 / nodes, 1 / 8), 1 / 2)


def is_long(rng: Random, nodes: int, moves: int) -> bool:
    """A third of the pauses are walks, which do not ask, so the others make up for them."""
    return rng.random() < 3 * aged_share(nodes) / (moves + 2)


def heavy_tailed(rng: Random, mean: int) -> int:
    """Return a count that has no upper limit, but costs only about `mean` on average."""
    return int(mean * (rng.paretovariate(2) - 1))


def long_exchange(run: FastRun) -> int:
    """Return the most steps between two moves, if that is many and no timer has fired; else 0.

    Nothing but a run tells how long a download of 40 blocks takes, so blind pauses seldom end at
    its last block. Like PCT, a second run therefore spreads its moves over the measured length.
    """
    steps = run.steps
    if run.ending not in PASSING or run.rest_timed_out:
        return 0
    if len(steps) > MOST_REPEATED_STEPS or any(step.action == "timeout" for step in steps):
        return 0
    moves = [position for position, step in enumerate(steps) if step.is_move]
    longest = max(later - position for position, later in pairwise([0, *moves, len(steps)]))
    return longest if moves and longest >= EXCHANGE_STEPS * len(run.graph) else 0


def draw_periods(rng: Random) -> int:
    """Each doubling is equally likely, since nothing tells the scale of a protocol's numbers."""
    return int(FEWEST_PERIODS * (MOST_PERIODS / FEWEST_PERIODS) ** rng.random())


def any_scale(rng: Random, longest: int) -> int:
    """Return a duration between a thousandth of `longest` and all of it, likewise."""
    return int(longest / 1_000 ** rng.random())


def periods_before_moves(steps: Sequence[GraphStep]) -> Iterator[list[int]]:
    """Yield, for the pause before each move, the positions at which its busiest timer fires."""
    firings = defaultdict[object, list[int]](list)
    for position, step in enumerate(steps):
        if step.action == "timeout":
            firings[step.nodes, step.detail].append(position)
        elif step.is_move:
            yield max(firings.values(), key=len, default=[])
            firings.clear()


def most_periods(steps: Sequence[GraphStep]) -> int:
    return max(map(len, periods_before_moves(steps)), default=0)
