"""Which seeds go on for long if the timers never stop.

Most bugs show within a few rounds of timers, but a lease expires or a counter wraps much later. A
run costs as much as it has rounds, so the longer runs are the rarer. A hunt's seeds are
consecutive, so choosing by their remainder gives even a short hunt its share. Which
remainders they are does not matter, as long as each kind comes early.
"""

USUAL_ROUNDS = 3  # a neighbour usually expires after three silent periods
MORE_ROUNDS = 40  # a distance vector counts to 16 or 32
MOST_ROUNDS = 300  # a counter of one byte wraps
LONGEST_RUN_SIZES = 3  # such a run draws from so many of the hunt's lowest sizes
FEW_NODES_SIZES = 4  # likewise, the runs of `has_few_nodes`


def has_few_nodes(seed: int) -> bool:
    """On a clock, one large run takes seconds, so each 64 seeds begin mostly with small ones."""
    return seed % 64 < 32 and seed % 16 != 9


def waits_in_full(seed: int) -> bool:
    """Return whether a run waits for a flood to end, and for `time_limit`, even at a high cost.

    Most bugs need neither wait, so only one seed in four pays. Seed 0 does, for the shortest hunt.
    """
    return seed % 4 == 0


def rounds_of(seed: int) -> int:
    """Return for how many rounds the liveness properties must hold before a run may end."""
    return {4: MORE_ROUNDS, 19: MOST_ROUNDS, 36: MORE_ROUNDS}.get(seed % 64, USUAL_ROUNDS)
