"""The state changes and sends of each handler of TR19 Algorithm 1."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.messages import Filters, Mig, Pub, Rep, Sub, Uns
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send
from support.broker_tables import entries, waiting

RULES = Rules(PRINTED, {"e1": frozenset({"f1"}), "e2": frozenset({"f1", "f2"})}, timestamps=False)
B: Any = Broker("b1", ("b2", "b3"), ("s1",), ("p1",))


def assert_reaction(
    handler: Any, i: Broker, z: str, m: Any, after: dict[str, Any], sends: list[tuple[str, Any]]
) -> None:
    assert handler(i, z, m, RULES) == Reaction(
        replace(i, **after), tuple(Send(*send) for send in sends)
    )


@pytest.mark.parametrize(
    ("table", "z", "m", "after", "to"),
    [
        pytest.param(
            "",
            "b2",
            Sub("f1", "s2"),
            "f1 b2 s2",
            ["b3"],
            id="new entry",
        ),
        pytest.param(
            "",
            "s1",
            Sub("f1", "s1"),
            "f1 s1 s1",
            ["b2", "b3"],
            id="from a client",
        ),
        pytest.param(
            "f1 b3 s2",
            "b2",
            Sub("f1", "s2"),
            "f1 b3 s2",
            ["b3"],
            id="existing entry keeps its next hop",
        ),
        pytest.param(
            "f2 b3 s2",
            "b2",
            Sub("f1", "s2"),
            "f1 b2 s2, f2 b3 s2",
            ["b3"],
            id="second filter",
        ),
        pytest.param(
            "f1 b3 s3",
            "b2",
            Sub("f1", "s2"),
            "f1 b2 s2, f1 b3 s3",
            ["b3"],
            id="second subscriber",
        ),
    ],
)
def test_broker_stores_and_floods_a_subscription(
    table: str, z: str, m: Sub, after: str, to: list[str]
) -> None:
    """Pseudocode lines 1–5."""
    assert_reaction(
        alg1.on_sub,
        replace(B, routing=entries(table)),
        z,
        m,
        {"routing": entries(after)},
        [(b, m) for b in to],
    )


@pytest.mark.parametrize(
    ("table", "z", "m", "after", "to"),
    [
        pytest.param("f1 b2 s2", "b2", Uns("f1", "s2"), "", ["b3"], id="removed and forwarded"),
        pytest.param(
            "f1 b3 s2", "b2", Uns("f1", "s2"), "", ["b3"], id="entry with another next hop"
        ),
        pytest.param(
            "f1 s1 s1",
            "s1",
            Uns("f1", "s1"),
            "",
            ["b2", "b3"],
            id="from a client",
        ),
        pytest.param(
            "f2 b2 s2, f1 b2 s3",
            "b2",
            Uns("f1", "s2"),
            "f2 b2 s2, f1 b2 s3",
            ["b3"],
            id="unknown entry is still forwarded",
        ),
        pytest.param(
            "f1 b2 s2, f2 b2 s2, f1 b2 s3",
            "b2",
            Uns("f1", "s2"),
            "f2 b2 s2, f1 b2 s3",
            ["b3"],
            id="other entries are kept",
        ),
    ],
)
def test_broker_removes_the_route_and_floods_an_unsubscription(
    table: str, z: str, m: Uns, after: str, to: list[str]
) -> None:
    """Pseudocode lines 6–10."""
    assert_reaction(
        alg1.on_uns,
        replace(B, routing=entries(table)),
        z,
        m,
        {"routing": entries(after)},
        [(b, m) for b in to],
    )


def test_leaf_broker_does_not_forward_back_to_the_sender() -> None:
    leaf = replace(B, neighbours=("b2",), routing=entries("f1 b2 s2"))
    assert_reaction(alg1.on_sub, leaf, "b2", Sub("f1", "s2"), {}, [])
    assert_reaction(alg1.on_uns, leaf, "b2", Uns("f1", "s2"), {"routing": ()}, [])


@pytest.mark.parametrize(
    ("table", "queues", "z", "e", "after", "to"),
    [
        pytest.param(
            "f1 b2 s2, f1 s1 s1",
            {},
            "p1",
            "e1",
            {},
            ["b2", "s1"],
            id="neighbours and clients",
        ),
        pytest.param(
            "f1 b2 s2, f2 b2 s2, f1 b2 s3",
            {},
            "p1",
            "e2",
            {},
            ["b2"],
            id="once per interface",
        ),
        pytest.param("f1 b2 s2, f1 b3 s3", {}, "b2", "e1", {}, ["b3"], id="not to the sender"),
        pytest.param("f2 b2 s2, f1 b3 s3", {}, "p1", "e1", {}, ["b3"], id="only matching filters"),
        pytest.param("", {}, "p1", "e1", {}, [], id="empty table"),
        pytest.param(
            "f1 b4 s2", {}, "p1", "e1", {"s2": "e1"}, [], id="queued for an interface that is down"
        ),
        pytest.param(
            "f1 s2 s2", {}, "b2", "e1", {"s2": "e1"}, [], id="queued for a client that is detached"
        ),
        pytest.param(
            "f1 b4 s2, f1 b4 s3, f2 b4 s4",
            {},
            "p1",
            "e1",
            {"s2": "e1", "s3": "e1"},
            [],
            id="queued per matching subscriber",
        ),
        pytest.param(
            "f1 b4 s2, f2 b4 s2",
            {},
            "p1",
            "e2",
            {"s2": "e2 e2"},
            [],
            id="queued once for each matching entry",
        ),
        pytest.param(
            "f1 b4 s2, f1 b2 s3",
            {},
            "p1",
            "e1",
            {"s2": "e1"},
            ["b2"],
            id="one interface down, another up",
        ),
        pytest.param(
            "f1 b4 s2, f1 b2 s2",
            {},
            "p1",
            "e1",
            {"s2": "e1"},
            ["b2"],
            id="two next hops for one subscriber",
        ),
        pytest.param(
            "f1 b4 s2",
            {"s2": "e2"},
            "p1",
            "e1",
            {"s2": "e2 e1"},
            [],
            id="appended to the queue",
        ),
    ],
)
def test_broker_forwards_or_queues_a_published_event(
    table: str, queues: dict[str, str], z: str, e: str, after: dict[str, str], to: list[str]
) -> None:
    """Pseudocode lines 11–21."""
    i = replace(B, routing=entries(table), queues=waiting(**queues))
    matching = [entry for entry in i.routing if RULES.matches(entry.filter, e)]
    sends = [(y, Pub(e, tuple(sorted({s for _, hop, s in matching if hop == y})))) for y in to]
    assert_reaction(alg1.on_pub, i, z, Pub(e), {"queues": waiting(**after)}, sends)


FROM_B2, HOME = Mig("s1", "b9"), Mig("s1", "b1")


@pytest.mark.parametrize(
    ("table", "queued", "z", "m", "after", "sends"),
    [
        pytest.param(
            "f1 b2 s1, f2 b2 s1",
            "",
            "s1",
            FROM_B2,
            "f1 s1 s1, f2 s1 s1",
            [("s1", Filters(("f1", "f2"))), ("b2", FROM_B2)],
            id="from the subscriber",
        ),
        pytest.param(
            "f1 s1 s1",
            "",
            "s1",
            HOME,
            "f1 s1 s1",
            [("s1", Filters(("f1",)))],
            id="reattached at the same broker",
        ),
        pytest.param(
            "",
            "",
            "s1",
            FROM_B2,
            "",
            [("s1", Filters(()))],
            id="unknown subscriber",
        ),
        pytest.param(
            "f1 b3 s2",
            "",
            "s1",
            FROM_B2,
            "f1 b3 s2",
            [("s1", Filters(()))],
            id="other subscribers are unaffected",
        ),
        pytest.param(
            "f1 b3 s1",
            "",
            "b2",
            FROM_B2,
            "f1 b2 s1",
            [("b3", FROM_B2)],
            id="from a neighbour",
        ),
        pytest.param(
            "f1 s1 s1",
            "",
            "b2",
            HOME,
            "f1 b2 s1",
            [],
            id="stops at the named broker",
        ),
        pytest.param(
            "f1 b3 s1",
            "",
            "b2",
            HOME,
            "f1 b2 s1",
            [],
            id="stops despite a further next hop",
        ),
        pytest.param(
            "f1 s1 s1",
            "",
            "b2",
            FROM_B2,
            "f1 b2 s1",
            [],
            id="old next hop is a client",
        ),
        pytest.param(
            "f1 b4 s1",
            "",
            "b2",
            FROM_B2,
            "f1 b2 s1",
            [],
            id="old next hop is down",
        ),
        pytest.param(
            "f1 b2 s1",
            "",
            "b2",
            FROM_B2,
            "f1 b2 s1",
            [("b2", FROM_B2)],
            id="old next hop is the sender",
        ),
        pytest.param(
            "f1 s1 s1",
            "e2 e1",
            "b2",
            HOME,
            "f1 b2 s1",
            [("b2", Rep("e2", "s1")), ("b2", Rep("e1", "s1"))],
            id="queue is replayed",
        ),
        pytest.param(
            "f1 b3 s1",
            "e1",
            "s1",
            FROM_B2,
            "f1 s1 s1",
            [("s1", Filters(("f1",))), ("b3", FROM_B2), ("s1", Rep("e1", "s1"))],
            id="order is FILTERS, MIG, REP",
        ),
    ],
)
def test_client_migration_reroutes_and_replays_queued_events(
    table: str, queued: str, z: str, m: Mig, after: str, sends: list[tuple[str, Any]]
) -> None:
    """Pseudocode lines 22–34."""
    i = replace(
        B,
        routing=entries(table),
        queues=waiting(s1=queued, s2="e1") if queued else waiting(s2="e1"),
    )
    assert_reaction(
        alg1.on_mig, i, z, m, {"routing": entries(after), "queues": waiting(s2="e1")}, sends
    )
