"""Scenario enumeration is complete, free of duplicates, feasible and filtered by `--where`."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice
from random import Random
from typing import Any

import networkx as nx
import pytest

from roamcheck import check, load
from roamcheck.checker.engines import auto
from roamcheck.checker.papers.enumeration import generator
from roamcheck.checker.papers.enumeration.constraints import PhraseError, parse_constraint
from roamcheck.checker.papers.enumeration.drawing import draw_candidate
from roamcheck.checker.papers.enumeration.feasibility import all_moves_fire
from roamcheck.checker.papers.enumeration.generator import (
    ScenarioEncoding,
    enumerate_scenarios,
    estimate,
    is_satisfiable,
    overlays,
)
from roamcheck.checker.papers.enumeration.space import (
    CLIENT_MOVE,
    DURABLE,
    JOIN,
    LINK_DOWN,
    LINK_UP,
    MERGE,
    MIGRATE,
    NONE,
    PUBLISHER_MOVE,
    SUBSCRIBE,
    UNSUBSCRIBE,
    VOLATILE,
    BoundsError,
    Candidate,
    EnumerationBounds,
    ScenarioSize,
    is_feasible,
    to_scenario,
)
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.model.papers.scenario import parse_scenario, to_toml
from roamcheck.nodes.violation import Violation
from support import brute_force
from support.ideal_world import ideal_config
from support.tables import sample

# One worker runs these tests, so that they share the expensive fixtures.


@pytest.mark.parametrize(
    ("rooted", "counts"),
    [(True, [1, 1, 2, 4, 9, 20, 48, 115]), (False, [1, 1, 1, 2, 3, 6, 11, 23])],
)
def test_number_of_enumerated_topologies_matches_known_tree_counts(
    rooted: bool, counts: list[int]
) -> None:
    """OEIS A000081 and A000055."""
    assert [sum(1 for _ in overlays(n, 1, rooted)) for n in range(1, 9)] == counts


@pytest.mark.parametrize("components", [1, 2, 3])
def test_number_of_forest_topologies_matches_brute_force(components: int) -> None:
    graphs = []
    for parents in brute_force.forests(4, components):
        graph = brute_force.as_graph(
            Candidate(ScenarioSize(4, components, 0, 0, 0, 0, 0), parents, (), (), (), (), ())
        )
        if not any(
            nx.is_isomorphic(graph, other, **brute_force.LABEL_MATCHERS) for other in graphs
        ):
            graphs.append(graph)
    assert sum(1 for _ in overlays(4, components)) == len(graphs)


ALL_KINDS = (CLIENT_MOVE, LINK_DOWN, MIGRATE, MERGE, DURABLE, VOLATILE)
SUBSCRIBER_KINDS = (SUBSCRIBE, UNSUBSCRIBE, JOIN)
BOUNDS = [
    EnumerationBounds(
        (ScenarioSize(1, subscribers=2, filters=2, moves=2),), SUBSCRIBER_KINDS, ordered=False
    ),
    EnumerationBounds(
        (ScenarioSize(2, events=0, publishers=0, moves=2),),
        (CLIENT_MOVE, DURABLE, *SUBSCRIBER_KINDS),
    ),
    EnumerationBounds((ScenarioSize(1),), ALL_KINDS),
    EnumerationBounds((ScenarioSize(2), ScenarioSize(2, 2)), ALL_KINDS),
    EnumerationBounds((ScenarioSize(3),), ALL_KINDS),
    EnumerationBounds((ScenarioSize(2, subscribers=2),), (CLIENT_MOVE, LINK_DOWN)),
    EnumerationBounds((ScenarioSize(2, filters=2),), (CLIENT_MOVE, DURABLE)),
    EnumerationBounds((ScenarioSize(2, publishers=2, events=2, moves=1),), (CLIENT_MOVE,)),
    EnumerationBounds((ScenarioSize(3, components=2, moves=1),), (MERGE, VOLATILE)),
    EnumerationBounds((ScenarioSize(2, publishers=2, events=2, moves=1),), (PUBLISHER_MOVE,)),
    EnumerationBounds((ScenarioSize(3, events=0, publishers=0, moves=2),), (LINK_DOWN, MERGE)),
]
LARGE_BOUNDS = [
    EnumerationBounds((ScenarioSize(3, moves=2),), (PUBLISHER_MOVE, MIGRATE), ordered=False),
    EnumerationBounds((ScenarioSize(2, moves=2),), (CLIENT_MOVE, MIGRATE, MERGE, VOLATILE)),
    EnumerationBounds(
        (ScenarioSize(3, moves=2, events=0, publishers=0),),
        (MIGRATE, LINK_DOWN, MERGE),
        ordered=False,
    ),
    EnumerationBounds((ScenarioSize(5, events=0, publishers=0, moves=1),), ALL_KINDS),
]


def name_of(bounds: EnumerationBounds) -> str:
    """Return the id of the row for these bounds."""
    return str(bounds).replace(", overlapping_filters=False", "")


@pytest.mark.parametrize("bounds", sample(BOUNDS, rows=2, seed=2), ids=name_of)
def test_isomorphic_scenarios_are_enumerated_once(bounds: EnumerationBounds) -> None:
    """No two scenarios are isomorphic, and their number matches two independent counts."""
    buckets: dict[int, list[nx.DiGraph]] = {}
    for c in enumerate_scenarios(bounds):
        graph = brute_force.as_graph(c)
        bucket = buckets.setdefault(brute_force.graph_hash(graph), [])
        assert not any(
            nx.is_isomorphic(graph, other, **brute_force.LABEL_MATCHERS) for other in bucket
        ), c
        bucket.append(graph)
    assert (
        sum(map(len, buckets.values())) == len(brute_force.isomorphism_classes(bounds)) > 0
    )  # by isomorphism tests
    # by Burnside's lemma
    assert sum(map(len, buckets.values())) == sum(
        brute_force.burnside_count(size, bounds) for size in bounds.sizes
    )


@pytest.mark.parametrize("bounds", sample(LARGE_BOUNDS, rows=1, seed=2), ids=name_of)
def test_isomorphic_scenarios_are_enumerated_once_for_large_bounds(
    bounds: EnumerationBounds,
) -> None:
    test_isomorphic_scenarios_are_enumerated_once(bounds)


def test_overlapping_filters_are_enumerated_once_and_drawn_from_the_same_space() -> None:
    size = ScenarioSize(1, filters=3)
    kinds = (SUBSCRIBE, UNSUBSCRIBE)
    bounds = EnumerationBounds((size,), kinds, ordered=False, overlapping_filters=True)
    test_isomorphic_scenarios_are_enumerated_once(bounds)
    drawn = {draw_candidate(Random(seed).randrange, bounds) for seed in range(100)}
    assert drawn <= {*filter(is_feasible, brute_force.labelled(size, bounds))}
    for scenario in map(to_scenario, drawn):
        assert parse_scenario(to_toml(scenario), where="here") == scenario


@pytest.mark.slow
def test_every_environment_action_of_an_enumerated_scenario_fires_in_some_run() -> None:
    bounds = EnumerationBounds((ScenarioSize(4, 2, moves=2),), ALL_KINDS)
    for c in islice(enumerate_scenarios(bounds), 0, 2000, 100):
        result = check(load(to_scenario(c), world="ideal"))
        assert not [warning for warning in result.warnings if "never fires" in warning], c


@pytest.mark.parametrize(
    "bounds",
    sample(
        [
            EnumerationBounds((ScenarioSize(2, moves=2),), ALL_KINDS, ordered=False),
            EnumerationBounds((ScenarioSize(3, 2),), ALL_KINDS),
            EnumerationBounds((ScenarioSize(2, moves=2),), (CLIENT_MOVE, *SUBSCRIBER_KINDS)),
            EnumerationBounds((ScenarioSize(2, moves=2),), (PUBLISHER_MOVE, VOLATILE, MIGRATE)),
            EnumerationBounds(
                (ScenarioSize(3, moves=2),), (LINK_DOWN, MIGRATE, MERGE), ordered=False
            ),
            EnumerationBounds(
                (ScenarioSize(3, moves=3, events=0, publishers=0),),
                (LINK_DOWN, MERGE, MIGRATE, VOLATILE),
                ordered=False,
            ),
        ],
        rows=3,
    ),
    ids=name_of,
)
def test_scenario_feasibility_check_matches_full_exploration(bounds: EnumerationBounds) -> None:
    """A candidate is feasible exactly if the model reaches a state where all moves have fired."""
    outcomes = []
    for c in islice(brute_force.labelled(bounds.sizes[0], bounds), 0, 60_000, 199):
        model = ideal_config(to_scenario(c), properties=("well-formed",)).model()
        fired = Predicate(
            model.budget,
            lambda values, spent=model.spent: (
                Violation("all have fired", ()) if spent(values) else None
            ),
        )  # type: ignore[misc]
        exploration = auto.explore(
            replace(model, properties=(Property("fired", PropertyKind.EVERY_STATE, (fired,)),))
        )
        assert exploration.complete
        assert isinstance(exploration.verdicts["fired"], Violated) == is_feasible(c), c
        outcomes.append(is_feasible(c))
    assert {*outcomes} == {True, False}


def test_enumerated_scenarios_round_trip_through_toml() -> None:
    for c in islice(
        enumerate_scenarios(EnumerationBounds((ScenarioSize(3, moves=2, filters=2),))), 0, 1000, 50
    ):
        scenario = to_scenario(c)
        assert parse_scenario(to_toml(scenario), where="here") == scenario


# ---- --where -------------------------------------------------------------------------------------


def branch(c: Candidate, b: int) -> set[int]:
    subtree = {b}
    for child, parent in enumerate(c.parents):
        if parent in subtree:
            subtree.add(child)
    return subtree


def movers(c: Candidate) -> list[int]:
    return [x for kind, x, _ in c.moves if kind in (MIGRATE, MERGE)]


def of_kind(c: Candidate, *kinds: int) -> list[int]:
    return [k for k, action in enumerate(c.moves) if action[0] in kinds]


PHRASE_ORACLES: dict[str, Any] = {
    "a migration": lambda c: bool(of_kind(c, MIGRATE)),
    "no crash": lambda c: not of_kind(c, DURABLE, VOLATILE),
    "one client move": lambda c: len(of_kind(c, CLIENT_MOVE)) == 1,
    "at most one move": lambda c: len(c.moves) <= 1,
    "at least two moves": lambda c: len(c.moves) >= 2,
    "two migrations concurrent": lambda c: (
        len(of_kind(c, MIGRATE)) == 2 and (0, 1) not in c.before and (1, 0) not in c.before
    ),
    "a merge after a partition": lambda c: any(
        (i, j) in c.before for i in of_kind(c, LINK_DOWN) for j in of_kind(c, MERGE)
    ),
    "a publication before a migration": lambda c: any(
        (2, j) in c.before for j in of_kind(c, MIGRATE)
    ),
    "a crash concurrent with a publication": lambda c: any(
        (2, j) not in c.before and (j, 2) not in c.before for j in of_kind(c, DURABLE, VOLATILE)
    ),
    "everything concurrent": lambda c: not c.before,
    "everything in a row": lambda c: len(c.before) == 3,
    "the moving broker has a child": lambda c: any(len(branch(c, b)) > 1 for b in movers(c)),
    "the moving broker has no child": lambda c: any(len(branch(c, b)) == 1 for b in movers(c)),
    "the moving broker is next to the leader": lambda c: any(c.parents[b] == 0 for b in movers(c)),
    "the same broker moves twice": lambda c: len(movers(c)) == 2 and len({*movers(c)}) == 1,
    "publisher inside the moving branch": lambda c: any(
        c.publishers[0] in branch(c, b) for b in movers(c)
    ),
    "subscriber outside the moving branch": lambda c: any(
        c.subscribers[0][0] not in branch(c, b) for b in movers(c)
    ),
    "the subscriber at the leader": lambda c: c.parents[c.subscribers[0][0]] == NONE,
    "a publisher at a leaf": lambda c: c.publishers[0] not in c.parents,
    "publisher at the moving broker": lambda c: c.publishers[0] in movers(c),
    "publisher and subscriber at the same broker": lambda c: c.publishers[0] == c.subscribers[0][0],
    "publisher and subscriber at different brokers": lambda c: (
        c.publishers[0] != c.subscribers[0][0]
    ),
    "the subscriber returns": lambda c: any(
        c.moves[k][2] == c.subscribers[0][0] for k in of_kind(c, CLIENT_MOVE)
    ),
    "an event matches": lambda c: True,
    "not a migration and (a merge or a crash)": lambda c: (
        not of_kind(c, MIGRATE) and bool(of_kind(c, MERGE, DURABLE, VOLATILE))
    ),
}


@pytest.mark.parametrize(
    ("phrase", "oracle"),
    [
        ("a join", lambda c: of_kind(c, JOIN)),
        ("two subscriptions", lambda c: len(of_kind(c, SUBSCRIBE)) == 2),
        ("two moves and no unsubscription", lambda c: not of_kind(c, UNSUBSCRIBE)),
        ("subscriber at the leader", lambda c: not of_kind(c, JOIN)),
        (
            "an event matches",
            lambda c: (
                c.events[0][1] == c.subscribers[0][1] or (SUBSCRIBE, 0, *c.events[0][1]) in c.moves
            ),
        ),
    ],
)
def test_where_selects_among_the_moves_of_subscribers(phrase, oracle) -> None:
    size = ScenarioSize(1, filters=2, moves=2)
    bounds = EnumerationBounds((size,), SUBSCRIBER_KINDS, ordered=False)
    everything = [*enumerate_scenarios(bounds)]
    selected = [*enumerate_scenarios(bounds, (parse_constraint(phrase),))]
    assert selected == [*filter(oracle, everything)]
    assert 0 < len(selected) < len(everything)


THREE_BROKERS = EnumerationBounds(
    (ScenarioSize(3, moves=2),), (CLIENT_MOVE, LINK_DOWN, MIGRATE, MERGE, DURABLE)
)


@pytest.fixture(scope="module")
def migrations() -> list[Candidate]:
    return [*enumerate_scenarios(EnumerationBounds(THREE_BROKERS.sizes, (MIGRATE,)))]


@pytest.fixture(scope="module")
def samples(migrations: list[Candidate]) -> list[Candidate]:
    """Return a few candidates per kind of move, including the rare merges after a partition."""
    merges = enumerate_scenarios(
        EnumerationBounds(THREE_BROKERS.sizes, (LINK_DOWN, MERGE)),
        (parse_constraint("a merge after a partition"),),
    )
    others = islice(
        enumerate_scenarios(
            EnumerationBounds(THREE_BROKERS.sizes, (CLIENT_MOVE, LINK_DOWN, DURABLE))
        ),
        0,
        2000,
        10,
    )
    return [*migrations[::9], *islice(merges, 0, 90, 9), *others]


@pytest.mark.parametrize("phrase", sample(PHRASE_ORACLES, rows=8, seed=2))
def test_where_filter_on_scenarios_matches_an_equivalent_python_predicate(
    phrase: str, samples: list[Candidate]
) -> None:
    problems = {
        parents: ScenarioEncoding(
            THREE_BROKERS, THREE_BROKERS.sizes[0], parents, (parse_constraint(phrase),)
        )
        for parents in {c.parents for c in samples}
    }
    for problem in problems.values():
        problem.add_constraints()
    satisfied = [
        is_satisfiable(problems[c.parents].solver, literals(problems[c.parents], c))
        for c in samples
    ]
    assert satisfied == [PHRASE_ORACLES[phrase](c) for c in samples]
    assert any(satisfied) or phrase == "at most one move"


def literals(problem: ScenarioEncoding, c: Candidate) -> list[Any]:
    """Return the Z3 literals that encode the candidate."""
    order = {
        (i, j): 1 if (i, j) in c.before else -1 if (j, i) in c.before else 0
        for i, j in problem.order
    }
    chosen = zip(
        (*problem.subscribers, *problem.publishers, *problem.events, *problem.moves),
        (*c.subscribers, *c.publishers, *c.events, *c.moves),
        strict=True,
    )
    return [
        *(choice[value] for choice, value in chosen),
        *(problem.order[pair][direction] for pair, direction in order.items()),
    ]


def test_where_filter_keeps_exactly_the_matching_scenarios(migrations: list[Candidate]) -> None:
    phrase = "two migrations concurrent"
    expected = [c for c in migrations if PHRASE_ORACLES[phrase](c)]
    assert (
        [
            *enumerate_scenarios(
                EnumerationBounds(THREE_BROKERS.sizes, (MIGRATE,)), (parse_constraint(phrase),)
            )
        ]
        == expected
        != []
    )


@pytest.mark.parametrize(
    "phrase", ["a comet", "a migration and", "(a merge", "a migration nearby", ""]
)
def test_malformed_where_expression_is_rejected(phrase: str) -> None:
    with pytest.raises(PhraseError, match="--where"):
        parse_constraint(phrase)


def test_contradictory_constraints_yield_no_scenarios() -> None:
    both = (parse_constraint("no move"), parse_constraint("a migration"))
    assert not [*enumerate_scenarios(EnumerationBounds((ScenarioSize(3),)), both)]
    assert estimate(EnumerationBounds((ScenarioSize(3),)), both) == 0


def test_scenario_count_estimate_stops_at_limit() -> None:
    """Oversized bounds must be rejected quickly, however many overlays they allow."""
    bounds = EnumerationBounds((ScenarioSize(4),))
    assert 0 < estimate(bounds, limit=1) < estimate(bounds)


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: EnumerationBounds((ScenarioSize(2, components=3),)), "cannot form 3 components"),
        (
            lambda: EnumerationBounds((ScenarioSize(2, publishers=2),)),
            "each publisher needs an event",
        ),
        (
            lambda: EnumerationBounds((ScenarioSize(2, filters=4),)),
            "--filters must be at most .*, got 4",
        ),
        (lambda: EnumerationBounds((ScenarioSize(2),), rooted=False), "depend on the leader"),
    ],
)
def test_scenario_enumeration_rejects_inconsistent_bounds(make: Any, message: str) -> None:
    with pytest.raises(BoundsError, match=message):
        make()


@pytest.mark.parametrize(
    ("kinds", "heartbeats"),
    [
        ((CLIENT_MOVE, LINK_DOWN, MERGE, DURABLE), False),
        ((VOLATILE, PUBLISHER_MOVE, SUBSCRIBE, UNSUBSCRIBE, JOIN, MIGRATE), False),
        ((CLIENT_MOVE, LINK_DOWN, LINK_UP, DURABLE), True),
    ],
)
def test_unordered_moves_are_feasible_exactly_if_one_search_fires_them_all(
    monkeypatch, kinds, heartbeats
):
    size = ScenarioSize(brokers=2, moves=3)
    bounds = EnumerationBounds((size,), kinds, ordered=False, heartbeats=heartbeats)
    outcomes = set()

    def compared(candidate):
        expected = all_moves_fire(to_scenario(candidate))
        assert is_feasible(candidate) == expected, candidate
        outcomes.add(expected)
        return expected

    monkeypatch.setattr(generator, "is_feasible", compared)
    assert [*islice(enumerate_scenarios(bounds), 1_000)]
    assert outcomes == {True, False}


def test_the_solver_is_asked_a_few_times_for_each_unordered_scenario(monkeypatch):
    queries = []
    monkeypatch.setattr(
        generator, "is_satisfiable", lambda *query: queries.append(query) or is_satisfiable(*query)
    )
    bounds = EnumerationBounds((ScenarioSize(moves=5),), ordered=False)
    assert len([*islice(enumerate_scenarios(bounds), 100)]) == 100
    assert len(queries) < 500  # the pairs to order would take 1,500 alone
