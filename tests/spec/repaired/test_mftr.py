"""The handlers of the repaired protocol (MFTR Algorithms 1–4).

Broker b1 routes s1 through b2 and has s2 attached. It is the host of b2 and has joined b3.
"""

from __future__ import annotations

from typing import Any

import pytest

from roamcheck.spec.messages import (
    LOST,
    BmigOnce,
    BqueryNumber,
    BsubClaim,
    Filters,
    Mig,
    Numbered,
    Pub,
    PubFor,
    Sub,
    SubSince,
    Uns,
    UnsSince,
)
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired import mftr_alg1_turns as alg1
from roamcheck.spec.repaired import mftr_alg2_events as alg2
from roamcheck.spec.repaired import mftr_alg3_filters as alg3
from roamcheck.spec.repaired import mftr_alg4_links as alg4
from roamcheck.spec.repaired.state import HOST, JOINER, ArrowBroker
from roamcheck.spec.rules import Rules
from support.messages import turn_message

MATCHING: Any = {"e1": frozenset({"f1"}), "e2": frozenset({"f2"})}
RULES = Rules(PRINTED, MATCHING)
START: Any = ArrowBroker.fresh("b1", ("b2", "b3"), ("s2",), (), "b3")  # type: ignore[arg-type]
B: Any = (
    START.with_entry("f1", "b2", "s1")
    .with_stamp("s1", 2)
    .with_entry("f1", "s2", "s2")
    .with_stamp("s2", 1)
)


def sends(reaction: Any) -> list[tuple[str, Any]]:
    return [tuple(send) for send in reaction[1]]


def subscription(i: Any, s: str = "s1") -> tuple[Any, ...]:
    """Return the subscriber's next hop, filters and filter version."""
    return i.direction(s), i.filters(s), i.number(s)


# ---- the state -----------------------------------------------------------------------------------


def test_routing_table_is_derived_from_filters_and_next_hops() -> None:
    assert B.greeted == (("b2", HOST), ("b3", JOINER))
    moved = B.with_direction("s1", "b3")
    assert [tuple(entry) for entry in moved.routing] == [("f1", "b3", "s1"), ("f1", "s2", "s2")]
    assert subscription(moved.with_filters("s1", ())) == ("b3", (), 2)
    assert B.unlinked("b2").greeted == (("b3", JOINER),)
    assert (B.is_home("s2"), B.is_home("s1"), B.unlinked("s2").is_home("s2")) == (
        True,
        False,
        False,
    )


# ---- Algorithm 1 ---------------------------------------------------------------------------------


def test_route_reversal_follows_the_old_path_and_flushes_queued_events() -> None:
    """Pseudocode lines 5–7."""
    i, sent = alg1.turn(B.enqueued("e1", "s1"), "s1", "b3", 1)
    assert (i.direction("s1"), i.queues) == ("b3", ())
    assert [tuple(send) for send in sent] == [
        ("b2", turn_message("s1")),
        ("b3", PubFor("e1", ("s1",))),
    ]


def test_route_reversal_is_not_forwarded_if_the_next_hop_is_unchanged_or_lost() -> None:
    """Pseudocode lines 2 and 6."""
    assert alg1.turn(B, "s1", "b2", 1) == (B, ())
    lost = B.with_direction("s1", LOST)
    assert alg1.turn(lost, "s1", "b3", 1) == (lost.with_direction("s1", "b3"), ())
    assert alg1.flush(lost.enqueued("e1", "s1"), "s1") == (lost.enqueued("e1", "s1"), ())


