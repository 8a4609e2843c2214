"""Generate a random publish/subscribe scenario within given bounds, for `--generate`.

The possible scenarios are the ones that `generator` enumerates, but no solver is needed here. The
moves are drawn as one execution: each is chosen among the moves that are enabled at that point. So
all moves can fire, even if the scenario keeps only part of their order.

Every subscriber is first given a broker and filters. A later move may be its first attachment, or
subscribe to one of those filters. That broker or filter is then removed from its initial state, so
that the move is possible. This way, no draw is wasted on a subscriber that never takes part.

Keep the sequence of random choices unchanged, or else a user's seed gives another scenario.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import combinations, permutations, product

from roamcheck.model.papers.heartbeats import HeartbeatOverlay
from roamcheck.model.papers.overlay import Overlay
from roamcheck.model.papers.scenario import Scenario

from .feasibility import TopologyState, after_moves, initial_state
from .space import (
    CLIENT_MOVE,
    FILTER_KINDS,
    JOIN,
    LINK_DOWN,
    LINK_KINDS,
    MERGE,
    MIGRATE,
    NONE,
    PUBLISHER_MOVE,
    SUBSCRIBE,
    Action,
    Candidate,
    EnumerationBounds,
    Filters,
    ScenarioSize,
    scenario_moves,
    to_scenario,
)

Choose = Callable[[int], int]  # returns an integer in range(n)


def draw_candidate(choose: Choose, bounds: EnumerationBounds) -> Candidate | None:
    """Return a random scenario within the bounds, or None if the random choices lead to none."""
    size = bounds.sizes[choose(len(bounds.sizes))]
    if size.events and not size.publishers:
        return None
    if (size.subscribers or size.events) and not size.filters:
        return None
    candidate = draw_placement(choose, size, bounds)
    scenario = to_scenario(candidate)
    states = [initial_state(scenario)]
    for _ in range(size.moves):
        move = draw_move(choose, candidate, states[-1], bounds.kinds)
        if move is None:
            return None
        candidate, state = with_move(candidate, states[-1], move)
        after = after_moves(scenario, scenario_moves(0, move, scenario.brokers), state)
        assert after is not None
        states.append(after)
    before = draw_order(choose, scenario, states) if bounds.ordered else ()
    return replace(candidate, before=before)


def with_move(
    candidate: Candidate, state: TopologyState, move: Action
) -> tuple[Candidate, TopologyState]:
    """Return the scenario `candidate` with `move` appended, and the state before that move.

    A subscriber can join only if it has no broker, and subscribe only to a filter that it lacks. If
    `move` needs it, that broker or filter is removed from both results.
    """
    kind, s, target = move
    subscribers = [*candidate.subscribers]
    if kind == JOIN:
        subscribers[s] = (NONE, subscribers[s][1])
        state = state.with_attachment(f"s{s + 1}", None)
    elif kind == SUBSCRIBE and subscription(s, target) in state.subscriptions:
        home, held = subscribers[s]
        subscribers[s] = (home, tuple(f for f in held if f != target))
        state = replace(state, subscriptions=state.subscriptions - {subscription(s, target)})
    return replace(candidate, subscribers=tuple(subscribers), moves=(*candidate.moves, move)), state


def subscription(s: int, f: int) -> tuple[str, str]:
    return f"s{s + 1}", f"f{f + 1}"


def draw_placement(choose: Choose, size: ScenarioSize, bounds: EnumerationBounds) -> Candidate:
    """Return a candidate with a forest of brokers, clients and events, but no moves yet."""
    parents = tuple(NONE if b < size.components else choose(b) for b in range(size.brokers))
    topics = draw_filters(choose, size, bounds.overlapping_filters)
    senders = draw_covering(choose, size.events, size.publishers)
    return Candidate(
        size=size,
        parents=parents,
        subscribers=tuple((choose(size.brokers), held) for held in topics[: size.subscribers]),
        publishers=tuple(choose(size.brokers) for _ in range(size.publishers)),
        events=tuple(zip(senders, topics[size.subscribers :], strict=True)),
        moves=(),
        before=(),
        radio=draw_radio(choose, parents) if bounds.heartbeats else None,
    )


def draw_filters(choose: Choose, size: ScenarioSize, overlapping: bool) -> list[Filters]:
    """Return the filters of each subscriber, and then of each event. Every filter occurs."""
    users = size.subscribers + size.events
    if not overlapping:
        return [(f,) for f in draw_covering(choose, users, size.filters)]
    filters = range(size.filters)
    # Give each filter to one random owner among the subscribers and events (`users`). Each other
    # user gets it too if `choose(2)` is 1. Smaller choices thus mean less overlap, which helps
    # shrinking.
    owners = [choose(users) for _ in filters]
    return [
        tuple(f for f in filters if owners[f] == user or choose(2)) or (choose(size.filters),)
        for user in range(users)
    ]


def draw_covering(choose: Choose, length: int, values: int) -> list[int]:
    """Return `length` integers, among which each of `range(values)` occurs."""
    drawn = list(range(values))
    for _ in range(length - values):
        drawn.insert(choose(len(drawn) + 1), choose(values))
    return drawn


def draw_radio(choose: Choose, parents: Sequence[int]) -> tuple[tuple[int, int], ...]:
    """Return the broker pairs in radio range: the tree links, and random pairs within a tree."""
    leader = [path_to_leader(parents, b)[-1] for b in range(len(parents))]
    pairs = combinations(range(len(parents)), 2)
    return tuple(
        (u, v) for u, v in pairs if parents[v] == u or (leader[u] == leader[v] and choose(2))
    )


def draw_move(
    choose: Choose, candidate: Candidate, state: TopologyState, kinds: Sequence[int]
) -> Action | None:
    """Return a random move that is enabled in `state`, or None if there is none.

    `state` is the state after the candidate's moves so far.
    """
    # Choose the kind first, or else the kinds with many possible moves would crowd out the rest.
    untried = list(kinds)
    while untried:
        kind = untried.pop(choose(len(untried)))
        if enabled := enabled_moves(candidate, state, kind):
            return (kind, *enabled[choose(len(enabled))])
    return None


def enabled_moves(candidate: Candidate, state: TopologyState, kind: int) -> list[tuple[int, int]]:
    """Return the sorted (subject, target) of each move of this kind that can come next.

    The conditions are tested directly. Trying every move with `after_moves` would build a thousand
    topologies to draw one move among 32 brokers.
    """
    size = candidate.size
    brokers = range(size.brokers)
    if kind in FILTER_KINDS:
        pairs = [*product(range(size.subscribers), range(size.filters))]
        held = {pair for pair in pairs if subscription(*pair) in state.subscriptions}
        if kind != SUBSCRIBE:
            return sorted(held)
        changed = {(s, f) for other, s, f in candidate.moves if other in FILTER_KINDS}
        return [pair for pair in pairs if pair not in held or pair not in changed]
    if kind == JOIN:
        moved = {s for other, s, _ in candidate.moves if other in (CLIENT_MOVE, JOIN)}
        return [*product((s for s in range(size.subscribers) if s not in moved), brokers)]
    if kind in (CLIENT_MOVE, PUBLISHER_MOVE):
        homes = [home for _, home in state.attachments]  # the subscribers come first
        homes = homes[: size.subscribers] if kind == CLIENT_MOVE else homes[size.subscribers :]
        return [*product((c for c, home in enumerate(homes) if home), brokers)]
    if kind in (*LINK_KINDS, MIGRATE, MERGE):
        return enabled_overlay_moves(state.overlay, kind)
    return [(b, NONE) for b in brokers]  # any broker can crash


def enabled_overlay_moves(overlay: Overlay, kind: int) -> list[tuple[int, int]]:
    """Return the sorted broker pairs for which this link change, migration or merge is enabled.

    No merge may be in progress in `overlay`.
    """
    index = {name: b for b, (name, _) in enumerate(overlay.parents)}
    brokers = range(len(index))
    if kind in LINK_KINDS:
        links = overlay.radio if isinstance(overlay, HeartbeatOverlay) else overlay.links
        up = {(min(index[u], index[v]), max(index[u], index[v])) for u, v in links}
        if kind == LINK_DOWN:
            return sorted(up)
        return [pair for pair in combinations(brokers, 2) if pair not in up]
    parents = [index[parent] if (parent := overlay.follows(name)) else NONE for name in index]
    paths = [path_to_leader(parents, b) for b in brokers]
    pairs = permutations(brokers, 2)
    if kind == MERGE:
        return [(b, to) for b, to in pairs if paths[b][-1] != paths[to][-1]]
    return [(b, to) for b, to in pairs if to != parents[b] and b not in paths[to]]


def path_to_leader(parents: Sequence[int], b: int) -> list[int]:
    path = [b]
    while parents[path[-1]] != NONE:
        path.append(parents[path[-1]])
    return path


def draw_order(
    choose: Choose, scenario: Scenario, states: Sequence[TopologyState]
) -> tuple[tuple[int, int], ...]:
    """Return a random partial order of the moves and publications, consistent with the drawn run.

    `states[k]` is the state before move k. Publications are numbered after the moves.
    """
    moves = len(states) - 1
    execution = list(range(moves))
    for e, event in enumerate(scenario.events):
        # The times at which the event can be published: its publisher must be attached, and a crash
        # may detach it.
        times = [k for k, state in enumerate(states) if state.broker_of(event.publisher)]
        time = times[choose(len(times))]
        execution.insert(execution.index(time) if time < moves else len(execution), moves + e)
    earlier: dict[int, set[int]] = {unit: set() for unit in execution}
    for first, second in combinations(execution, 2):
        # Most pairs stay concurrent, since the races are what the checker is for.
        if choose(4) == 3:
            earlier[second] |= {first, *earlier[first]}
    return tuple(sorted((first, second) for second in earlier for first in earlier[second]))
