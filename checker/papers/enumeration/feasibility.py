"""Decide whether some execution can perform all the moves of a generated scenario.

Whether a move is enabled depends only on the overlay, and on the clients' links and filters. So a
depth-first search over just that part of the state suffices, and messages are ignored.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from roamcheck.model.papers.heartbeats import HeartbeatOverlay, initial_ground
from roamcheck.model.papers.overlay import Overlay, link
from roamcheck.model.papers.scenario import Scenario, ScenarioMove
from roamcheck.spec.messages import BrokerId


@dataclass(frozen=True, slots=True)
class TopologyState:
    """The part of the global state that determines which moves are enabled."""

    overlay: Overlay
    fired: frozenset[str]
    attachments: tuple[tuple[str, str | None], ...]  # (client, broker or None)
    subscriptions: frozenset[tuple[str, str]]  # (subscriber, filter)

    def broker_of(self, client: str) -> str | None:
        """Return the client's broker, or None if it is detached."""
        return dict(self.attachments)[client]

    def with_attachment(self, client: str, broker: str | None) -> TopologyState:
        """Return a copy in which `client` is attached to `broker` (None: detached)."""
        return replace(
            self,
            attachments=tuple(
                (name, broker if name == client else at) for name, at in self.attachments
            ),
        )


def initial_state(scenario: Scenario) -> TopologyState:
    """Return the state before any move."""
    clients = [(client.name, client.at) for client in scenario.subscribers] + [
        (client.name, client.at) for client in scenario.publishers
    ]
    subscriptions = frozenset((s.name, f) for s in scenario.subscribers for f in s.filters)
    return TopologyState(initial_ground(scenario), frozenset(), tuple(clients), subscriptions)


def after_moves(
    scenario: Scenario, moves: Iterable[ScenarioMove], state: TopologyState
) -> TopologyState | None:
    """Return the state after `moves`, or None if one of them is disabled.

    The reversals of next hops ("turns") that a merge starts are completed before the next move.
    """
    for move in moves:
        after = _apply_move(scenario, move, state)
        if after is None:
            return None
        state = after
        while turns := list(state.overlay.next_turns()):
            state = replace(state, overlay=state.overlay.after_turn(turns[0]))
    return state


def all_moves_fire(scenario: Scenario) -> bool:
    """Return whether some execution performs every move that the scenario lists.

    Budgets of unlisted moves are ignored.
    """
    start = initial_state(scenario)
    seen, stack = {start}, [start]
    while stack:
        state = stack.pop()
        if len(state.fired) == len(scenario.moves):
            return True
        for after in _successors(scenario, state):
            if after not in seen:
                seen.add(after)
                stack.append(after)
    return False


def _successors(scenario: Scenario, state: TopologyState) -> Iterator[TopologyState]:
    """Yield the states that are one step after `state`.

    A step is an enabled move whose predecessors have fired, or the reversal of one next hop after a
    merge.
    """
    for b in state.overlay.next_turns():
        yield replace(state, overlay=state.overlay.after_turn(b))
    for move in scenario.moves:
        if move.id not in state.fired and state.fired.issuperset(move.after):
            after = _apply_move(scenario, move, state)
            if after is not None:
                yield replace(after, fired=state.fired | {move.id})


def _apply_move(
    scenario: Scenario, move: ScenarioMove, state: TopologyState
) -> TopologyState | None:
    """Return the state after `move`, or None if it is disabled.

    The conditions mirror the steps in `model/papers/`. `b` is the acting broker and `to` the
    destination.
    """
    overlay = state.overlay
    b = BrokerId(move.broker or "")
    to = BrokerId(move.to or "")
    client = move.subscriber or move.publisher or ""
    match move.do:
        case "publish":
            publisher = next(
                event.publisher for event in scenario.events if event.name == move.event
            )
            return state if state.broker_of(publisher) is not None else None
        case "detach":
            return (
                state.with_attachment(client, None) if state.broker_of(client) is not None else None
            )
        case "attach":
            return state.with_attachment(client, to) if state.broker_of(client) is None else None
        case "link-down" | "link-up" if isinstance(overlay, HeartbeatOverlay):
            assert move.link is not None
            pair = link(*map(BrokerId, move.link))
            up = move.do == "link-up"
            # The move is disabled if the pair is already in (or out of) radio range.
            if (pair in overlay.radio) == up:
                return None
            others = tuple([edge for edge in overlay.radio if edge != pair])
            return replace(state, overlay=overlay.with_radio((*others, pair) if up else others))
        case "link-down":
            assert move.link is not None
            u, v = map(BrokerId, move.link)
            return (
                replace(state, overlay=overlay.without_link(u, v)) if overlay.is_up(u, v) else None
            )
        case "migrate":
            old = overlay.follows(b)
            # A broker cannot migrate to its current parent, or into its own subtree.
            if old == to or to in overlay.branch(b):
                return None
            if old is not None:
                overlay = overlay.without_link(b, old)
            return replace(state, overlay=overlay.after_migration(b, to))
        case "merge":
            # A merge joins two different trees, neither of which is still reversing next hops after
            # an earlier merge. `turning` holds the paths along which that is pending.
            if to in overlay.component(b) or any(
                path[0] in (*overlay.component(b), *overlay.component(to))
                for path in overlay.turning
            ):
                return None
            # The next hops from `b` to its old leader must be reversed, unless `b` is that leader.
            path = overlay.path_to_leader(b)
            turning = (*overlay.turning, *((path,) if len(path) > 1 else ()))
            return replace(
                state, overlay=replace(overlay.with_link(b, to).with_parent(b, to), turning=turning)
            )
        case "crash":
            if isinstance(overlay, HeartbeatOverlay):
                overlay = overlay.with_radio(tuple(o for o in overlay.radio if b not in o))
            for neighbour in overlay.neighbours(b):
                overlay = overlay.without_link(b, neighbour)
            if move.state == "volatile":  # the broker forgets its parent
                overlay = overlay.with_parent(b, None)
            return replace(
                state,
                overlay=overlay,
                attachments=tuple(
                    (name, None if at == b else at) for name, at in state.attachments
                ),
            )
        case _:  # subscribe or unsubscribe, which a detached subscriber can do too
            subscription = (client, move.filter or "")
            if (subscription in state.subscriptions) == (move.do == "subscribe"):
                return None
            return replace(state, subscriptions=state.subscriptions ^ {subscription})
