"""Choose the long pauses of a random test run, in which timers fire but no fault or move occurs.

Some bugs appear only after a long uptime. For example, a node that restarts its sequence number is
ignored for as long as it had been up. That is harmless after three beacons, but misses a deadline
after 300. Timers that back off and entries that expire also need time.

So some pauses last 8 to 512 timer periods. A period's length comes from the timers that run when it
begins, so periods grow with a timer that doubles: from 0.1 s to seven minutes in twelve periods.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from random import Random

from roamcheck.model.compiler.durations import MICROSECONDS

from .runs import PASSING, FastRun, GraphStep

FEWEST_PERIODS = 8  # ordinary pauses cover fewer
MOST_PERIODS = 512  # enough for a one-byte counter to wrap, with a margin
LONGEST_PAUSE = 30 * 86_400 * MICROSECONDS  # a timer that doubles without a limit would overflow
# A run's steps per node for long pauses: enough for 512 beacons that four neighbours hear.
STEPS_PER_NODE = 2_500
MOST_STEPS = 100_000  # the most steps of a run's long pauses, since a run is kept in memory
# The fraction of long pauses that continue after the nodes have stopped changing. Timers may still
# shift against each other, or a message may circle.
FULL_PAUSE_SHARE = 1 / 8  # divided by the number of nodes, since that seldom finds anything
# Recovery may take as long as the pause did, as after a reset sequence number. 2 leaves a margin.
RECOVERY_FACTOR = 2
# The steps per node from which a message exchange counts as long. Ordinary pauses cover shorter
# ones.
EXCHANGE_STEPS = 10
MOST_REPEATED_STEPS = 1_000  # `long_exchange` ignores runs with more steps than this


def step_allowance(nodes: int) -> int:
    return min(STEPS_PER_NODE * nodes, MOST_STEPS)


def aged_share(nodes: int) -> float:
    """Return about what fraction of the runs of this size get a long pause.

    Pauses cost steps for each node, so large graphs get fewer. They still get some, since all runs
    of `--graph` have one size.
    """
    return min(max(2 / nodes, 1 / 8), 1 / 2)


def is_long(rng: Random, nodes: int, moves: int) -> bool:
    """Decide at random whether a pause is long, in a run with this many nodes and moves.

    The probability makes up for the third of all pauses that take random steps and are never long.
    """
    return rng.random() < 3 * aged_share(nodes) / (moves + 2)


def heavy_tailed(rng: Random, mean: int) -> int:
    """Draw a count that has no upper limit, but averages about `mean`."""
    return int(mean * (rng.paretovariate(2) - 1))


def long_exchange(run: FastRun) -> int:
    """Return the length of the run's longest message exchange: the most steps between two moves.

    The caller makes a second run with its moves spread over this length, as in probabilistic
    concurrency testing (PCT). Otherwise a move would seldom hit, say, the last of a download's 40
    blocks. Return 0, for no second run, if the exchange is short or a timer has fired.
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
    """Draw a long pause's periods log-uniformly, since the protocol's time scale is unknown."""
    return int(FEWEST_PERIODS * (MOST_PERIODS / FEWEST_PERIODS) ** rng.random())


def any_scale(rng: Random, longest: int) -> int:
    """Draw a duration log-uniformly, between a thousandth of `longest` and `longest`."""
    return int(longest / 1_000 ** rng.random())


def periods_before_moves(steps: Sequence[GraphStep]) -> Iterator[list[int]]:
    """For each move, yield the indices in `steps` at which the busiest timer fired.

    Only the steps since the previous move count.
    """
    firings = defaultdict[object, list[int]](list)
    for position, step in enumerate(steps):
        if step.action == "timeout":
            firings[step.nodes, step.detail].append(position)
        elif step.is_move:
            yield max(firings.values(), key=len, default=[])
            firings.clear()


def most_periods(steps: Sequence[GraphStep]) -> int:
    return max(map(len, periods_before_moves(steps)), default=0)
