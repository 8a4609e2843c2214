"""Choose the probabilities for one random test run: its network's shape, its moves and their pace.

Runs that are all drawn alike rarely reach an extreme, such as a long chain of brokers. So each run
has a swarm configuration, which leaves out some kinds of move and exaggerates the rest. A
configuration is encoded as digits, each of which picks one setting from a table of choices.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random

from roamcheck.checker.hunts.swarm import swarm_digits
from roamcheck.checker.papers.enumeration.space import KINDS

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
DIGIT_COUNT = len(TABLES) + len(ACTIONS)


@dataclass(frozen=True, slots=True)
class SwarmConfig:
    """The weights and probabilities with which one run is drawn."""

    weights: Mapping[str, float]  # the weight of each of ACTIONS
    trees: float = 1  # the initial number of broker trees
    shape: float = 0  # the probability that a broker extends a chain; negative: joins a hub
    crowding: float = 0  # the probability that a subscriber starts at one popular broker
    late: float = 0.1  # the probability that a subscriber starts without a broker
    pace: float = 0.5  # the weight of making a move, against 1 for each enabled step
    slow: float = 0  # the probability that a step, such as one link's delivery, is always slow
    flapping: float = 0  # the probability that a new link fails during its handshake
    returning: float = 0.2  # the probability that an absent client returns before the next move
    aim: float = 0  # the probability that a move targets a busy or recently moved node
    overlaps_merges: bool = False  # whether the merges that end a run race with each other
    wide_filters: tuple[str, ...] = ()  # if not empty, these filters replace the usual three
    repeated: tuple[str, ...] = ()  # the kinds of move that a long run repeats


UNIFORM = SwarmConfig(dict.fromkeys(ACTIONS, 1))


def swarm_config(strategy: str, seed: int, rng: Random) -> SwarmConfig:
    digits = swarm_digits(strategy, seed, DIGIT_COUNT, rng)
    return UNIFORM if digits is None else decode(digits)


def decode(digits: Sequence[int]) -> SwarmConfig:
    remaining = iter(digits)
    settings = {name: table[next(remaining)] for name, table in TABLES.items()}
    weights = {action: WEIGHTS[next(remaining)] for action in ACTIONS}
    return SwarmConfig(weights, overlaps_merges=False, wide_filters=(), repeated=(), **settings)
