"""Draw random members of the space that `generator` enumerates, without a solver.

The moves are drawn as one execution, each among those that are enabled after the ones before. Any
part of that order can be dropped, and the scenario can still fire all its moves.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import combinations

from roamcheck.model.scenario import Scenario

from .feasibility import TopologyState, after_moves, initial_state
from .space import (
    NONE,
    Action,
    Candidate,
    EnumerationBounds,
    ScenarioSize,
    actions,
    scenario_moves,
    to_scenario,
)

Choose = Callable[[int], int]  # returns an integer in range(n)


def draw_candidate(choose: Choose, bounds: EnumerationBounds) -> Candidate | None:
    """Return a candidate within the bounds, or None if the choices lead to none."""
    size = bounds.sizes[choose(len(bounds.sizes))]
    if size.events and not size.publishers:
        return None
    if (size.subscribers or size.events) and not size.filters:
        return None
    candidate = draw_placement(choose, size, bounds.heartbeats)
    scenario = to_scenario(candidate)
    states = [initial_state(scenario)]
    moves = []
    for _ in range(size.moves):
        drawn = draw_move(choose, scenario, states[-1], size, bounds.kinds)
        if drawn is None:
            return None
        move, state = drawn
        moves.append(move)
        states.append(state)
    before = draw_order(choose, scenario, states) if bounds.ordered else ()
    return replace(candidate, moves=tuple(moves), before=before)


def draw_placement(choose: Choose, size: ScenarioSize, heartbeats: bool) -> Candidate:
    """Return a candidate with an overlay, clients and events, but no moves yet."""
    parents = tuple(NONE if b < size.components else choose(b) for b in range(size.brokers))
    topics = draw_covering(choose, size.subscribers + size.events, size.filters)
    senders = draw_covering(choose, size.events, size.publishers)
    return Candidate(
        size=size,
        parents=parents,
        subscribers=tuple((choose(size.brokers), topic) for topic in topics[: size.subscribers]),
        publishers=tuple(choose(size.brokers) for _ in range(size.publishers)),
        events=tuple(zip(senders, topics[size.subscribers :], strict=True)),
        moves=(),
        before=(),
        radio=draw_radio(choose, parents) if heartbeats else None,
    )


def draw_covering(choose: Choose, length: int, values: int) -> list[int]:
    """Return `length` integers, among which each of `range(values)` occurs."""
    drawn = list(range(values))
    for _ in range(length - values):
        drawn.insert(choose(len(drawn) + 1), choose(values))
    return drawn


def draw_radio(choose: Choose, parents: Sequence[int]) -> tuple[tuple[int, int], ...]:
    """Return the links of the overlay, and some other pairs of brokers of the same tree."""

    def leader(b: int) -> int:
        return b if parents[b] == NONE else leader(parents[b])

    pairs = combinations(range(len(parents)), 2)
    return tuple(
        (u, v) for u, v in pairs if parents[v] == u or (leader(u) == leader(v) and choose(2))
    )


def draw_move(
    choose: Choose,
    scenario: Scenario,
    state: TopologyState,
    size: ScenarioSize,
    kinds: Sequence[int],
) -> tuple[Action, TopologyState] | None:
    """Return an enabled move and the state after it, or None if there is none."""
    # The kind comes first: otherwise the kinds with the most pairs would crowd out the others.
    untried = list(kinds)
    while untried:
        kind = untried.pop(choose(len(untried)))
        enabled = []
        for action in actions(size, (kind,)):
            after = after_moves(scenario, scenario_moves(0, action, scenario.brokers), state)
            if after is not None:
                enabled.append((action, after))
        if enabled:
            return enabled[choose(len(enabled))]
    return None


def draw_order(
    choose: Choose, scenario: Scenario, states: Sequence[TopologyState]
) -> tuple[tuple[int, int], ...]:
    """Return a partial order of the moves and publications that the drawn execution satisfies.

    `states[k]` is the state before move k. Publications are numbered after the moves.
    """
    moves = len(states) - 1
    execution = list(range(moves))
    for e, event in enumerate(scenario.events):
        # A crash leaves the publishers of its broker detached.
        times = [k for k, state in enumerate(states) if state.broker_of(event.publisher)]
        time = times[choose(len(times))]
        execution.insert(execution.index(time) if time < moves else len(execution), moves + e)
    earlier: dict[int, set[int]] = {unit: set() for unit in execution}
    for first, second in combinations(execution, 2):
        # Most pairs stay concurrent, since the races are what the checker is for.
        if choose(4) == 3:
            earlier[second] |= {first, *earlier[first]}
    return tuple(sorted((first, second) for second in earlier for first in earlier[second]))
