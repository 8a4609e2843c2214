"""The plan of a run: the shape of its network, the mix of its moves, and their pace.

Runs that are all drawn alike rarely reach an extreme, such as a long chain, or ten publications
while one subscriber is away. A plan leaves out some kinds of move and exaggerates the rest (swarm
testing). As in `sampling/plans.py`, it is a sequence of digits that select entries of tables.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from operator import ne
from random import Random

from roamcheck.checker.explorer.enumeration.space import KINDS
from roamcheck.checker.explorer.sampling.plans import DIGIT_BITS
from roamcheck.checker.explorer.sampling.search import import_hypothesis_guide

ACTIONS = ("publish", "lose", "repeat", *KINDS)
WEIGHTS = (1e-3, 1e-3, 0.25, 0.5, 1, 1, 2, 6)
TABLES = {
    "shape": (0, 0, 0, 0.5, 0.9, 1, -0.5, -0.9),
    "trees": (1, 1, 1, 1, 2, 2, 2, 4),
    "crowding": (0, 0, 0, 0, 0, 0.3, 0.7, 0.95),
    "late": (0, 0, 0, 0, 0.1, 0.1, 0.3, 0.5),
    "pace": (0.01, 0.06, 0.12, 0.25, 0.5, 1, 2, 4),
    "slow": (0, 0, 0, 0.1, 0.1, 0.3, 0.3, 0.5),
    "flapping": (0, 0, 0, 0.2, 0.2, 0.5, 0.5, 0.9),
    "returning": (0, 0, 0.05, 0.1, 0.2, 0.2, 0.5, 0.8),
    "aim": (0, 0.5, 0.5, 0.8, 0.8, 0.8, 0.95, 0.95),
}
PLAN_LENGTH = len(TABLES) + len(ACTIONS)
ROUND_EXAMPLES = 32  # of one Hypothesis test
ROUND_SEEDS = 128 * ROUND_EXAMPLES  # an example takes Hypothesis as long as a few runs


@dataclass(frozen=True, slots=True)
class Plan:
    """How one run is drawn."""

    weights: Mapping[str, float]  # of each of ACTIONS
    trees: float = 1  # how many there are at the start; the other fields are probabilities
    shape: float = 0  # that a broker extends a chain or, if negative, joins a hub
    crowding: float = 0  # that a subscriber starts at one popular broker
    late: float = 0.1  # that a subscriber starts without a broker
    pace: float = 0.5  # the weight of making a move, against 1 for each enabled step
    slow: float = 0  # that a step, such as the delivery on one link, is held back throughout
    flapping: float = 0  # that a new link goes down again during its handshake
    returning: float = 0.2  # that a client that is away comes back before the next move
    aim: float = 0  # that a move takes a node with pending work, and not any node


UNIFORM = Plan(dict.fromkeys(ACTIONS, 1))


def plan_of(strategy: str, seed: int, rng: Random) -> Plan:
    digits = plan_digits(strategy, seed, PLAN_LENGTH, rng)
    return UNIFORM if digits is None else decode(digits)


def plan_digits(strategy: str, seed: int, length: int, rng: Random) -> Sequence[int] | None:
    """Return the `length` digits of a seed's plan, or None if the strategy has no plans.

    They depend on no other run, so any process can take any seed. `rng` is the seed's generator.

    The seeds of a round take Hypothesis's plans in turn: first as they are, and then varied. If
    consecutive seeds shared a plan, one that misses a bug would waste them all.
    """
    if strategy == "random":
        return None
    random_digits = [rng.getrandbits(DIGIT_BITS) for _ in range(length)]
    if strategy == "swarm":
        return random_digits
    round_number, position = divmod(seed, ROUND_SEEDS)
    plans = drawn_plans(round_number, length)
    turn, index = divmod(position, len(plans))
    if not turn:
        return plans[index]
    # `rng` is left as `swarm` leaves it, so that the two strategies differ in the plan alone.
    chooser = Random(f"digits of {seed}")
    return [chooser.choice(pair) for pair in zip(plans[index], random_digits, strict=True)]


@lru_cache(64)
def drawn_plans(round_number: int, length: int) -> list[Sequence[int]]:
    """Return the plans of a round. Examples that only mutate another are left out."""
    plans: list[Sequence[int]] = []

    def keep_if_new(plan: Sequence[int]) -> None:
        if all(sum(map(ne, plan, earlier)) > length // 2 for earlier in plans):
            plans.append(plan)

    guide = import_hypothesis_guide()
    guide.draw_plans(keep_if_new, Random(round_number), length, ROUND_EXAMPLES)
    return plans


def decode(digits: Sequence[int]) -> Plan:
    remaining = iter(digits)
    settings = {name: table[next(remaining)] for name, table in TABLES.items()}
    return Plan({action: WEIGHTS[next(remaining)] for action in ACTIONS}, **settings)
