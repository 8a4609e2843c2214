"""How long a run may take, and how long it must."""

from __future__ import annotations

from typing import NamedTuple

from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.runs import MAX_STEPS

MAX_TIMED_STEPS = 100_000  # beacons take most of them, and only time can show convergence
MAX_STEPS_PER_NODE = 5_000  # in a larger network, so that it gets as many periods


class ShrinkLimits(NamedTuple):
    """What shrinking puts in place of the usual limits, since it knows what to expect."""

    hold: int  # a run passes once its properties have held for so long
    spans: int | None = None  # it is suspected after so many, even before its deadline


class Limits(NamedTuple):
    steps: int
    is_stated: bool = False  # by `--steps`. Otherwise the limit grows with each long pause.
    rounds: int = USUAL_ROUNDS  # see `rounds_of`
    patience: ShrinkLimits | None = None


def default_steps(running: RunningNetwork) -> int:
    if running.layout.clock is None:
        return MAX_STEPS
    steps = max(MAX_TIMED_STEPS, MAX_STEPS_PER_NODE * len(running.layout.nodes))
    if running.monitors.needs_rest:  # nothing else ends a run that never rests
        steps //= MAX_TIMED_STEPS // MAX_STEPS
    return steps
