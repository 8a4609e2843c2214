"""The state changes and sends of each handler of TR19 Algorithm 3."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.algorithms import alg3_mobile_brokers as alg3
from roamcheck.spec.messages import BmigModular, Btab, Fmig, Rep, Sub, Uns
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send
from support.broker_tables import entries, waiting

RULES = Rules(PRINTED, timestamps=False)
B = Broker("b1", ("b2", "b3", "b4"), ("s1",), ())


def btab(text: str = "") -> Btab:
    return Btab(entries(text))


OF_B2, OF_B9 = BmigModular(("s2",), "b2"), BmigModular(("s2",), "b9")
BOTH = BmigModular(("s2", "s3"), "b9")


@pytest.mark.parametrize(
    ("table", "m", "after", "sends"),
    [
        pytest.param(
            "f1 b3 s2, f2 b3 s2",
            OF_B2,
            "f1 b2 s2, f2 b2 s2",
            [("b3", OF_B2), ("b2", btab("f1 b2 s2, f2 b2 s2"))],
            id="migrating broker gets the updated table",
        ),
        pytest.param(
            "f1 b3 s2",
            OF_B9,
            "f1 b2 s2",
            [("b3", OF_B9)],
            id="relayed BMIG gets no BTAB",
        ),
        pytest.param("f1 b2 s2", OF_B9, "f1 b2 s2", [], id="not back to the sender"),
        pytest.param(
            "f1 b7 s2",
            OF_B9,
            "f1 b2 s2",
            [],
            id="old next hop is down",
        ),
        pytest.param(
            "f1 s2 s2",
            OF_B9,
            "f1 b2 s2",
            [],
            id="old next hop is a client",
        ),
        pytest.param(
            "f1 b3 s2, f1 b3 s3",
            BOTH,
            "f1 b2 s2, f1 b2 s3",
            [("b3", BOTH)],
            id="once to a neighbour, with all of C_j",
        ),
        pytest.param(
            "f1 b4 s2, f1 b3 s3",
            BOTH,
            "f1 b2 s2, f1 b2 s3",
            [("b3", BOTH), ("b4", BOTH)],
            id="to each old next hop, with all of C_j",
        ),
        pytest.param(
            "f1 b3 s2, f2 b4 s2",
            OF_B9,
            "f1 b2 s2, f2 b2 s2",
            [("b3", OF_B9), ("b4", OF_B9)],
            id="to both next hops of one subscriber",
        ),
        pytest.param("f1 b3 s4", OF_B9, "f1 b3 s4", [], id="unlisted subscriber is unaffected"),
        pytest.param(
            "f1 b3 s4",
            BmigModular((), "b2"),
            "f1 b3 s4",
            [("b2", btab("f1 b3 s4"))],
            id="an empty C_j is answered by BTAB",
        ),
        pytest.param(
            "f1 s1 s1",
            BmigModular(("s1",), "b9"),
            "f1 b2 s1",
            [],
            id="attached client is rerouted, as printed",
        ),
    ],
)
def test_broker_migration_message_updates_routes_and_is_forwarded(
    table: str, m: BmigModular, after: str, sends: list[Any]
) -> None:
    """Pseudocode lines 1–10."""
    i = replace(B, routing=entries(table))
    assert alg3.on_bmig(i, "b2", m, RULES) == Reaction(
        replace(i, routing=entries(after)), tuple(Send(*send) for send in sends)
    )


def test_broker_migration_replays_queued_events_of_migrated_subscribers() -> None:
    """Pseudocode lines 11 and 12."""
    i = replace(B, routing=entries("f1 b3 s2"), queues=waiting(s2="e2 e1", s3="e3", s4="e4"))
    m = BmigModular(("s2", "s3"), "b2")
    sends = [
        ("b3", m),
        ("b2", btab("f1 b2 s2")),
        ("b2", Rep("e2", "s2")),
        ("b2", Rep("e1", "s2")),
        ("b2", Rep("e3", "s3")),
    ]
    after = replace(i, routing=entries("f1 b2 s2"), queues=waiting(s4="e4"))
    assert alg3.on_bmig(i, "b2", m, RULES) == Reaction(after, tuple(Send(*send) for send in sends))


FORCED = [("b3", Fmig()), ("b4", Fmig())]


@pytest.mark.parametrize(
    ("table", "received", "after", "replies"),
    [
        pytest.param("", "", "", [], id="empty tables"),
        pytest.param("f1 b3 s2, f1 b2 s3", "", "", [], id="remote entries are removed"),
        pytest.param("f1 s9 s9", "", "", [], id="detached client is removed"),
        pytest.param(
            "f1 b3 s2",
            "f2 b7 s2, f1 s3 s3",
            "f1 b2 s3, f2 b2 s2",
            [],
            id="entries of the sender are adopted",
        ),
        pytest.param(
            "f1 s1 s1",
            "f1 b1 s1",
            "f1 s1 s1",
            [],
            id="shared entry needs no message",
        ),
        pytest.param(
            "f1 s1 s1, f2 s1 s1",
            "f2 b7 s1",
            "f1 s1 s1, f2 s1 s1",
            [Sub("f1", "s1")],
            id="SUB for a local-only entry",
        ),
        pytest.param(
            "f1 s1 s1",
            "f1 b7 s1, f2 b7 s1",
            "f1 s1 s1",
            [Uns("f2", "s1")],
            id="UNS for a remote-only entry",
        ),
        pytest.param("", "f1 b7 s1", "", [Uns("f1", "s1")], id="UNS for its last filter"),
        pytest.param(
            "f1 s1 s1",
            "f2 b7 s1, f2 b1 s2",
            "f1 s1 s1, f2 b2 s2",
            [Sub("f1", "s1"), Uns("f2", "s1")],
            id="SUB, then UNS, then FMIG",
        ),
    ],
)
def test_broker_reconciles_its_routing_table_with_a_received_one(
    table: str, received: str, after: str, replies: list[Any]
) -> None:
    """Pseudocode lines 13–23."""
    i = replace(B, routing=entries(table))
    sends = [*(("b2", m) for m in replies), *FORCED]
    assert alg3.on_btab(i, "b2", btab(received), RULES) == Reaction(
        replace(i, routing=entries(after)), tuple(Send(*send) for send in sends)
    )


def test_receiving_a_routing_table_replays_queued_events_of_remote_subscribers() -> None:
    """Pseudocode lines 24 and 25."""
    i = replace(B, routing=entries("f1 s1 s1"), queues=waiting(s1="e1", s2="e2 e3", s4="e4"))
    received = btab("f1 b7 s1, f1 b7 s2, f2 b7 s2")
    sends = [*FORCED, ("b2", Rep("e2", "s2")), ("b2", Rep("e3", "s2"))]
    after = replace(
        i, routing=entries("f1 s1 s1, f1 b2 s2, f2 b2 s2"), queues=waiting(s1="e1", s4="e4")
    )
    assert alg3.on_btab(i, "b2", received, RULES) == Reaction(
        after, tuple(Send(*send) for send in sends)
    )


@pytest.mark.parametrize("attached", [(), ("s1",), ("s1", "s5")])
def test_forced_migration_makes_a_broker_announce_its_attached_subscribers(attached: Any) -> None:
    """Pseudocode lines 26 and 27."""
    i = replace(B, subscribers=attached, routing=entries("f1 s1 s1, f1 s7 s7, f1 b3 s2"))
    assert alg3.on_fmig(i, "b2", Fmig(), RULES) == Reaction(
        i, (Send("b2", BmigModular(attached, "b1")),)
    )


@pytest.mark.parametrize("b_o", ["b3", "b7", None])
def test_migrating_broker_only_announces_its_attached_subscribers(
    b_o: Any,
) -> None:
    i = replace(B, routing=entries("f1 s1 s1, f1 s7 s7, f1 b3 s2"), queues=waiting(s2="e1"))
    assert alg3.migrate(i, b_o, "b2", RULES) == Reaction(
        i, (Send("b2", BmigModular(("s1",), "b1")),)
    )
