"""Choose the swarm configuration of one run: how often it makes each kind of move or fault.

Runs that all use the same probabilities rarely reach an extreme. So each configuration makes some
moves rare and others frequent (swarm testing). `hunts/swarm.py` draws a digit from 0 to 7 for each
setting, which indexes a table here.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from roamcheck.checker.hunts.networks.long_runs import waits_in_full
from roamcheck.checker.hunts.networks.runs import CRASH_IN_HANDLER, MOVES, ON_REST
from roamcheck.checker.hunts.swarm import swarm_digits

# A configuration has too few digits for all actions, so each rare action shares the weight of a
# similar one.
WEIGHED_AS = {
    "early": "lose",
    "split": "cut",
    "block": "down",
    "heal": "up",
    CRASH_IN_HANDLER: "fail",
}
ACTIONS = sorted(MOVES - {"recover", "mend", ON_REST, *WEIGHED_AS})  # those three are not drawn
WEIGHTS = (1, 1, 1, 1, 0.1, 0.1, 4, 4)  # an action's possible weights; 0 would exclude it
TABLES = {
    "pace": (0.1, 0.3, 1, 3, 0, 0.03, 0.3, 1),
    "slow": (0, 0, 0.1, 0.2, 0.4, 0, 0.2, 0.4),
    "aim": (0.6, 0.6, 0.3, 0.9, 0.3, 0.9, 0.6, 0.9),
    "timers": (0.3, 0.3, 0.05, 1, 0.05, 1, 0.3, 1),
    "eagerness": (0.33, 0.33, 0, 0, 0.33, 0.7, 0.7, 1),
}


@dataclass(frozen=True, slots=True)
class SwarmConfig:
    """The settings of one random run. `slow`, `aim`, `timers` and `eagerness` are probabilities."""

    weights: Mapping[str, float]  # of each of ACTIONS
    pace: float = 0.3  # a move's weight, where each pending channel or task weighs 1
    slow: float = 0  # chance that a given channel or task is slow for the whole run
    aim: float = 0  # chance that a move targets a busy or recently moved node
    timers: float = 0.3  # chance that a timer overtakes the only pending work
    eagerness: float = 0.33  # chance that the run makes all allowed moves and faults
    exchange: int = 0  # steps in a long message exchange that an earlier run saw, or 0
    waits_in_full: bool = False  # whether to wait for floods to end and for `time_limit`


UNIFORM = SwarmConfig(dict.fromkeys(ACTIONS, 1))


def swarm_config(strategy: str, seed: int, rng: Random) -> SwarmConfig:
    digits = swarm_digits(strategy, seed, len(TABLES) + len(ACTIONS), rng)
    if digits is None:
        return replace(UNIFORM, waits_in_full=waits_in_full(seed))
    remaining = iter(digits)
    settings: dict[str, Any] = {name: table[next(remaining)] for name, table in TABLES.items()}
    weights = {action: WEIGHTS[next(remaining)] for action in ACTIONS}
    return SwarmConfig(weights, waits_in_full=waits_in_full(seed), **settings)
