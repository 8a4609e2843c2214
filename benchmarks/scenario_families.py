"""Families of scenarios: every overlay of n brokers and client placement, up to symmetry."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import permutations, product
from typing import Any

from roamcheck.model.papers.scenario import FORMAT, Scenario, from_data

# Each broker's parent, or None for a leader. Parents precede their children.
Forest = tuple[int | None, ...]


@dataclass(frozen=True, slots=True)
class Family:
    """The parameters that the scenarios of a family share.

    Every event matches every filter. Subscribers start subscribed, except `newcomers`, which
    subscribe at any time. With `changes`, s1 subscribes to a second filter and then drops the
    first. A publisher move or a crash gives one scenario per broker; a crashed broker's clients
    reattach.
    """

    name: str
    brokers: int
    trees: tuple[int, ...] = (1,)
    subscribers: int = 1
    newcomers: int = 0  # how many of the subscribers
    events: int = 1
    changes: int = 0
    publisher_moves: int = 0
    crashes: int = 0
    free: Mapping[str, int] = field(default_factory=dict)
    assume: Mapping[str, str] = field(default_factory=dict)
    # Overrides that apply to every set of readings.
    reading: Mapping[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        assert 0 <= self.changes <= 2, "at most one subscription and one unsubscription"
        assert 0 <= self.crashes <= 1


@cache
def forests(brokers: int, trees: int) -> tuple[Forest, ...]:
    """Return the rooted forests, one per isomorphism class."""
    representatives: dict[Any, Forest] = {}
    for parents in product(*((None, *range(b)) for b in range(brokers))):
        if parents.count(None) == trees:
            representatives.setdefault(
                min(renamed(parents, permutation) for permutation in permutations(range(brokers))),
                parents,
            )
    return tuple(representatives.values())


def renamed(parents: Forest, permutation: tuple[int, ...]) -> tuple[tuple[int, int], ...]:
    """Return the sorted (child, parent) pairs after renaming; a leader's parent is -1."""
    return tuple(
        sorted(
            (permutation[child], -1 if parent is None else permutation[parent])
            for child, parent in enumerate(parents)
        )
    )


@cache
def symmetries(parents: Forest) -> tuple[tuple[int, ...], ...]:
    """Return the forest's automorphisms."""
    same = renamed(parents, tuple(range(len(parents))))
    return tuple(
        permutation
        for permutation in permutations(range(len(parents)))
        if renamed(parents, permutation) == same
    )


def members(family: Family) -> Iterator[Scenario]:
    """The scenarios of the family, in a fixed order; all are named after it."""
    number, settled = 0, family.subscribers - family.newcomers
    for trees in family.trees:
        for parents in forests(family.brokers, trees):
            seen = set()
            for placed in product(
                range(family.brokers),
                repeat=family.subscribers + 1 + family.publisher_moves + family.crashes,
            ):
                clients = (placed[: family.subscribers], *placed[family.subscribers :])
                if (
                    family.publisher_moves
                    and placed[family.subscribers] == placed[family.subscribers + 1]
                ):
                    continue  # a publisher that moves to where it is
                form = min(
                    _renamed_placement(clients, permutation, settled)
                    for permutation in symmetries(parents)
                )
                if form not in seen:
                    seen.add(form)
                    number += 1
                    yield from_data(
                        _scenario_data(family, f"{family.name}-{number:03}", parents, placed),
                        family.name,
                    )


def _renamed_placement(
    clients: tuple[Any, ...], permutation: tuple[int, ...], settled: int
) -> tuple[tuple[int, ...], ...]:
    homes, *publisher = clients
    places = [permutation[b] for b in homes]
    return (
        tuple(sorted(places[:settled])),
        tuple(sorted(places[settled:])),
        tuple(permutation[b] for b in publisher),
    )


def _scenario_data(
    family: Family, name: str, parents: Forest, placed: tuple[int, ...]
) -> dict[str, Any]:
    settled, brokers = (
        family.subscribers - family.newcomers,
        [f"b{b + 1}" for b in range(family.brokers)],
    )
    subscribers, (home, *others) = placed[: family.subscribers], placed[family.subscribers :]
    moves: list[dict[str, Any]] = [
        {"id": f"s{k}-subscribes", "do": "subscribe", "subscriber": f"s{k}", "filter": "f1"}
        for k in range(settled + 1, family.subscribers + 1)
    ]
    if family.changes:
        moves.append({"id": "another", "do": "subscribe", "subscriber": "s1", "filter": "f2"})
    if family.changes > 1:
        moves.append(
            {
                "id": "no-more",
                "do": "unsubscribe",
                "subscriber": "s1",
                "filter": "f1",
                "after": ["another"],
            }
        )
    for goal in others[: family.publisher_moves]:
        moves.append({"id": "p1-leaves", "do": "detach", "publisher": "p1"})
        moves.append(
            {
                "id": "p1-arrives",
                "do": "attach",
                "publisher": "p1",
                "to": brokers[goal],
                "after": ["p1-leaves"],
            }
        )
    for crashed in others[family.publisher_moves :]:
        lost = [("subscriber", f"s{k}") for k, b in enumerate(subscribers, 1) if b == crashed] + [
            ("publisher", "p1")
        ] * (home == crashed)
        moves.append({"id": "crash", "do": "crash", "broker": brokers[crashed], "state": "durable"})
        moves += [
            {
                "id": f"{c}-returns",
                "do": "attach",
                kind: c,
                "to": brokers[crashed],
                "after": ["crash"],
            }
            for kind, c in lost
        ]
    attributes = {"f1": 1, **({"f2": 1} if family.changes else {})}
    return {
        "format": FORMAT,
        "name": name,
        "network": {
            "brokers": brokers,
            "leaders": [brokers[b] for b, parent in enumerate(parents) if parent is None],
            "links": [
                [brokers[parent], brokers[b]]
                for b, parent in enumerate(parents)
                if parent is not None
            ],
        },
        "filters": {topic: {topic: 1} for topic in attributes},
        "subscribers": {
            f"s{k}": {"at": brokers[b], "filters": ["f1"] if k <= settled else []}
            for k, b in enumerate(subscribers, 1)
        },
        "publishers": {"p1": {"at": brokers[home]}},
        "events": {
            f"e{k}": {"from": "p1", "attributes": attributes} for k in range(1, family.events + 1)
        },
        "start": {"subscriptions": "settled"},
        "moves": moves,
        "free": {"publish": family.events, **family.free},
        "assume": dict(family.assume),
    }
