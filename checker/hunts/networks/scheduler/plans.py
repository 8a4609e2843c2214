"""The plan of a run, which makes some kinds of move rare and exaggerates the rest.

Runs that are all drawn alike rarely reach an extreme, so this is swarm testing. Each digit of
`hunts/plans.py` picks one of eight values. Hypothesis prefers low digits, so mild ones come first.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from roamcheck.checker.hunts.networks.long_runs import waits_in_full
from roamcheck.checker.hunts.networks.runs import CRASH_IN_HANDLER, MOVES, ON_REST
from roamcheck.checker.hunts.plans import plan_digits

# A plan has few digits, so a rare action has the weight of a similar one.
WEIGHED_AS = {
    "early": "lose",
    "split": "cut",
    "block": "down",
    "heal": "up",
    CRASH_IN_HANDLER: "fail",
}
ACTIONS = sorted(MOVES - {"recover", "mend", ON_REST, *WEIGHED_AS})  # those three are not drawn
WEIGHTS = (1, 1, 1, 1, 0.1, 0.1, 4, 4)  # of an action; none is 0, which would exclude it
TABLES = {
    "pace": (0.1, 0.3, 1, 3, 0, 0.03, 0.3, 1),
    "slow": (0, 0, 0.1, 0.2, 0.4, 0, 0.2, 0.4),
    "aim": (0.6, 0.6, 0.3, 0.9, 0.3, 0.9, 0.6, 0.9),
    "timers": (0.3, 0.3, 0.05, 1, 0.05, 1, 0.3, 1),
    "eagerness": (0.33, 0.33, 0, 0, 0.33, 0.7, 0.7, 1),
}


@dataclass(frozen=True, slots=True)
class GraphPlan:
    """How one run is drawn. `slow`, `aim`, `timers` and `eagerness` are probabilities."""

    weights: Mapping[str, float]  # of each of ACTIONS
    pace: float = 0.3  # the weight of making a move, against 1 for each pending slot
    slow: float = 0  # that a slot, such as one channel, is held back throughout
    aim: float = 0  # that a move goes where work is pending or a move has been
    timers: float = 0.3  # that a timer fires although one slot is pending
    eagerness: float = 0.33  # that the run spends all its budgets
    exchange: int = 0  # the steps of a long exchange, if the network is known to have one
    waits_in_full: bool = False  # see `long_runs.py`


UNIFORM = GraphPlan(dict.fromkeys(ACTIONS, 1))


def plan_of(strategy: str, seed: int, rng: Random) -> GraphPlan:
    digits = plan_digits(strategy, seed, len(TABLES) + len(ACTIONS), rng)
    if digits is None:
        return replace(UNIFORM, waits_in_full=waits_in_full(seed))
    remaining = iter(digits)
    settings: dict[str, Any] = {name: table[next(remaining)] for name, table in TABLES.items()}
    weights = {action: WEIGHTS[next(remaining)] for action in ACTIONS}
    return GraphPlan(weights, waits_in_full=waits_in_full(seed), **settings)
