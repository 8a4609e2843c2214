"""Draw long scenarios that have few states.

Several subscribers, filters and events make most effects of a handler visible. To keep the graph
small, the moves come in one order, and most of them wait until the network is quiescent.
"""

from functools import cache
from itertools import pairwise
from random import Random

from roamcheck.checker.papers.enumeration.drawing import draw_candidate
from roamcheck.checker.papers.enumeration.feasibility import all_moves_fire
from roamcheck.checker.papers.enumeration.space import (
    CLIENT_MOVE,
    DEFAULT_KINDS,
    MERGE,
    MIGRATE,
    OPTIONAL_KINDS,
    EnumerationBounds,
    ScenarioSize,
    to_scenario,
)
from roamcheck.checker.papers.loading import scenario_from_dict
from roamcheck.model.papers.scenario.serializer import as_data

BOUNDS = EnumerationBounds(
    sizes=tuple(
        ScenarioSize(brokers=brokers, subscribers=2, filters=2, events=3, moves=7)
        for brokers in (3, 4, 5)
    ),
    # The moves that most handlers serve are listed again, to be drawn more often.
    kinds=(*DEFAULT_KINDS, *OPTIONAL_KINDS, CLIENT_MOVE, MIGRATE, MIGRATE, MERGE),
    ordered=False,
    overlapping_filters=True,
)


@cache
def random_scenario(seed):
    """Return the scenario of a seed, as `tomllib` would read it."""
    random = Random(seed)
    while True:
        scenario = draw(random)
        # A publisher without a broker cannot publish, which would hold up all later moves.
        if all_moves_fire(scenario_from_dict(scenario)):
            return scenario


def draw(random):
    scenario = as_data(to_scenario(draw_candidate(random.randrange, BOUNDS), "random"))
    moves = [move for move in scenario["moves"] if move["do"] != "publish"]
    for publication in (move for move in scenario["moves"] if move["do"] == "publish"):
        moves.insert(random.randint(1, len(moves)), publication)
    for previous, move in pairwise(moves):
        move["after"] = [previous["id"]]
        if random.random() < 0.7:
            move["when"] = "quiescent"
    links = random.choice(["instant", "instant", "queued"])
    return scenario | {"moves": moves, "assume": {"client-links": links}}
