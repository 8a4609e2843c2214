"""Queue replay and REP forwarding: TR19 Algorithm 2, and the variant in WN23 lines 42–43."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.algorithms import alg2_replay as alg2
from roamcheck.spec.messages import Rep
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import EndlessStep, Reaction, Rules
from roamcheck.spec.state import Broker, Send
from support.broker_tables import entries, waiting

RULES = Rules(PRINTED)
SPIN = Rules(PRINTED.with_values({"flush": "spin"}))
B: Any = Broker("b1", ("b2", "b3"), ("s1",), ())


@pytest.mark.parametrize("rules", [RULES, SPIN], ids=["return", "spin"])
@pytest.mark.parametrize(
    ("queues", "y", "after", "events"),
    [
        pytest.param(
            {"s1": "e1 e2 e1 e3"},
            "s1",
            {},
            "e1 e2 e1 e3",
            id="to the client",
        ),
        pytest.param({"s1": "e2"}, "b2", {}, "e2", id="to a neighbour"),
        pytest.param(
            {"s1": "e1", "s2": "e2"},
            "b2",
            {"s2": "e2"},
            "e1",
            id="other queues are kept",
        ),
        pytest.param({"s2": "e2"}, "b2", {"s2": "e2"}, "", id="empty queue"),
        pytest.param(
            {"s2": "e2"},
            "b4",
            {"s2": "e2"},
            "",
            id="empty queue and down interface",
        ),
    ],
)
def test_broker_replays_queued_events_in_order(
    queues: dict[str, str], y: str, after: dict[str, str], events: str, rules: Rules
) -> None:
    """Pseudocode lines 35–42."""
    i = replace(B, queues=waiting(**queues))
    sends = tuple(Send(y, Rep(e, "s1")) for e in events.split())
    assert alg2.send_queued_messages(i, "s1", y, rules) == Reaction(
        replace(i, queues=waiting(**after)), sends
    )


@pytest.mark.parametrize("y", ["b4", "s2"])
def test_flushing_to_a_down_link_keeps_events_queued(
    y: Any,
) -> None:
    """Pseudocode lines 38–40."""
    i = replace(B, queues=waiting(s1="e1", s2="e2"))
    assert alg2.send_queued_messages(i, "s1", y, RULES) == Reaction(i)


def test_failed_flush_preserves_the_order_of_queued_events() -> None:
    """The paper's line 39 moves the head to the back, while the model keeps arrival order.

    No execution reaches this case, because y is always the sender.
    """
    i = replace(B, queues=waiting(s1="e1 e2 e3"))
    assert alg2.send_queued_messages(i, "s1", "b4", RULES) == Reaction(i)


def test_journal_papers_queue_flush_never_terminates_on_a_down_link() -> None:
    with pytest.raises(EndlessStep, match=r"sendQueuedMessages\(s1, b4\)"):
        alg2.send_queued_messages(replace(B, queues=waiting(s1="e1")), "s1", "b4", SPIN)


@pytest.mark.parametrize(
    ("table", "z", "queue", "to"),
    [
        pytest.param("f1 b3 s1", "b2", "e9", "b3", id="overtakes the queue"),
        pytest.param("f1 s1 s1, f2 s1 s1", "b2", "e9", "s1", id="once to the client"),
        pytest.param("f1 b2 s1", "b2", "e9", "b2", id="back to the sender, as printed"),
        pytest.param("f1 b4 s1", "b2", "e9 e1", None, id="next hop is down"),
        pytest.param("f1 b3 s2", "b2", "e9 e1", None, id="no entry"),
    ],
)
def test_broker_forwards_or_queues_a_replayed_event(
    table: str, z: Any, queue: str, to: Any
) -> None:
    """Pseudocode lines 43–48."""
    i, m = replace(B, routing=entries(table), queues=waiting(s1="e9")), Rep("e1", "s1")
    sends = () if to is None else (Send(to, m),)
    assert alg2.on_rep(i, z, m, RULES) == Reaction(replace(i, queues=waiting(s1=queue)), sends)


def test_replayed_event_for_a_detached_client_is_queued() -> None:
    i, m = replace(B, subscribers=(), routing=entries("f1 s1 s1")), Rep("e1", "s1")
    assert alg2.on_rep(i, "b2", m, RULES) == Reaction(replace(i, queues=waiting(s1="e1")))
