"""Choose which random runs are made extra long, for protocols whose timers never stop.

Most bugs show within a few *rounds*, in each of which every timer fires. But a lease expires or a
counter wraps much later, so some runs must be longer. They cost time, so the longer a run, the
rarer it is.

The length depends on the seed modulo a small number. Seeds are consecutive, so even a short series
includes long runs. The exact remainders do not matter, as long as each length comes early.
"""

USUAL_ROUNDS = 3  # a neighbour usually expires after three silent periods
MORE_ROUNDS = 40  # a distance vector counts to 16 or 32
MOST_ROUNDS = 300  # a counter of one byte wraps
LONGEST_RUN_SIZES = 3  # a run of MOST_ROUNDS uses one of this many smallest graph sizes
FEW_NODES_SIZES = 4  # a seed that `has_few_nodes` uses one of this many smallest sizes


def has_few_nodes(seed: int) -> bool:
    """Return whether this seed's timed run uses a small graph, since a large one takes seconds.

    This is true for just under half of the seeds.
    """
    return seed % 64 < 32 and seed % 16 != 9


def waits_in_full(seed: int) -> bool:
    """Return whether the run waits for floods of messages to end and for `time_limit` to pass.

    Few bugs need these costly waits, so only every fourth seed makes them, beginning with seed 0.
    """
    return seed % 4 == 0


def rounds_of(seed: int) -> int:
    """Return for how many rounds the liveness properties must hold before a run may end."""
    return {4: MORE_ROUNDS, 19: MOST_ROUNDS, 36: MORE_ROUNDS}.get(seed % 64, USUAL_ROUNDS)
