"""TR19 Algorithm 6: b1, with T_1(s2) = (3, 2) and next hop b3, receives BMIG from b2."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.algorithms import alg6_bmig as alg6
from roamcheck.spec.messages import INFINITE, Bmig, Bquery, Bsub, Entry, Rep, Stamped, Timestamp
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send
from support.broker_tables import entries, stamps

RULES = Rules(PRINTED)


def stamped(text: str = "") -> tuple[Stamped, ...]:
    """C_j or O_j from "s2 3 1, …": s, t, h_j."""
    return tuple(
        Stamped(s, int(t), int(h))
        for s, t, h in (item.split() for item in text.split(", ") if item)
    )


def bmig(children: str, others: str, h: int) -> Bmig:
    return Bmig(stamped(children), stamped(others), h)


B = Broker("b1", ("b2", "b3", "b4"), ("s1",), (), entries("f1 b3 s2"), stamps(s2=(3, 2)))
BSUB_S2 = Bsub("s2", ("f1",), Timestamp(3, 2), 0)


@pytest.mark.parametrize("h", [0, 1, 5])
def test_broker_queries_a_migrated_subscriber_that_has_a_newer_timestamp(
    h: int,
) -> None:
    """Pseudocode lines 16–19."""
    expected = replace(B, routing=entries("f1 b2 s2"))
    sends = (Send("b2", Bquery("s2", 3, 2)), Send("b3", bmig("s2 3 7", "", h + 1)))
    assert alg6.on_bmig(B, "b2", bmig("s2 4 7", "", h), RULES) == Reaction(expected, sends)


@pytest.mark.parametrize("h", [0, 5])
def test_broker_queries_an_unknown_migrated_subscriber_without_adding_routes(h: int) -> None:
    i = replace(B, routing=(), timestamps=())
    assert alg6.on_bmig(i, "b2", bmig("s5 1 1", "", h), RULES) == Reaction(
        i, (Send("b2", Bquery("s5", 0, INFINITE)),)
    )


@pytest.mark.parametrize("h", [0, 1, 5])
@pytest.mark.parametrize("t", [2, 1])
def test_broker_answers_a_stale_migration_entry_with_current_subscriptions(t: int, h: int) -> None:
    """Pseudocode lines 20–22."""
    assert alg6.on_bmig(B, "b2", bmig(f"s2 {t} 1", "", h), RULES) == Reaction(
        B, (Send("b2", BSUB_S2),)
    )


@pytest.mark.parametrize(("h", "h_j"), [(0, 1), (1, 1), (2, 1), (2, 9)])
def test_broker_migration_within_the_known_hop_count_is_applied_and_forwarded(
    h: int, h_j: int
) -> None:
    """Pseudocode lines 23–27."""
    expected = replace(B, routing=entries("f1 b2 s2"), timestamps=stamps(s2=(3, h + h_j + 1)))
    assert alg6.on_bmig(B, "b2", bmig(f"s2 3 {h_j}", "", h), RULES) == Reaction(
        expected, (Send("b3", bmig(f"s2 3 {h_j}", "", h + 1)),)
    )


@pytest.mark.parametrize(("h", "h_j"), [(3, 1), (3, 9), (7, 1)])
def test_broker_migration_beyond_the_known_hop_count_gets_a_correction(h: int, h_j: int) -> None:
    """Pseudocode lines 28–30."""
    assert alg6.on_bmig(B, "b2", bmig(f"s2 3 {h_j}", "", h), RULES) == Reaction(
        B, (Send("b2", BSUB_S2),)
    )


@pytest.mark.parametrize("h", [0, 1])
@pytest.mark.parametrize(
    ("others", "sends"),
    [
        pytest.param("s2 4 1", [Bquery("s2", 3, 2)], id="sender is newer"),
        pytest.param("s5 1 1", [Bquery("s5", 0, INFINITE)], id="unknown subscriber"),
        pytest.param("s2 2 1", [BSUB_S2], id="receiver is newer"),
        pytest.param("s2 3 1", [], id="equal, sender closer"),
        pytest.param("s2 3 9", [], id="equal, receiver closer"),
    ],
)
def test_broker_migration_compares_unmoved_subscribers_by_sequence_number(
    others: str, sends: list[Any], h: int
) -> None:
    """Pseudocode lines 31–35."""
    i = B if "s2" in others else replace(B, routing=(), timestamps=())
    assert alg6.on_bmig(i, "b2", bmig("", others, h), RULES) == Reaction(
        i, tuple(Send("b2", m) for m in sends)
    )


@pytest.mark.parametrize(
    ("children", "others", "h", "reported"),
    [
        pytest.param(
            "",
            "",
            0,
            ["s2", "s3"],
            id="first broker",
        ),
        pytest.param("", "", 1, [], id="later broker"),
        pytest.param("s2 3 1", "", 0, ["s3"], id="listed in C_j"),
        pytest.param("", "s2 3 1", 0, ["s3"], id="listed in O_j"),
        pytest.param("s2 3 1", "s3 5 1", 0, [], id="all listed"),
    ],
)
def test_new_parent_sends_subscriptions_that_the_migrating_broker_did_not_list(
    children: str, others: str, h: int, reported: list[str]
) -> None:
    """Pseudocode lines 36–38. s3 has two filters and is reported once. s4 has no entry and is not
    reported.
    """
    i = replace(
        B,
        routing=entries("f1 b4 s2, f1 b3 s3, f2 b3 s3"),
        timestamps=stamps(s2=(3, 2), s3=(5, 4), s4=(1, 1)),
    )
    bsubs = {"s2": BSUB_S2, "s3": Bsub("s3", ("f1", "f2"), Timestamp(5, 4), 0)}
    sends = alg6.on_bmig(i, "b2", bmig(children, others, h), RULES).sends
    assert [send for send in sends if send.to == "b2"] == [Send("b2", bsubs[s]) for s in reported]


@pytest.mark.parametrize(
    ("table", "to"),
    [
        pytest.param("f1 b3 s2, f1 b3 s3", ["b3"], id="once to a neighbour"),
        pytest.param("f1 b4 s2, f1 b3 s3", ["b3", "b4"], id="to each old next hop"),
        pytest.param("f1 b3 s2, f2 b4 s2", ["b3", "b4"], id="to both next hops of one subscriber"),
        pytest.param("f1 b2 s2, f1 b2 s3", [], id="not back to the sender"),
        pytest.param("f1 b7 s2, f1 s3 s3", [], id="not to a down link or a client"),
        pytest.param("", [], id="no entries"),
        pytest.param("f1 b3 s4", [], id="not for an unlisted subscriber"),
    ],
)
def test_broker_migration_message_is_forwarded_to_old_next_hops(table: str, to: list[str]) -> None:
    """Pseudocode lines 39–45."""
    i = replace(B, routing=entries(table), timestamps=stamps(s2=(3, 2), s3=(1, 6), s4=(1, 1)))
    after, sends = alg6.on_bmig(i, "b2", bmig("s2 3 1, s3 1 4", "s4 1 1", 1), RULES)
    assert sends == tuple(Send(y, bmig("s2 3 1, s3 1 4", "", 2)) for y in to)
    rerouted = {Entry(f, z if s == "s4" else "b2", s) for f, z, s in i.routing}
    assert after == replace(
        i, routing=tuple(sorted(rerouted)), timestamps=stamps(s2=(3, 3), s3=(1, 6), s4=(1, 1))
    )


def test_forwarded_broker_migration_lists_only_rerouted_subscribers() -> None:
    """s2 is refused, s3 accepted, s4 newer at j."""
    i = replace(
        B,
        routing=entries("f1 b3 s2, f1 b3 s3, f1 b4 s4"),
        timestamps=stamps(s2=(3, 2), s3=(1, 6), s4=(1, 1)),
    )
    after, sends = alg6.on_bmig(i, "b2", bmig("s2 3 1, s3 1 4, s4 2 2", "", 4), RULES)
    onward = bmig("s3 1 4, s4 1 2", "", 5)
    assert sends == (
        Send("b2", BSUB_S2),
        Send("b2", Bquery("s4", 1, 1)),
        Send("b3", onward),
        Send("b4", onward),
    )
    assert after == replace(
        i,
        routing=entries("f1 b3 s2, f1 b2 s3, f1 b2 s4"),
        timestamps=stamps(s2=(3, 2), s3=(1, 9), s4=(1, 1)),
    )


def test_broker_migration_replays_queues_of_rerouted_subscribers_last() -> None:
    """Pseudocode lines 46 and 47."""
    i = replace(
        B,
        routing=entries("f1 b3 s2, f1 b3 s3, f1 b3 s4"),
        timestamps=stamps(s2=(3, 2), s3=(1, 9), s4=(1, 1)),
        queues=(("s2", ("e2", "e1")), ("s3", ("e3",)), ("s4", ("e4",))),
    )
    after, sends = alg6.on_bmig(i, "b2", bmig("s2 2 1, s3 1 4", "s4 1 5", 0), RULES)
    assert sends == (
        Send("b2", BSUB_S2),
        Send("b3", bmig("s3 1 4", "", 1)),
        Send("b2", Rep("e3", "s3")),
    )
    assert after.queues == (("s2", ("e2", "e1")), ("s4", ("e4",)))


def test_broker_migration_handler_sends_messages_in_pseudocode_order() -> None:
    i = replace(
        B,
        routing=entries("f1 b3 s2, f1 b3 s3, f1 b4 s4, f1 b4 s6"),
        timestamps=stamps(s2=(3, 2), s3=(1, 9), s4=(2, 1), s6=(1, 1)),
        queues=(("s3", ("e3",)),),
    )
    sends = alg6.on_bmig(i, "b2", bmig("s2 2 1, s3 1 4", "s4 1 5, s5 1 1", 0), RULES).sends
    s4, s6 = Bsub("s4", ("f1",), Timestamp(2, 1), 0), Bsub("s6", ("f1",), Timestamp(1, 1), 0)
    assert [tuple(send) for send in sends] == [
        ("b2", BSUB_S2),
        ("b2", s4),
        ("b2", Bquery("s5", 0, INFINITE)),
        ("b2", s6),
        ("b3", bmig("s3 1 4", "", 1)),
        ("b2", Rep("e3", "s3")),
    ]


def test_broker_migration_with_a_small_hop_count_reroutes_an_attached_client() -> None:
    """This behaviour, as printed, causes the fault in the scenario child-above-parent."""
    i = replace(B, routing=entries("f1 s1 s1"), timestamps=stamps(s1=(1, 1)))
    after, sends = alg6.on_bmig(i, "b2", bmig("s1 1 2", "", 0), RULES)
    assert (after.next_hops("s1"), after.stamp("s1"), sends) == (("b2",), (1, 3), ())
