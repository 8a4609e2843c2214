"""Choose the cases in which the two checkers are compared."""

from dataclasses import replace

from formal.case import HERE, MODULAR, MODULES, PUBLISHED, REPAIR, Case
from formal.translator import READINGS, UnspecifiedError
from support.stored_counts import TABLES

# TLC and the walk compare about 200 states a second, and CI has about two minutes for them.
CI_STATES = 120  # the most states of a bundled case in CI
SHARED_STATES = 600  # a larger case is worth a JVM of its own
MAX_STATES = 30_000  # the most states of a slow one
# CI runs these scenarios of ./scenarios only in the ideal world, and only with these protocols.
LARGE = {
    "cut-while-turning": (PUBLISHED, REPAIR),
    "free-client-and-crash": (PUBLISHED,),
    "move-while-turning": (REPAIR,),
    "two-next-hops": (PUBLISHED, REPAIR),
}
# The scenarios of ./scenarios that were written for the readings too.
SENSITIVE = ("branches-swap-hops", "queues-at-the-mover", "returns-for-several")
# Seeds whose scenarios have few states under all three protocols.
SEEDS = (2, 3, 7, 8, 9, 11, 12, 15, 17, 20, 22, 25, 26, 28, 30, 33)
OTHER_READINGS = {name: values[1] for name, values in READINGS.items()}
# `modular` has neither timestamps nor Algorithm 5, and the repair has no readings.
MODULAR_READINGS = ("queue", "return-to", "reroot")


def is_specified(case):
    try:
        case.record()
    except UnspecifiedError:
        return False
    return True


def bundled():
    """Return the number of states of each bundled case that the specification can express."""
    states = {}
    for world, table in TABLES.items():
        for key, row in sorted(table.items()):
            scenario, protocol, readings = key.split(maxsplit=2)
            if protocol in MODULES and readings == "printed":
                states[Case(scenario, protocol, world)] = row["states"]
    return {case: count for case, count in states.items() if is_specified(case)}


def with_other_readings(scenario, world):
    """Return a case for each protocol that has readings, with none at its default."""
    modular = tuple((name, OTHER_READINGS[name]) for name in MODULAR_READINGS)
    return [
        Case(scenario, MODULAR, world, modular),
        Case(scenario, PUBLISHED, world, tuple(OTHER_READINGS.items())),
    ]


BUNDLED = bundled()
OWN = sorted(path.stem for path in (HERE / "scenarios").glob("*.toml"))
RANDOM = [f"random-{seed}" for seed in SEEDS]
SMALL = [case for case, states in BUNDLED.items() if states <= CI_STATES]
# Without one of its rules for versions, the repair loses a filter in each of these.
ERASED_FILTERS = [Case(s, REPAIR, "real") for s in ("stranger-then-merge", "retaken-then-merge")]

CI_CASES = [
    # The real world has more kinds of step, so the ideal one serves only where that is too large.
    *(case for case in SMALL if case.world == "real" or replace(case, world="real") not in SMALL),
    *(Case(s, protocol, "real") for s in OWN + RANDOM if s not in LARGE for protocol in MODULES),
    *(Case(s, protocol, "ideal") for s, protocols in LARGE.items() for protocol in protocols),
    *(case for s in RANDOM for case in with_other_readings(s, "ideal")),
    *(case for s in SENSITIVE for case in with_other_readings(s, "real")),
    Case("free-cut-and-merge", REPAIR, "ideal"),  # no smaller one has a free merge
    Case("late-unsubscribe-meets-queue", REPAIR, "ideal"),  # nor an UNS that passes a queue
    *(case for case in ERASED_FILTERS if case not in SMALL),
]
OTHERS = {case: states for case, states in BUNDLED.items() if case not in CI_CASES}
MEDIUM_CASES = [case for case, states in OTHERS.items() if states <= SHARED_STATES]
SLOW_CASES = [
    *(case for case, states in OTHERS.items() if SHARED_STATES < states <= MAX_STATES),
    *(Case(s, protocol, "real") for s in LARGE for protocol in (PUBLISHED, REPAIR)),
]
