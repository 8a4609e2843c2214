"""The state changes and sends of each handler of RP16 Algorithms 1–3.

Broker b1 has the neighbours b2 and b3, and the attached subscriber s1.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.baselines import rp16_alg1_static as static
from roamcheck.spec.baselines import rp16_alg2_dynamic_clients as clients
from roamcheck.spec.baselines import rp16_alg3_dynamic_brokers as brokers
from roamcheck.spec.messages import BmigModular, Btab, Entry, Filters, Fmig, Mig, Pub, Sub, Uns
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send

MATCHING: Any = {"e1": frozenset({"f1"}), "e2": frozenset({"f1", "f2"}), "e3": frozenset()}
RULES = Rules(PRINTED, MATCHING, timestamps=False, queues=False)
NAMELESS = replace(RULES, names_subscribers=False)
B: Any = Broker("b1", ("b2", "b3"), ("s1",), ("p1",))


def entries(text: str) -> Any:
    """R_i from "f1 b2 s1, …"; from "f1 b2, …" where tables name no subscriber."""
    return tuple(sorted(Entry(*[*entry.split(), ""][:3]) for entry in text.split(", ") if entry))


def assert_reaction(
    handler: Any, rules: Rules, table: str, z: str, m: Any, after: str, sends: list[tuple[str, Any]]
) -> None:
    i = replace(B, routing=entries(table))
    assert handler(i, z, m, rules) == Reaction(
        replace(i, routing=entries(after)), tuple(Send(*send) for send in sends)
    )


# ---- Algorithm 1 ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("table", "z", "after", "to"),
    [
        pytest.param("", "b2", "f1 b2", ["b3"], id="new"),
        pytest.param("f1 b3", "b2", "f1 b2, f1 b3", ["b3"], id="second interface"),
        pytest.param("f1 b2", "b2", "f1 b2", ["b3"], id="duplicate is still forwarded"),
        pytest.param("", "s1", "f1 s1", ["b2", "b3"], id="from a client"),
    ],
)
def test_static_routing_stores_and_floods_a_subscription(table, z, after, to):
    """Pseudocode lines 1–4."""
    assert_reaction(
        static.on_sub, NAMELESS, table, z, Sub("f1", ""), after, [(b, Sub("f1", "")) for b in to]
    )


@pytest.mark.parametrize(
    ("table", "z", "after", "to"),
    [
        pytest.param("f1 b2, f2 b2", "b2", "f2 b2", ["b3"], id="other filters are kept"),
        pytest.param("f1 b2, f1 b3", "b2", "f1 b3", ["b3"], id="other interfaces are kept"),
        pytest.param("f1 b3", "b2", "f1 b3", ["b3"], id="unknown entry is still forwarded"),
        pytest.param("f1 s1", "s1", "", ["b2", "b3"], id="from a client"),
    ],
)
def test_static_routing_removes_the_senders_route_on_unsubscribe(table, z, after, to):
    """Pseudocode lines 5–8."""
    assert_reaction(
        static.on_uns, NAMELESS, table, z, Uns("f1", ""), after, [(b, Uns("f1", "")) for b in to]
    )


PUBS = [  # table with subscribers, sender, event, to
    pytest.param(
        "f1 b2 s2, f1 b3 s3, f1 s1 s1",
        "p1",
        "e1",
        ["b2", "b3", "s1"],
        id="to every matching interface",
    ),
    pytest.param("f1 b2 s2, f1 b3 s3", "b2", "e1", ["b3"], id="not to the sender"),
    pytest.param(
        "f1 b2 s2, f2 b2 s2, f1 b2 s3", "p1", "e2", ["b2"], id="once, however many entries match"
    ),
    pytest.param("f1 b2 s2, f2 b3 s3", "p1", "e1", ["b2"], id="only matching filters"),
    pytest.param("f1 b2 s2", "p1", "e3", [], id="no match"),
    pytest.param(
        "f1 b9 s2, f1 s9 s9",
        "p1",
        "e1",
        ["b9", "s9"],
        id="down interface is not queued for",
    ),
]


@pytest.mark.parametrize(("table", "z", "e", "to"), PUBS)
def test_static_routing_forwards_an_event_once_per_link(table, z, e, to):
    """Pseudocode lines 9–15."""
    nameless = ", ".join(dict.fromkeys(" ".join(entry.split()[:2]) for entry in table.split(", ")))
    assert_reaction(
        static.on_pub, NAMELESS, nameless, z, Pub(e), nameless, [(y, Pub(e)) for y in to]
    )


# ---- Algorithm 2 ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("table", "z", "after", "to"),
    [
        pytest.param("", "b2", "f1 b2 s2", ["b3"], id="new"),
        pytest.param(
            "f1 b3 s2",
            "b2",
            "f1 b3 s2",
            ["b3"],
            id="existing entry keeps its next hop",
        ),
        pytest.param(
            "f1 b3 s3, f2 b3 s2",
            "b2",
            "f1 b2 s2, f1 b3 s3, f2 b3 s2",
            ["b3"],
            id="other filter or subscriber",
        ),
    ],
)
def test_dynamic_routing_stores_a_subscription_once_and_floods_it(table, z, after, to):
    """Pseudocode lines 1–5."""
    assert_reaction(
        clients.on_sub, RULES, table, z, Sub("f1", "s2"), after, [(b, Sub("f1", "s2")) for b in to]
    )


@pytest.mark.parametrize(
    ("table", "z", "after", "to"),
    [
        pytest.param(
            "f1 b2 s2, f1 b3 s3, f2 b2 s2",
            "b2",
            "f1 b3 s3, f2 b2 s2",
            ["b3"],
            id="other entries are kept",
        ),
        pytest.param("f1 b3 s2", "b2", "", ["b3"], id="entry with another next hop"),
        pytest.param("f2 b3 s2", "b2", "f2 b3 s2", ["b3"], id="unknown entry is still forwarded"),
    ],
)
def test_dynamic_routing_removes_a_route_with_any_next_hop_on_unsubscribe(table, z, after, to):
    """Pseudocode lines 6–10."""
    assert_reaction(
        clients.on_uns, RULES, table, z, Uns("f1", "s2"), after, [(b, Uns("f1", "s2")) for b in to]
    )


@pytest.mark.parametrize(("table", "z", "e", "to"), PUBS)
def test_dynamic_routing_forwards_an_event_once_per_link(table, z, e, to):
    """Pseudocode lines 11–17."""
    assert_reaction(clients.on_pub, RULES, table, z, Pub(e), table, [(y, Pub(e)) for y in to])


@pytest.mark.parametrize(
    ("table", "z", "m", "after", "sends"),
    [
        pytest.param(
            "f1 b3 s2, f2 b3 s2, f1 b3 s3",
            "b2",
            Mig("s2", "b9"),
            "f1 b2 s2, f2 b2 s2, f1 b3 s3",
            [("b3", Mig("s2", "b9"))],
            id="rerouted and forwarded",
        ),
        pytest.param(
            "f1 b3 s2",
            "b2",
            Mig("s2", "b1"),
            "f1 b2 s2",
            [],
            id="stops at the named broker",
        ),
        pytest.param("", "b2", Mig("s2", "b9"), "", [], id="unknown subscriber"),
        pytest.param(
            "f1 b3 s1, f2 b3 s1",
            "s1",
            Mig("s1", "b9"),
            "f1 s1 s1, f2 s1 s1",
            [("s1", Filters(("f1", "f2"))), ("b3", Mig("s1", "b9"))],
            id="from the subscriber: FILTERS first",
        ),
        pytest.param(
            "",
            "s1",
            Mig("s1", "b9"),
            "",
            [("s1", Filters(()))],
            id="from an unknown subscriber",
        ),
        pytest.param(
            "f1 s1 s1",
            "s1",
            Mig("s1", "b1"),
            "f1 s1 s1",
            [("s1", Filters(("f1",)))],
            id="reattached at the same broker",
        ),
        pytest.param(
            "f1 s1 s1",
            "b2",
            Mig("s1", "b9"),
            "f1 b2 s1",
            [],
            id="old next hop is the client",
        ),
    ],
)
def test_client_migration_message_updates_routes_and_is_forwarded(table, z, m, after, sends):
    """Pseudocode lines 18–29."""
    assert_reaction(clients.on_mig, RULES, table, z, m, after, sends)


# ---- Algorithm 3 ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("table", "z", "m", "after", "sends"),
    [
        pytest.param(
            "f1 b3 s2, f2 b3 s3, f1 b3 s4",
            "b2",
            BmigModular(("s2", "s3"), "b9"),
            "f1 b2 s2, f2 b2 s3, f1 b3 s4",
            [("b3", BmigModular(("s2", "s3"), "b9"))],
            id="once to the old next hop",
        ),
        pytest.param(
            "f1 b2 s2",
            "b2",
            BmigModular(("s2",), "b9"),
            "f1 b2 s2",
            [],
            id="not to the sender",
        ),
        pytest.param(
            "f1 b9 s2, f1 s1 s1",
            "b2",
            BmigModular(("s1", "s2"), "b9"),
            "f1 b2 s1, f1 b2 s2",
            [],
            id="not to a client or a down link",
        ),
        pytest.param(
            "f1 b3 s2, f1 b2 s3",
            "b2",
            BmigModular(("s2",), "b2"),
            "f1 b2 s2, f1 b2 s3",
            [("b3", BmigModular(("s2",), "b2")), ("b2", Btab(entries("f1 b2 s2, f1 b2 s3")))],
            id="migrating broker gets the updated table",
        ),
        pytest.param(
            "f1 b3 s2",
            "b2",
            BmigModular((), "b2"),
            "f1 b3 s2",
            [("b2", Btab(entries("f1 b3 s2")))],
            id="migrating broker without subscribers",
        ),
    ],
)
def test_broker_migration_updates_routes_and_is_answered_with_the_routing_table(
    table, z, m, after, sends
):
    """Pseudocode lines 30–39."""
    assert_reaction(brokers.on_bmig, RULES, table, z, m, after, sends)


@pytest.mark.parametrize(
    ("table", "remote", "after", "fixes"),
    [
        pytest.param(
            "f1 s1 s1, f1 b3 s2, f2 b9 s3",
            "f1 b1 s1, f1 b4 s2",
            "f1 s1 s1, f1 b2 s2",
            [],
            id="remote entries are adopted",
        ),
        pytest.param(
            "f1 s1 s1, f2 s1 s1",
            "f2 b1 s1",
            "f1 s1 s1, f2 s1 s1",
            [Sub("f1", "s1")],
            id="SUB for a local-only entry",
        ),
        pytest.param(
            "f1 s1 s1",
            "f1 b1 s1, f2 b1 s1",
            "f1 s1 s1",
            [Uns("f2", "s1")],
            id="UNS for a remote-only entry",
        ),
        pytest.param(
            "f1 s1 s1, f2 s1 s1",
            "f3 b1 s1",
            "f1 s1 s1, f2 s1 s1",
            [Sub("f1", "s1"), Sub("f2", "s1"), Uns("f3", "s1")],
            id="SUBs come before UNSs",
        ),
        pytest.param("f1 b3 s2", "", "", [], id="empty remote table"),
    ],
)
def test_received_routing_table_replaces_routes_to_remote_subscribers(table, remote, after, fixes):
    """Pseudocode lines 40–50."""
    assert_reaction(
        brokers.on_btab,
        RULES,
        table,
        "b2",
        Btab(entries(remote)),
        after,
        [*(("b2", fix) for fix in fixes), ("b3", Fmig())],
    )


def test_routing_table_exchange_treats_a_detached_subscriber_as_remote():
    """Pseudocode lines 41 and 43."""
    table, remote = "f1 s9 s9", "f1 b4 s9, f2 b4 s9"
    assert_reaction(
        brokers.on_btab,
        RULES,
        table,
        "b2",
        Btab(entries(remote)),
        "f1 b2 s9, f2 b2 s9",
        [("b3", Fmig())],
    )


def test_forced_migration_request_triggers_a_broker_migration_message():
    """Pseudocode lines 51 and 52."""
    assert_reaction(
        brokers.on_fmig,
        RULES,
        "f1 s1 s1, f1 s9 s9",
        "b2",
        Fmig(),
        "f1 s1 s1, f1 s9 s9",
        [("b2", BmigModular(("s1",), "b1"))],
    )


def test_migrating_broker_announces_itself_to_its_new_parent():
    i = replace(B, routing=entries("f1 b2 s2"))
    assert brokers.migrate(i, "b2", "b3", RULES) == Reaction(
        i, (Send("b3", BmigModular(("s1",), "b1")),)
    )
