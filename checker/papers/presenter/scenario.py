"""Describe a scenario's moves and initial network in words.

Generated scenarios need this, since no author has written a description for them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from roamcheck.checker.support.text import plural
from roamcheck.model.papers.scenario import Scenario, ScenarioMove

MAX_LISTED = 12
# The noun for each kind of unscripted move, by its field in `Free`. Losses are left out, since they
# are described with the radio.
FREE_MOVES = {
    "publish": "publication",
    "client_moves": "client move",
    "broker_moves": "migration",
    "link_failures": "link failure",
    "link_changes": "radio link change",
    "merges": "merge",
    "crashes": "durable broker failure",
    "volatile_crashes": "volatile broker failure",
    "subscribe": "subscription",
    "unsubscribe": "unsubscription",
    "join": "late join",
}
# A template for each kind of move. The steps of a trace use these templates too.
MOVES = {
    "publish": "{actor} publishes {event}",
    "subscribe": "{actor} subscribes to {filter}",
    "unsubscribe": "{actor} unsubscribes from {filter}",
    "attach": "{actor} attaches to {to}",
    "detach": "{actor} detaches",
    "link-down": "the link {link} goes down",
    "link-up": "the link {link} comes up",
    "migrate": "{actor} migrates to {to}",
    "merge": "{actor} joins {to}, and two components merge",
    "crash": "{actor} crashes ({state})",
}


def describe_moves(scenario: Scenario) -> str:
    """Return a sentence on a scenario's moves, without its full stop."""
    parts = [*move_sequences(scenario)]
    free = [
        plural(count, noun)
        for field, noun in FREE_MOVES.items()
        if (count := getattr(scenario.free, field))
    ]
    if free:
        parts.append(f"up to {', '.join(free)}")
    label = "Concurrent moves" if len(parts) > 1 else "Moves"
    return f"{label}: {listed(parts, '; ') or 'none'}"


def describe_scenario(scenario: Scenario) -> str:
    """Return a sentence on the moves, and one on the state that they start from."""
    return f"{describe_moves(scenario)}. Start: {'; '.join(start(scenario))}."


def move_sequences(scenario: Scenario) -> Iterator[str]:
    """Return one text, such as "A, then B", for each chain of scripted moves.

    A move joins a chain if it waits only for that chain's last move.
    """
    publishers = {event.name: event.publisher for event in scenario.events}
    texts = {move.id: describe_move(move, publishers) for move in scenario.moves}
    sequences: list[list[str]] = []
    ends: dict[tuple[str, ...], list[str]] = {}  # each chain, keyed by (id of its last move,)
    for move in scenario.moves:
        text = texts[move.id] + " once the network is quiet" * (move.when == "quiescent")
        sequence = ends.pop(move.after, None)
        if sequence is None:
            sequences.append(sequence := [])
            if move.after:
                text += f" (after {' and '.join(texts[name] for name in move.after)})"
        sequence.append(text)
        ends[move.id,] = sequence
    return (listed(sequence, ", then ") for sequence in sequences)


def describe_move(move: ScenarioMove, publishers: dict[str, str]) -> str:
    """Word a move. `publishers` has the publisher of each event."""
    return MOVES[move.do].format(
        actor=move.subscriber or move.publisher or move.broker or publishers.get(move.event or ""),
        event=move.event,
        filter=move.filter,
        to=move.to,
        link="–".join(move.link or ()),
        state=move.state,
    )


def start(scenario: Scenario) -> Iterator[str]:
    yield f"links {listed(['–'.join(link) for link in scenario.links], ', ') or 'none'}"
    yield f"led by {listed(scenario.leaders, ', ')}"
    if scenario.overlay is not None:
        yield "heartbeats maintain the tree"
    clients = [(client.name, client.at) for client in scenario.subscribers]
    clients += [(client.name, client.at) for client in scenario.publishers]
    if clients:
        yield listed(
            [f"{name} at {at}" if at else f"{name} detached" for name, at in clients], ", "
        )
    if not scenario.settled:
        yield "the subscriptions are still to be sent"


def listed(items: Sequence[str], separator: str) -> str:
    rest = f" and {len(items) - MAX_LISTED:,} more" if len(items) > MAX_LISTED else ""
    return separator.join(items[:MAX_LISTED]) + rest