def test_subscribers_own_broker_sends_a_route_reversal_back_unless_it_is_newer() -> None:
    """Pseudocode lines 3 and 4."""
    assert sends(alg1.on_turn(B, "b2", turn_message("s2"), RULES)) == [("b2", turn_message("s2"))]
    assert alg1.on_turn(B, "b2", turn_message("s2"), RULES).broker == B
    # s2 has since attached elsewhere, unnoticed by this broker.
    newer = alg1.on_turn(B, "b2", turn_message("s2", t=2), RULES)
    assert (newer.broker.direction("s2"), newer.sends) == ("b2", ())  # type: ignore[attr-defined]
    detached = B.unlinked("s2")
    assert alg1.on_turn(detached, "b2", turn_message("s2"), RULES).broker.direction("s2") == "b2"  # type: ignore[attr-defined]


def test_route_reversals_to_one_neighbour_are_merged_into_one_message() -> None:
    """Pseudocode lines 6 and 16."""
    i = B.with_entry("f1", "b2", "s3")
    assert sends(alg1.on_turn(i, "b3", turn_message("s1", "s3", "s9"), RULES)) == [
        ("b2", turn_message("s1", "s3"))
    ]


@pytest.mark.parametrize(
    ("z", "number", "accepted"), [("b3", 2, False), ("b2", 2, True), ("b3", 0, True)]
)
def test_joining_broker_wins_when_both_ends_of_a_link_claim_a_subscriber(
    z: str, number: int, accepted: bool
) -> None:
    """Pseudocode line 13."""
    i = B.with_direction("s1", LOST).with_stamp("s1", number)
    assert (alg1.claim(i, "s1", z)[0].direction("s1") == z) == accepted  # type: ignore[arg-type]


def test_link_failure_marks_next_hops_over_that_link_as_lost() -> None:
    """Pseudocode lines 18–20."""
    i: Any = alg1.on_link_down(B.unlinked("b2"), "b2", RULES)  # type: ignore[arg-type]
    assert (i.direction("s1"), i.direction("s2")) == (LOST, "s2")


# ---- Algorithm 2 ---------------------------------------------------------------------------------


def test_event_is_matched_to_subscribers_once_and_split_where_routes_branch() -> None:
    """Pseudocode lines 21–30."""
    i = B.with_entry("f1", "b2", "s3").with_entry("f2", "b3", "s4").with_entry("f1", LOST, "s5")
    reaction: Any = alg2.on_pub_of_publisher(i, "p1", Pub("e1"), RULES)  # type: ignore[arg-type]
    assert sends(reaction) == [("b2", PubFor("e1", ("s1", "s3"))), ("s2", Pub("e1"))]
    assert reaction.broker.queues == (("s5", ("e1",)),)
    assert sends(alg2.on_pub(i, "b3", PubFor("e1", ("s1",)), RULES)) == [
        ("b2", PubFor("e1", ("s1",)))
    ]  # type: ignore[arg-type]


def test_broker_reroutes_an_event_that_comes_back_undelivered() -> None:
    """Pseudocode lines 31 and 32."""
    assert sends(alg2.on_return(B, "b9", PubFor("e1", ("s1", "s2")), RULES)) == [  # type: ignore[arg-type]
        ("b2", PubFor("e1", ("s1",))),
        ("s2", Pub("e1")),
    ]
    detached = alg1.on_link_down(B.unlinked("s2"), "s2", RULES)  # type: ignore[arg-type]
    assert alg2.on_return(detached, "s2", Pub("e1"), RULES).broker.queues == (("s2", ("e1",)),)  # type: ignore[arg-type]
    assert alg2.on_return(B, "b2", turn_message("s1"), RULES) == (B, ())  # type: ignore[arg-type]


# ---- Algorithm 3 ---------------------------------------------------------------------------------


def test_broker_sends_a_migrating_client_its_filters_and_reverses_its_route() -> None:
    """Pseudocode lines 33–35."""
    i = B.joined_by("s1")
    reaction = alg3.on_mig(i, "s1", Mig("s1", "b9", 3, 0), RULES)  # type: ignore[arg-type]
    assert sends(reaction) == [("s1", Filters(("f1",), t=2)), ("b2", turn_message("s1", t=3))]
    assert subscription(reaction.broker) == ("s1", ("f1",), 2)


