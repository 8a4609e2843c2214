"""The state changes and sends of each handler of TR19 Algorithm 4, with T_1(s2) = (3, 2)."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.messages import Filters, Mig, Rep, Sub, Timestamp, Uns
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send
from support.broker_tables import entries, stamps

RULES = Rules(PRINTED)
B = Broker("b1", ("b2", "b3"), ("s1",), (), timestamps=(("s2", Timestamp(3, 2)),))


FRESH = [
    (4, 0, "newer"),
    (4, 9, "newer, from far away"),
    (3, 1, "as new and closer"),
    (9, 0, "with numbers left out"),
]
STALE = [
    (3, 2, "as new and as far"),
    (3, 3, "as new and farther"),
    (2, 0, "older"),
    (2, 9, "older and farther"),
    (0, 0, "unnumbered"),
]


@pytest.mark.parametrize(("t", "h"), [pytest.param(t, h, id=name) for t, h, name in FRESH])
@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        pytest.param(
            Sub,
            "f2 b3 s2, f1 b3 s3",
            "f1 b2 s2, f2 b3 s2, f1 b3 s3",
            id="SUB: stored with its sender",
        ),
        pytest.param(Sub, "f1 b3 s2", "f1 b3 s2", id="SUB: existing entry is kept"),
        pytest.param(
            Uns,
            "f1 b3 s2, f2 b3 s2, f1 b3 s3",
            "f2 b3 s2, f1 b3 s3",
            id="UNS: removed whatever its interface",
        ),
        pytest.param(Uns, "f2 b3 s2", "f2 b3 s2", id="UNS: nothing to remove"),
    ],
)
def test_subscription_change_with_a_newer_timestamp_is_applied_and_forwarded(
    kind: Any, before: str, after: str, t: int, h: int
) -> None:
    """Pseudocode lines 1–12."""
    i, handler = replace(B, routing=entries(before)), alg4.on_sub if kind is Sub else alg4.on_uns
    expected = replace(i, routing=entries(after), timestamps=stamps(s2=(t, h + 1)))
    assert handler(i, "b2", kind("f1", "s2", t, h), RULES) == Reaction(
        expected, (Send("b3", kind("f1", "s2", t, h + 1)),)
    )


@pytest.mark.parametrize(("t", "h"), [pytest.param(t, h, id=name) for t, h, name in STALE])
@pytest.mark.parametrize("kind", [Sub, Uns])
@pytest.mark.parametrize("table", ["", "f1 b3 s2"])
def test_subscription_change_with_a_stale_timestamp_is_dropped(
    kind: Any, table: str, t: int, h: int
) -> None:
    """Pseudocode lines 1 and 7."""
    i, handler = replace(B, routing=entries(table)), alg4.on_sub if kind is Sub else alg4.on_uns
    assert handler(i, "b2", kind("f1", "s2", t, h), RULES) == Reaction(i)


@pytest.mark.parametrize("kind", [Sub, Uns])
def test_client_message_is_flooded_with_hop_count_1(kind: Any) -> None:
    table = entries("f1 s1 s1")
    i, handler = (
        replace(B, routing=() if kind is Sub else table),
        alg4.on_sub if kind is Sub else alg4.on_uns,
    )
    expected = replace(
        i, routing=table if kind is Sub else (), timestamps=stamps(s1=(1, 1), s2=(3, 2))
    )
    forwarded = kind("f1", "s1", 1, 1)
    assert handler(i, "s1", kind("f1", "s1", 1, 0), RULES) == Reaction(
        expected, (Send("b2", forwarded), Send("b3", forwarded))
    )


def test_first_message_of_a_subscriber_is_never_dropped_as_stale() -> None:
    i = replace(B, timestamps=())
    expected = replace(i, routing=entries("f1 b2 s2"), timestamps=stamps(s2=(1, 8)))
    assert alg4.on_sub(i, "b2", Sub("f1", "s2", 1, 7), RULES) == Reaction(
        expected, (Send("b3", Sub("f1", "s2", 1, 8)),)
    )


M, AT_HOME = Mig("s2", "b9", 4, 1), Mig("s2", "b1", 4, 1)
FORWARDED = Mig("s2", "b9", 4, 2)


@pytest.mark.parametrize(
    ("table", "m", "after", "sends"),
    [
        pytest.param(
            "f1 b3 s2, f2 b3 s2",
            M,
            "f1 b2 s2, f2 b2 s2",
            [("b3", FORWARDED)],
            id="rerouted and forwarded",
        ),
        pytest.param(
            "f1 b3 s2, f1 b3 s3",
            M,
            "f1 b2 s2, f1 b3 s3",
            [("b3", FORWARDED)],
            id="other subscribers are unaffected",
        ),
        pytest.param("", M, "", [], id="no entry"),
        pytest.param(
            "f1 s2 s2",
            AT_HOME,
            "f1 b2 s2",
            [],
            id="stops at the named broker",
        ),
        pytest.param("f1 b3 s2", AT_HOME, "f1 b2 s2", [], id="stops despite a further next hop"),
        pytest.param("f1 s2 s2", M, "f1 b2 s2", [], id="old next hop is a client"),
        pytest.param(
            "f1 b7 s2",
            M,
            "f1 b2 s2",
            [],
            id="old next hop is down",
        ),
        pytest.param(
            "f1 b2 s2",
            M,
            "f1 b2 s2",
            [("b2", FORWARDED)],
            id="old next hop is the sender",
        ),
    ],
)
def test_client_migration_message_from_a_neighbour_updates_routes(
    table: str, m: Mig, after: str, sends: list[Any]
) -> None:
    """Pseudocode lines 13–25."""
    i = replace(B, routing=entries(table))
    expected = replace(i, routing=entries(after), timestamps=stamps(s2=(4, 2)))
    assert alg4.on_mig(i, "b2", m, RULES) == Reaction(
        expected, tuple(Send(*send) for send in sends)
    )


@pytest.mark.parametrize(
    ("table", "previous", "after", "sends"),
    [
        pytest.param(
            "f1 b2 s1, f2 b2 s1",
            "b9",
            "f1 s1 s1, f2 s1 s1",
            [("s1", Filters(("f1", "f2"))), ("b2", Mig("s1", "b9", 4, 1))],
            id="forwarded to the old next hop",
        ),
        pytest.param(
            "f1 s1 s1",
            "b1",
            "f1 s1 s1",
            [("s1", Filters(("f1",)))],
            id="reattached at the same broker",
        ),
        pytest.param(
            "f1 b3 s3",
            "b9",
            "f1 b3 s3",
            [("s1", Filters(()))],
            id="unknown subscriber",
        ),
    ],
)
def test_broker_sends_a_migrating_subscriber_its_known_filters(
    table: str, previous: str, after: str, sends: list[Any]
) -> None:
    """Pseudocode lines 15–19."""
    i = replace(B, routing=entries(table))
    expected = replace(i, routing=entries(after), timestamps=stamps(s1=(4, 1), s2=(3, 2)))
    assert alg4.on_mig(i, "s1", Mig("s1", previous, 4, 0), RULES) == Reaction(
        expected, tuple(Send(*send) for send in sends)
    )


def test_client_migration_replays_only_that_clients_queued_events() -> None:
    """Pseudocode line 26."""
    i = replace(B, routing=entries("f1 b3 s2"), queues=(("s2", ("e2", "e1")), ("s3", ("e3",))))
    sends = (Send("b3", FORWARDED), Send("b2", Rep("e2", "s2")), Send("b2", Rep("e1", "s2")))
    expected = replace(
        i, routing=entries("f1 b2 s2"), timestamps=stamps(s2=(4, 2)), queues=(("s3", ("e3",)),)
    )
    assert alg4.on_mig(i, "b2", M, RULES) == Reaction(expected, sends)


@pytest.mark.parametrize(("t", "h"), [pytest.param(t, h, id=name) for t, h, name in FRESH])
def test_newer_client_migration_message_updates_timestamp_and_route(t: int, h: int) -> None:
    """Pseudocode line 13."""
    i = replace(B, routing=entries("f1 b3 s2"))
    expected = replace(i, routing=entries("f1 b2 s2"), timestamps=stamps(s2=(t, h + 1)))
    assert alg4.on_mig(i, "b2", Mig("s2", "b9", t, h), RULES) == Reaction(
        expected, (Send("b3", Mig("s2", "b9", t, h + 1)),)
    )


@pytest.mark.parametrize(("t", "h"), [pytest.param(t, h, id=name) for t, h, name in STALE])
def test_stale_client_migration_message_is_dropped(t: int, h: int) -> None:
    """Pseudocode line 13."""
    i = replace(B, routing=entries("f1 b3 s2"), queues=(("s2", ("e1",)),))
    assert alg4.on_mig(i, "b2", Mig("s2", "b9", t, h), RULES) == Reaction(i)
