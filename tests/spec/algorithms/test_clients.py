"""Client behaviour: attaching, handling FILTERS, subscribing and unsubscribing."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import Filters, Mig, Sub, Uns
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Rules
from roamcheck.spec.state import Publisher, Subscriber

MATCHING: Any = {"e1": frozenset({"f1"}), "e2": frozenset({"f1", "f2"})}
TIMED = Rules(PRINTED, MATCHING)
PLAIN = replace(TIMED, timestamps=False)
NAMELESS = replace(PLAIN, names_subscribers=False)
NEW: Any = Subscriber("s1", None, False, ("f1", "f2"), 0, ("f1", "f2"), (), ())
KNOWN: Any = replace(NEW, broker="b1", sent=2)
HOME: Any = replace(KNOWN, attached=True)


def unnumbered(m: Any) -> Any:
    return replace(m, t=0)


@pytest.mark.parametrize(
    ("before", "act", "after", "sends"),
    [
        pytest.param(
            NEW,
            lambda s, r: clients.attach(s, "b2", r),
            {"broker": "b2", "attached": True, "sent": 2},
            [Sub("f1", "s1", 1), Sub("f2", "s1", 2)],
            id="the first attach: SUB for each filter",
        ),
        pytest.param(
            KNOWN,
            lambda s, r: clients.attach(s, "b2", r),
            {"broker": "b2", "attached": True, "sent": 3},
            [Mig("s1", "b1", 3)],
            id="reattach: MIG names the previous broker",
        ),
        pytest.param(
            KNOWN,
            lambda s, r: clients.attach(s, "b1", r),
            {"attached": True, "sent": 3},
            [Mig("s1", "b1", 3)],
            id="reattach at the same broker",
        ),
        pytest.param(
            replace(NEW, wants=()),
            lambda s, r: clients.attach(s, "b2", r),
            {"broker": "b2", "attached": True},
            [],
            id="first attach without filters",
        ),
        pytest.param(
            replace(KNOWN, wants=()),
            lambda s, r: clients.attach(s, "b2", r),
            {"broker": "b2", "attached": True, "sent": 3},
            [Mig("s1", "b1", 3)],
            id="reattach without filters",
        ),
        pytest.param(
            HOME,
            lambda s, r: clients.on_filters(s, Filters(("f2", "f3")), r),
            {"sent": 4},
            [Sub("f1", "s1", 3), Uns("f3", "s1", 4)],
            id="FILTERS: one missing and one obsolete",
        ),
        pytest.param(
            HOME,
            lambda s, r: clients.on_filters(s, Filters(("f0", "f3")), r),
            {"sent": 6},
            [Sub("f1", "s1", 3), Sub("f2", "s1", 4), Uns("f0", "s1", 5), Uns("f3", "s1", 6)],
            id="FILTERS: SUBs, then UNSs, each in order",
        ),
        pytest.param(
            HOME,
            lambda s, r: clients.on_filters(s, Filters(()), r),
            {"sent": 4},
            [Sub("f1", "s1", 3), Sub("f2", "s1", 4)],
            id="empty FILTERS: SUB for each",
        ),
        pytest.param(
            HOME,
            lambda s, r: clients.on_filters(s, Filters(("f1", "f2")), r),
            {},
            [],
            id="FILTERS: up to date",
        ),
        pytest.param(
            HOME,
            lambda s, r: clients.subscribe(s, "f3", r),
            {"wants": ("f1", "f2", "f3"), "asked": ("f1", "f2", "f3"), "sent": 3},
            [Sub("f3", "s1", 3)],
            id="subscribe",
        ),
        pytest.param(
            KNOWN,
            lambda s, r: clients.subscribe(s, "f3", r),
            {"wants": ("f1", "f2", "f3"), "asked": ("f1", "f2", "f3")},
            [],
            id="subscribe while detached",
        ),
        pytest.param(
            HOME,
            lambda s, r: clients.unsubscribe(s, "f1", r),
            {"wants": ("f2",), "sent": 3},
            [Uns("f1", "s1", 3)],
            id="unsubscribe keeps the filter history",
        ),
        pytest.param(
            KNOWN,
            lambda s, r: clients.unsubscribe(s, "f1", r),
            {"wants": ("f2",)},
            [],
            id="unsubscribe while detached",
        ),
        pytest.param(
            replace(HOME, owed=("e1", "e2"), received=("e1",)),
            lambda s, r: clients.unsubscribe(s, "f1", r),
            {"wants": ("f2",), "owed": ("e2",), "sent": 3},
            [Uns("f1", "s1", 3)],
            id="unsubscribe cancels obligations",
        ),
        pytest.param(
            replace(KNOWN, owed=("e1", "e2")),
            lambda s, r: clients.unsubscribe(s, "f1", r),
            {"wants": ("f2",), "owed": ("e2",)},
            [],
            id="detached unsubscribe cancels obligations",
        ),
        pytest.param(
            replace(HOME, owed=("e1", "e2")),
            lambda s, r: clients.unsubscribe(s, "f2", r),
            {"wants": ("f1",), "sent": 3},
            [Uns("f2", "s1", 3)],
            id="unsubscribe keeps obligations of other filters",
        ),
    ],
)
def test_client_messages_have_sequence_numbers_only_in_timestamped_protocols(
    before, act, after, sends
):
    assert act(before, TIMED) == (replace(before, **after), tuple(sends))
    assert act(replace(before, sent=0), PLAIN) == (
        replace(before, **{**after, "sent": 0}),
        tuple(map(unnumbered, sends)),
    )


def test_client_messages_omit_the_subscriber_id_if_routing_tables_do():
    assert clients.subscriptions(NEW, ("f1",), ("f3",), NAMELESS) == (
        NEW,
        (Sub("f1", ""), Uns("f3", "")),
    )


def test_detached_client_remembers_its_broker():
    p: Any = Publisher("p1", "b1", True, ("e1",))
    assert clients.detach(HOME) == KNOWN
    assert clients.detach_publisher(p) == replace(p, attached=False)
    assert clients.attach_publisher(replace(p, attached=False), "b2") == replace(p, broker="b2")


def test_client_migration_message_names_the_most_recent_broker():
    moved = clients.attach(KNOWN, "b2", TIMED).subscriber
    assert clients.attach(clients.detach(moved), "b3", TIMED).sends == (Mig("s1", "b2", 4),)


def test_resubscribing_does_not_restore_cancelled_delivery_obligations():
    unsubscribed = clients.unsubscribe(replace(HOME, owed=("e1",)), "f1", TIMED).subscriber
    assert unsubscribed.owed == ()
    assert clients.subscribe(unsubscribed, "f1", TIMED).subscriber.owed == ()


@pytest.mark.parametrize(
    ("repeats_uns", "asked", "listed", "sends"),
    [
        (True, ("f1", "f2"), (), (Uns("f1", "s1", 3),)),
        (True, ("f1", "f2"), ("f2",), (Uns("f2", "s1", 3),)),
        (True, (), (), ()),
        (False, ("f1", "f2"), (), ()),
    ],
    ids=["repeats", "has an obsolete filter", "never subscribed", "published protocols"],
)
def test_answer_of_a_subscriber_without_filters(repeats_uns, asked, listed, sends) -> None:
    subscriber = replace(HOME, wants=(), asked=asked)
    rules = replace(TIMED, repeats_uns=repeats_uns)
    assert clients.on_filters(subscriber, Filters(listed), rules).sends == sends


LISTING = replace(TIMED, lists_filters=True)


def test_each_sub_and_uns_lists_the_other_filters_except_the_first_messages() -> None:
    first = clients.attach(NEW, "b1", LISTING)
    assert first.sends == (Sub("f1", "s1", 1), Sub("f2", "s1", 2))
    assert first.subscriber.last_filter_change == 0
    later = clients.on_filters(HOME, Filters(("f2", "f3"), t=2), LISTING)
    assert later.sends == (
        Sub("f1", "s1", 3, others=("f2",)),
        Uns("f3", "s1", 4, others=("f1", "f2")),
    )
    assert later.subscriber.last_filter_change == 4


@pytest.mark.parametrize(("version", "repeats"), [(0, False), (3, True), (4, False), (5, False)])
def test_subscriber_repeats_a_sub_if_the_right_filters_have_an_old_version(version, repeats):
    s = replace(HOME, sent=5, last_filter_change=4)
    reaction = clients.on_filters(s, Filters(("f1", "f2"), t=version), LISTING)
    assert reaction.sends == ((Sub("f1", "s1", 6, others=("f2",)),) if repeats else ())


def test_filters_of_a_variants_own_message_need_no_version() -> None:
    message: Any = SimpleNamespace(filters=("f1", "f2"))
    assert clients.on_filters(HOME, message, TIMED).sends == ()