def test_subscription_change_is_flooded_with_the_version_it_builds_on() -> None:
    """Pseudocode lines 36–41."""
    reaction = alg3.on_change_of_subscriber(B, "s2", Sub("f2", "s2", 4, 0), RULES)  # type: ignore[arg-type]
    assert sends(reaction) == [
        ("b2", SubSince("f2", "s2", 4, 1)),
        ("b3", SubSince("f2", "s2", 4, 1)),
    ]
    assert subscription(reaction.broker, "s2") == ("s2", ("f1", "f2"), 4)
    reaction = alg3.on_change_of_subscriber(reaction.broker, "s2", Uns("f1", "s2", 5, 0), RULES)  # type: ignore[arg-type]
    assert subscription(reaction.broker, "s2") == ("s2", ("f2",), 5)
    assert sends(reaction)[0] == ("b2", UnsSince("f1", "s2", 5, 4))


@pytest.mark.parametrize(
    ("message", "filters", "flooded"),
    [
        (Sub("f2", "s2", 3, others=("f1",)), ("f1", "f2"), SubSince("f2", "s2", 3, 1)),
        (Sub("f1", "s2", 3, others=("f2",)), ("f1", "f2"), BsubClaim("s2", ("f1", "f2"), 3, False)),
        (Uns("f1", "s2", 3, others=("f2",)), ("f2",), BsubClaim("s2", ("f2",), 3, False)),
    ],
)
def test_broker_floods_all_filters_only_if_it_lacked_a_listed_one(
    message: Any, filters: tuple[str, ...], flooded: Any
) -> None:
    reaction = alg3.on_change_of_subscriber(B, "s2", message, RULES)
    assert subscription(reaction.broker, "s2") == ("s2", filters, 3)
    assert sends(reaction) == [("b2", flooded), ("b3", flooded)]


def test_first_version_of_a_stranger_has_all_listed_filters_and_is_a_claim() -> None:
    message: Any = Sub("f1", "s2", 4, others=("f2",))
    reaction = alg3.on_change_of_subscriber(START, "s2", message, RULES)
    claim = BsubClaim("s2", ("f1", "f2"), 4, True)
    assert sends(reaction) == [("b2", claim), ("b3", claim)]


def test_subscription_change_applies_only_to_the_version_it_builds_on() -> None:
    """Pseudocode lines 45–53."""
    reaction = alg3.on_change(B, "b2", SubSince("f2", "s1", 3, 2), RULES)  # type: ignore[arg-type]
    assert (subscription(reaction.broker), sends(reaction)) == (
        ("b2", ("f1", "f2"), 3),
        [("b3", SubSince("f2", "s1", 3, 2))],
    )
    reaction = alg3.on_change(B, "b2", SubSince("f2", "s1", 4, 3), RULES)  # type: ignore[arg-type]
    assert (reaction.broker, sends(reaction)) == (B, [("b2", BqueryNumber("s1", 2))])
    assert alg3.on_change(B, "b2", SubSince("f2", "s1", 2, 1), RULES) == (B, ())  # type: ignore[arg-type]
    home = alg3.on_change(B, "b2", UnsSince("f1", "s2", 3, 1), RULES)  # type: ignore[arg-type]
    assert sends(home) == [("b3", UnsSince("f1", "s2", 3, 1)), ("s2", Filters((), t=3))]


def test_subscription_update_for_a_new_subscriber_is_forwarded_with_its_route() -> None:
    """Pseudocode lines 54–65."""
    reaction = alg3.on_bsub(B, "b2", BsubClaim("s9", ("f1",), 3, True), RULES)  # type: ignore[arg-type]
    assert (subscription(reaction.broker, "s9"), sends(reaction)) == (
        ("b2", ("f1",), 3),
        [("b3", BsubClaim("s9", ("f1",), 3, True))],
    )
    reaction = alg3.on_bsub(B, "b2", BsubClaim("s9", ("f1",), 3, False), RULES)  # type: ignore[arg-type]
    assert subscription(reaction.broker, "s9") == (LOST, ("f1",), 3)
    reaction = alg3.on_bsub(B, "b2", BsubClaim("s1", ("f2",), 3, False), RULES)  # type: ignore[arg-type]
    assert (subscription(reaction.broker), sends(reaction)) == (
        ("b2", ("f2",), 3),
        [("b3", BsubClaim("s1", ("f2",), 3, False))],
    )
    assert alg3.on_bsub(B, "b2", BsubClaim("s1", ("f2",), 2, False), RULES) == (B, ())  # type: ignore[arg-type]
    home = alg3.on_bsub(B, "b2", BsubClaim("s2", ("f2",), 3, False), RULES)  # type: ignore[arg-type]
    assert sends(home)[-1] == ("s2", Filters(("f2",), t=3))


def test_broker_answers_a_query_with_an_older_version_with_its_subscriptions() -> None:
    """Pseudocode lines 66–68."""
    assert sends(alg3.on_bquery(B, "b3", BqueryNumber("s1", 1), RULES)) == [
        ("b3", BsubClaim("s1", ("f1",), 2, False))
    ]  # type: ignore[arg-type]
    assert alg3.on_bquery(B, "b3", BqueryNumber("s1", 2), RULES) == (B, ())  # type: ignore[arg-type]


# ---- Algorithm 4 ---------------------------------------------------------------------------------


def test_joining_broker_routes_unreachable_subscribers_via_its_new_parent() -> None:
    """Pseudocode lines 72–82."""
    # s7 has a next hop but no filter version.
    i = B.linked("b4").with_direction("s1", LOST).enqueued("e1", "s1").with_direction("s7", LOST)
    reaction = alg4.migrate(i, "b9", "b4", RULES)  # type: ignore[arg-type]
    bmig = BmigOnce((Numbered("s2", 1),), (Numbered("s1", 2),))  # type: ignore[arg-type]
    assert sends(reaction) == [("b4", bmig), ("b4", PubFor("e1", ("s1",)))]
    assert (reaction.broker.direction("s1"), reaction.broker.role("b4")) == ("b4", JOINER)  # type: ignore[attr-defined]


def test_new_parent_reroutes_and_synchronizes_subscriptions_when_a_broker_joins() -> None:
    """Pseudocode lines 83–96."""
    i = (
        B.linked("b4")
        .with_entry("f1", "b3", "s3")
        .with_stamp("s3", 1)
        .with_entry("f1", "b3", "s5")
        .with_stamp("s5", 5)
    )
    bmig = BmigOnce((Numbered("s1", 3), Numbered("s2", 1)), (Numbered("s5", 4), Numbered("s9", 1)))  # type: ignore[arg-type]
    reaction = alg4.on_bmig(i, "b4", bmig, RULES)  # type: ignore[arg-type]
    assert sends(reaction) == [
        ("b2", turn_message("s1")),
        ("b4", turn_message("s2")),  # home
        ("b4", BqueryNumber("s1", 2)),
        ("b4", BsubClaim("s5", ("f1",), 5, False)),
        ("b4", BqueryNumber("s9", 0)),
        ("b4", BsubClaim("s3", ("f1",), 1, True)),
    ]
    j: Any = reaction.broker
    assert (j.role("b4"), j.direction("s1"), j.direction("s2"), j.direction("s9")) == (
        HOST,
        "b4",
        "s2",
        LOST,
    )


def test_broker_does_not_flood_over_a_new_link_before_the_handshake() -> None:
    reaction = alg3.on_change_of_subscriber(B.linked("b4"), "s2", Sub("f2", "s2", 4, 0), RULES)  # type: ignore[arg-type]
    assert [to for to, _ in sends(reaction)] == ["b2", "b3"]
