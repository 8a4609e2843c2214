"""Scenario semantics: initial states, clients, losses, budgets and delivery obligations."""

from __future__ import annotations

import random
from functools import cache
from typing import Any

import networkx as nx
import pytest

from roamcheck import check, load
from roamcheck.checker.papers.config import unsupported_moves
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.interface import Model, State, StepKind, fire
from roamcheck.model.papers.build import is_budget_spent
from roamcheck.spec.messages import Filters, Mig, Rep, Sub, Uns
from roamcheck.spec.protocols import PROTOCOLS
from support.footprints import enabled, walk
from support.ideal_world import ideal_config
from support.runs import E1, E2, FOR_S1, S1_AT_B3, Run, merging, without_rests
from support.tables import sample

# ---- the start -----------------------------------------------------------------------------------


def test_converged_initial_state_has_flooded_routes_and_timestamps():
    run = Run(subscribers={"s1": {"at": "b3", "filters": ["f1", "f2"]}})
    assert (run["s1"].sent, run["s1"].attached, run["s1"].broker) == (2, True, "b3")
    assert {b: dict(run[b].timestamps) for b in ("b1", "b2", "b3")} == {
        "b1": {"s1": (2, 3)},
        "b2": {"s1": (2, 2)},
        "b3": {"s1": (2, 1)},
    }
    for b, hop in (("b1", "b2"), ("b2", "b3"), ("b3", "s1")):
        assert run[b].routing == (("f1", hop, "s1"), ("f2", hop, "s1"))
    assert run.quiescent
    assert run["b3"].subscribers == ("s1",)
    assert run["b1"].publishers == ("p1",)


def test_flooding_initial_subscriptions_reaches_the_precomputed_converged_state():
    for protocol in PROTOCOLS:
        for links in ("queued", "instant"):
            options = {
                "subscribers": {"s1": {"at": "b3", "filters": ["f1", "f2"]}},
                "protocol": protocol,
                "assume": {"client-links": links},
            }
            flooded, settled = Run(**options, start="none").settle(), Run(**options)
            assert [*map(without_rests, flooded.state)] == [*map(without_rests, settled.state)]


def test_initial_subscription_spreads_only_within_its_connected_component():
    run = Run([["b1", "b2"], ["b3", "b4"]], leaders=("b1", "b4"))
    assert run["b4"].routing == (("f1", "b3", "s1"),)
    assert (run["b1"].routing, run["b1"].timestamps) == ((), ())


@pytest.mark.parametrize("protocol", ["phoenix", "modular-2016"])
def test_initial_state_has_no_timestamps_if_the_protocol_has_none(protocol):
    run = Run(protocol=protocol)
    assert (run["s1"].sent, run["b1"].timestamps, run["b1"].routing) == (
        0,
        (),
        (("f1", "b2", "s1"),),
    )


def test_simple_routing_entries_have_no_subscriber():
    assert Run(protocol="simple-routing")["b1"].routing == (("f1", "b2", ""),)


def test_initial_broker_parents_point_towards_the_tree_root():
    run = Run([["b1", "b2"], ["b2", "b3"], ["b4", "b5"]], leaders=("b2", "b5"))
    assert dict(run["(overlay)"].parents) == {
        "b1": "b2",
        "b2": None,
        "b3": "b2",
        "b4": "b5",
        "b5": None,
    }


def test_unconverged_initial_state_has_subscriptions_in_flight():
    run = Run(subscribers={"s1": {"at": "b3", "filters": ["f1", "f2"]}}, start="none")
    assert run.in_flight() == {"s1→b3": (Sub("f1", "s1", 1, 0), Sub("f2", "s1", 2, 0))}
    assert (run["s1"].sent, run["b3"].routing, run.quiescent) == (2, (), False)


def test_initial_subscription_on_a_synchronous_link_reaches_the_clients_broker():
    run = Run(start="none", assume={"client-links": "instant"})
    assert run.in_flight() == {"b3→b2": (Sub("f1", "s1", 1, 1),)}
    assert run["b3"].stamp("s1") == (1, 1)


# ---- clients -------------------------------------------------------------------------------------

NOWHERE = {"s1": {"filters": ["f1", "f2"]}}


def test_client_subscribes_on_first_attach_and_announces_migration_on_later_ones():
    run = Run(
        subscribers=NOWHERE,
        moves=("a: attach s1 b1", "b: detach s1 after a", "c: attach s1 b2 after b"),
    )
    assert (run["s1"].attached, run["s1"].broker) == (False, None)
    run.do("attach s1 b1")
    assert run["s1→b1"] == (Sub("f1", "s1", 1, 0), Sub("f2", "s1", 2, 0))
    assert run["b1"].subscribers == ("s1",)
    run.settle().do("detach s1")
    assert (run["s1"].attached, run["s1"].broker, run["b1"].subscribers) == (False, "b1", ())
    run.do("attach s1 b2")
    assert run["s1→b2"] == (Mig("s1", "b1", 3, 0),)
    assert (run["s1"].sent, run["s1"].broker) == (3, "b2")


def test_client_reattaching_to_the_same_broker_names_it_in_the_migration_message():
    run = Run(moves=("a: detach s1", "b: attach s1 b3 after a")).do("detach s1", "attach s1 b3")
    assert run["s1→b3"] == (Mig("s1", "b3", 2, 0),)


def test_client_migration_message_has_no_sequence_number_without_timestamps():
    run = Run(moves=("a: detach s1", "b: attach s1 b1 after a"), protocol="phoenix").do(
        "detach s1", "attach s1 b1"
    )
    assert run["s1→b1"] == (Mig("s1", "b3", 0, 0),)


def test_subscriber_without_filters_sends_only_a_migration_message():
    run = Run(
        subscribers={"s1": {"filters": []}},
        moves=("a: attach s1 b1", "b: detach s1 after a", "c: attach s1 b2 after b"),
    )
    run.do("attach s1 b1")
    assert run.in_flight() == {}
    assert run.do("detach s1", "attach s1 b2")["s1→b2"] == (Mig("s1", "b1", 1, 0),)


def test_only_sent_messages_advance_the_sequence_number():
    moves = (
        "a: subscribe s1 f2",
        "b: unsubscribe s1 f1 after a",
        "c: detach s1 after b",
        "d: subscribe s1 f1 after c",
        "e: attach s1 b3 after d",
    )
    run = Run(moves=moves).do("subscribe s1 f2", "unsubscribe s1 f1")
    assert run["s1→b3"] == (Sub("f2", "s1", 2, 0), Uns("f1", "s1", 3, 0))
    run.do("detach s1", "subscribe s1 f1")
    assert (run["s1"].wants, run["s1"].sent, run.in_flight()) == (("f1", "f2"), 3, {})
    assert run.do("attach s1 b3")["s1→b3"] == (Mig("s1", "b3", 4, 0),)


def test_subscriber_reconciles_its_subscriptions_with_the_brokers_filter_list():
    moves = (
        "a: detach s1",
        "b: subscribe s1 f2 after a",
        "c: unsubscribe s1 f1 after b",
        "d: attach s1 b2 after c",
    )
    run = Run(moves=moves).do(
        "detach s1", "subscribe s1 f2", "unsubscribe s1 f1", "attach s1 b2", "deliver s1 b2"
    )
    assert run["b2→s1"] == (Filters(("f1",)),)
    run.do("deliver b2 s1")
    assert run["s1→b2"] == (Sub("f2", "s1", 3, 0), Uns("f1", "s1", 4, 0))
    run.settle()
    assert [run[b].filters("s1") for b in ("b1", "b2", "b3")] == [("f2",)] * 3
    assert (run["s1"].wants, run["s1"].asked) == (("f2",), ("f1", "f2"))


def test_attach_over_a_synchronous_link_completes_the_handshake_in_one_step():
    moves = ("a: detach s1", "b: subscribe s1 f2 after a", "c: attach s1 b2 after b")
    run = Run(moves=moves, assume={"client-links": "instant"}).do(
        "detach s1", "subscribe s1 f2", "attach s1 b2"
    )
    assert run["b2"].filters("s1") == ("f1", "f2")
    assert run["s1"].sent == 3  # MIG, then SUB in answer to FILTERS
    assert run["b2→b1"] == (Sub("f2", "s1", 3, 1),)
    assert run["b2→b3"] == (Mig("s1", "b3", 2, 1), Sub("f2", "s1", 3, 1))


def test_client_actions_are_enabled_only_in_the_right_attachment_state():
    run = Run(moves=("a: attach s1 b1", "b: detach s1", "c: attach p1 b2", "d: detach p1"))
    assert (run.refused("attach s1"), run.refused("attach p1")) == (
        "s1 is detached",
        "p1 is detached",
    )
    run = Run(
        subscribers=NOWHERE,
        publishers={"p1": {}},
        moves=("b: detach s1", "d: detach p1", "e: publish e1"),
    )
    assert (run.refused("detach s1"), run.refused("detach p1"), run.refused("publish")) == (
        "s1 is attached",
        "p1 is attached",
        "p1 is attached",
    )


def test_redundant_subscribe_and_unsubscribe_are_disabled():
    run = Run(moves=("a: subscribe s1 f1", "b: unsubscribe s1 f2"))
    assert (run.refused("subscribe"), run.refused("unsubscribe")) == (
        "s1 does not want f1",
        "s1 wants f2",
    )


def test_subscriber_records_events_in_order():
    run = (
        Run(moves=("a: publish e1", "b: publish e2 after a"))
        .do("publish p1 e1", "publish p1 e2")
        .settle()
    )
    assert run["s1"].received == ("e1", "e2")
    assert run["p1"].published == ("e1", "e2")


def test_detaching_publisher_loses_its_messages_in_flight():
    run = Run(moves=("a: publish e1", "b: detach p1", "c: attach p1 b2", "d: publish e2")).do(
        "publish p1 e1"
    )
    assert run.in_flight() == {"p1→b1": (E1,)}
    run.do("detach p1")
    assert (run.in_flight(), run["b1"].publishers) == ({}, ())
    run.do("attach p1 b2", "publish p1 e2")
    assert (run.in_flight(), run["b2"].publishers) == ({"p1→b2": (E2,)}, ("p1",))


# ---- radio ---------------------------------------------------------------------------------------


def test_reliable_radio_has_no_loss_steps():
    assert not [
        s
        for s in Run(moves=("a: publish e1",), free={"losses": 1}).model.steps
        if s.kind is StepKind.LOSS
    ]


def radio(**assume: Any) -> Run:
    return Run(moves=("a: publish e1", "b: publish e2"), free={"losses": 1}, assume=assume).do(
        "publish p1 e1", "deliver p1 b1"
    )


def test_silent_loss_drops_a_channels_first_message_and_spends_the_loss_budget():
    run = radio(radio="silent").do("publish p1 e2", "deliver p1 b1")
    assert run["b1→b2"] == FOR_S1
    run.do("lose b1 b2")
    assert (run["b1→b2"], run["b1"].queues) == (FOR_S1[1:], ())
    assert (run.refused("lose b1 b2"), run.offered("lose")) == (
        "free losses remain",
        [],
    )


def test_detected_loss_returns_the_message_to_its_sender():
    run = radio(radio="detected").do("lose b1 b2")
    assert (run["b1→b2"], run["b1"].queue("s1")) == ((), ("e1",))
    run = radio(radio="detected", bounce="later").do("lose b1 b2")
    assert (run["returned b1→b2"], run["b1"].queues) == (FOR_S1[:1], ())
    assert run.do("return b2 b1")["b1"].queue("s1") == ("e1",)


def test_detected_loss_returns_the_message_even_if_disconnects_drop_messages():
    assert radio(**{"radio": "detected", "in-flight": "lost"}).do("lose b1 b2")["b1"].queue(
        "s1"
    ) == ("e1",)


def test_amended_protocol_resends_a_message_after_a_detected_loss():
    run = Run(
        moves=("a: publish e1",),
        free={"losses": 1},
        assume={"radio": "detected"},
        readings="amended",
    )
    assert run.do("publish p1 e1", "deliver p1 b1", "lose b1 b2")["b1→b2"] == (Rep("e1", "s1"),)


def test_a_publisher_does_not_learn_of_a_loss():
    run = Run(moves=("a: publish e1",), free={"losses": 1}, assume={"radio": "detected"}).do(
        "publish p1 e1", "lose p1 b1"
    )
    assert (run.quiescent, run["b1"].queues, run["s1"].owed) == (True, (), ())


def test_only_message_kinds_declared_lossy_can_be_lost():
    assert radio(radio="silent", lossy=["SUB", "REP"]).refused("lose b1 b2") == "PUB may be lost"
    assert radio(radio="silent", lossy=["PUB"]).offered("lose") == ["lose b1 b2"]


def test_environment_counts_as_finished_even_with_loss_budget_left():
    run = radio(radio="silent")
    assert not run.spent
    assert run.do("publish p1 e2").spent


# ---- client links: queued and instant ------------------------------------------------------------


def test_synchronous_client_links_deliver_without_channels():
    run = Run(
        [["b1", "b2"]],
        {"s1": {"at": "b1", "filters": ["f1"]}},
        ("a: publish e1",),
        assume={"client-links": "instant"},
    ).do("publish p1 e1")
    assert (run["s1"].received, run["s1"].owed, run.quiescent) == (("e1",), ("e1",), True)
    assert not [
        spec.name
        for spec in run.model.layout.slots
        if "→" in spec.name and ("s1" in spec.name or "p1" in spec.name)
    ]


AGREE = [
    "overlap-queue",
    "broker-migration",
    "broker-migration-publish",
    "broker-migration-far",
    "child-above-parent",
    "merge-reroot",
    "client-then-broker",
    "client-there-and-back",
    "client-migration-publish",
    "shared-filter-unsubscribe",
    "filters-change-while-away",
    "crash-durable",
    "crash-volatile",
    "publisher-roams",
    "late-joiner",
]


@cache
def states_and_violations(scenario: str, links: str, readings: str) -> tuple[int, frozenset[str]]:
    result = check(
        load(scenario, readings=readings, world="ideal", assumptions={"client-links": links})
    )
    return result.stats.states, frozenset(
        name for name, v in result.verdicts.items() if isinstance(v, Violated)
    )


@pytest.mark.parametrize("readings", ["printed", "amended"])
@pytest.mark.parametrize("scenario", AGREE)
def test_synchronous_client_links_keep_the_verdicts_and_add_no_states(scenario, readings):
    queued, instant = (
        states_and_violations(scenario, "queued", readings),
        states_and_violations(scenario, "instant", readings),
    )
    assert instant[0] <= queued[0]
    assert instant[1] == queued[1]


@pytest.mark.parametrize(
    ("scenario", "name"),
    [
        ("overlap-queue", "no-duplicate"),
        ("broker-migration-far", "routing-converged"),
        ("child-above-parent", "eventual-quiescence"),
    ],
)
def test_known_protocol_bugs_are_found_with_queued_and_synchronous_client_links(scenario, name):
    assert name in states_and_violations(scenario, "queued", "printed")[1]
    assert name in states_and_violations(scenario, "instant", "printed")[1]


# ---- free budgets, quiescence, spent -------------------------------------------------------------


def test_reattach_after_an_unscripted_detach_is_optional_and_spends_no_budget():
    run = Run(
        subscribers={**S1_AT_B3, "s2": {"at": "b1", "filters": ["f1"]}}, free={"client-moves": 1}
    )
    assert run.offered() == ["detach s1", "detach s2"]
    assert not run.spent
    run.do("detach s1")
    assert run.offered() == ["attach s1 b1", "attach s1 b2", "attach s1 b3"]
    assert run.spent
    assert run.refused("detach s2") == "free client-moves remain"
    run.do("attach s1 b1").settle()
    assert (run.offered(), run.spent) == ([], True)


def test_unscripted_client_attach_requires_an_earlier_unscripted_detach():
    run = Run(
        subscribers={"s1": {"filters": ["f1"]}},
        moves=("x: crash b3 durable",),
        free={"client-moves": 1},
    )
    assert run.refused("attach s1 b1") == "s1 is on a free client move"


def test_scripted_attach_completes_an_unscripted_client_migration():
    run = Run(moves=("a: attach s1 b2", "b: detach s1 after a"), free={"client-moves": 1})
    free = next(
        step
        for step in run.model.steps
        if step.action == "detach" and "move" not in dict(step.arguments)
    )
    run.state = fire(run.model, free, run.state)
    run.do("attach s1 b2 a", "detach s1 b")
    assert run.offered("attach") == []


def test_each_budget_for_unscripted_actions_limits_only_its_own_kind():
    free = {"publish": 2, "link-failures": 1, "merges": 1, "crashes": 1, "volatile-crashes": 1}
    run = Run(free=free)
    assert len(run.offered("publish")) == 4
    run.do("publish p1 e1").settle()
    assert run.refused("publish p1 e1") == "e1 has not been published yet"
    run.do("publish p1 e3").settle()
    assert run.offered("publish") == []
    assert run.offered("link-down") == ["link-down b1–b2", "link-down b2–b3"]
    run.do("link-down b1–b2")
    assert run.offered("link-down") == []
    assert len(run.offered("merge")) == 4  # b1 with b2 or b3, either way round
    run.do("merge b2 b1").settle()
    assert run.offered("merge") == []
    run.do("crash b1 durable")
    assert {text.split()[2] for text in run.offered("crash")} == {"volatile"}
    assert not run.spent
    run.do("crash b3 volatile")
    assert (run.offered("crash"), run.spent) == ([], True)


def test_unscripted_publish_skips_events_that_the_script_publishes():
    run = Run(moves=("a: publish e1",), free={"publish": 9})
    assert run.offered("publish") == [
        "publish p1 e1 a",
        "publish p1 e2",
        "publish p1 e3",
        "publish p1 e4",
    ]
    assert run["(environment)"].remaining("publish") == 3  # no more than there are events


def test_scripted_actions_fire_once_after_their_predecessors():
    run = Run(moves=("a: publish e1", "b: publish e2", "c: detach s1 after a, b"))
    assert run.refused("detach s1") == "c comes after a, b"
    run.do("publish p1 e2")
    assert run.refused("detach s1") == "c comes after a"
    run.do("publish p1 e1")
    assert run.refused("publish p1 e1") == "a has not fired yet"
    assert not run.spent
    run.do("detach s1")
    assert run.spent


def test_action_awaiting_quiescence_waits_for_messages_returns_and_rerooting():
    run = Run(moves=("a: publish e1", "b: detach s1 when quiescent")).do("publish p1 e1")
    assert run.refused("detach s1") == "the network is quiescent"
    run.settle().do("detach s1")
    run = Run(
        moves=("a: publish e1", "b: detach s1", "c: attach s1 b1 after b when quiescent"),
        assume={"bounce": "later"},
    )
    run.do("publish p1 e1", "deliver p1 b1", "deliver b1 b2", "deliver b2 b3", "detach s1")
    assert (run.in_flight(), run.refused("attach s1")) == (
        {"returned b3→s1": FOR_S1[:1]},
        "the network is quiescent",
    )
    run.do("return s1 b3", "attach s1")
    run = merging("z: detach s1 when quiescent", reading={"reroot": "joiner-only"}).do(
        "merge b6 b2", "turn b5", "deliver b6 b2"
    )
    for text in run.offered("deliver"):
        run.do(text)
    assert run.refused("detach s1") == "the network is quiescent"
    run.settle().do("detach s1")


def test_environment_and_loss_steps_do_not_prevent_quiescence():
    run = Run(moves=("a: publish e1",), free={"losses": 1}, assume={"radio": "silent"})
    assert run.quiescent
    assert not run.spent
    kinds = {step.action: step.kind for step in run.model.steps}
    assert kinds == {
        "deliver": StepKind.PROTOCOL,
        "turn": StepKind.PROTOCOL,
        "publish": StepKind.ENVIRONMENT,
        "lose": StepKind.LOSS,
    }


# ---- supported moves -----------------------------------------------------------------------------

KNOWN = [
    (
        "simple-routing",
        (
            (
                "a: publish e1",
                "b: subscribe s1 f2",
                "c: unsubscribe s1 f1",
                "d: detach p1",
                "e: attach p1 b2",
            ),
            {"publish": 1},
        ),
        (),
    ),
    ("simple-routing", (("b: detach s1", "c: attach s1 b2"), {}), ("detach", "attach")),
    ("simple-routing", ((), {"client-moves": 1}), ("detach",)),
    ("phoenix", (("b: detach s1", "c: attach s1 b2"), {"client-moves": 1}), ()),
    (
        "phoenix",
        (("a: link-down b1 b2", "b: migrate b2 b1", "c: crash b2 durable"), {}),
        ("link-down", "migrate", "crash"),
    ),
    (
        "phoenix-2016",
        ((), {"link-failures": 1, "broker-moves": 1, "merges": 1, "volatile-crashes": 1}),
        ("link-down", "migrate", "merge", "crash"),
    ),
    (
        "modular-2016",
        (
            (),
            {
                "link-failures": 1,
                "broker-moves": 1,
                "merges": 1,
                "volatile-crashes": 1,
                "crashes": 1,
            },
        ),
        (),
    ),
]


@pytest.mark.parametrize(("protocol", "scenario_moves", "unknown"), KNOWN)
def test_scenario_with_actions_the_protocol_lacks_is_not_applicable(
    protocol, scenario_moves, unknown
):
    moves, free = scenario_moves
    data = Run(moves=moves, free=free).layout.scenario
    assert unsupported_moves(data, PROTOCOLS[protocol]) == unknown
    reason = ideal_config(data, protocol=protocol).why_not_applicable()
    assert reason == (f"{protocol} does not support {', '.join(unknown)}" if unknown else None)


# ---- delivery obligations ------------------------------------------------------------------------


def test_routing_table_of_the_publishers_broker_decides_who_must_get_an_event():
    subscribers = {**S1_AT_B3, "s2": {"at": "b1", "filters": ["f2"]}, "s3": {"filters": ["f1"]}}
    run = Run(subscribers=subscribers, moves=("a: publish e1",)).do("publish p1 e1")
    assert [run[s].owed for s in ("s1", "s2", "s3")] == [(), (), ()]
    run.do("deliver p1 b1")
    # s2 does not match; s3 wants it, and b1 does not know
    assert [run[s].owed for s in ("s1", "s2", "s3")] == [("e1",), (), ()]
    run.settle()
    assert [run[s].owed for s in ("s1", "s2", "s3")] == [("e1",), (), ()]


def test_intermediate_brokers_create_no_delivery_obligation():
    run = Run(moves=("a: publish e3", "b: subscribe s1 f2")).do(
        "publish p1 e3", "subscribe s1", "deliver s1 b3", "deliver b3 b2", "deliver p1 b1"
    )
    assert run["b2"].filters("s1") == ("f1", "f2")
    assert run.settle()["s1"].owed == ()


def test_delivery_obligation_covers_a_detached_subscriber():
    run = Run(moves=("a: detach s1", "b: publish e1")).do(
        "detach s1", "publish p1 e1", "deliver p1 b1"
    )
    assert run["s1"].owed == ("e1",)


def test_unsubscribe_cancels_delivery_obligations():
    run = Run(moves=("a: unsubscribe s1 f1", "b: publish e1", "c: publish e2")).do(
        "publish p1 e2", "deliver p1 b1"
    )
    assert run["s1"].owed == ("e2",)
    run.do("unsubscribe s1")
    assert run["s1"].owed == ()
    run.do("publish p1 e1", "deliver p1 b1")
    assert run["b1"].filters("s1") == ("f1",)
    assert run["s1"].owed == ()


def test_delivery_obligation_remains_while_another_filter_matches():
    run = Run(
        subscribers={"s1": {"at": "b3", "filters": ["f1", "f2"]}},
        moves=("a: unsubscribe s1 f1", "b: publish e4", "c: publish e1"),
    )
    run.do("publish p1 e4", "publish p1 e1", "deliver p1 b1", "deliver p1 b1")
    assert run["s1"].owed == ("e1", "e4")
    assert run.do("unsubscribe s1")["s1"].owed == ("e4",)


def test_simple_routing_must_deliver_events_for_filters_the_broker_knows():
    subscribers = {**S1_AT_B3, "s2": {"at": "b1", "filters": ["f2"]}, "s3": {"filters": ["f1"]}}
    run = Run(
        subscribers=subscribers, moves=("a: publish e4", "b: publish e1"), protocol="simple-routing"
    ).do("publish p1 e4", "deliver p1 b1")
    assert [run[s].owed for s in ("s1", "s2", "s3")] == [("e4",), ("e4",), ("e4",)]
    run = Run(subscribers=NOWHERE, moves=("a: publish e1",), protocol="simple-routing").do(
        "publish p1 e1", "deliver p1 b1"
    )
    assert run["s1"].owed == ()


def test_simple_routing_need_not_deliver_events_for_unknown_filters():
    """e4 matches f1 and f2, but the subscription of s2 to f2 has not reached b1 yet."""
    moves = ("a: publish e4", "b: subscribe s2 f2")
    run = Run(
        subscribers={**S1_AT_B3, "s2": {"at": "b3", "filters": []}},
        moves=moves,
        protocol="simple-routing",
    )
    run.do("subscribe s2 f2", "publish p1 e4", "deliver p1 b1")
    assert [run[s].owed for s in ("s1", "s2")] == [("e4",), ()]


def test_a_failed_send_is_lost_where_there_are_no_queues():
    run = Run(
        [["b1", "b2"]],
        {"s1": {"at": "b1", "filters": ["f1"]}},
        ("a: detach s1", "b: publish e1"),
        protocol="phoenix-2016",
    )
    run.do("detach s1", "publish p1 e1", "deliver p1 b1")
    assert (run.quiescent, run["b1"].queues, run["s1"].owed) == (True, (), ("e1",))


# ---- invariants along random walks ---------------------------------------------------------------

WALKS = [
    "free-merge",
    "free-cut-and-merge",
    "free-crash",
    "free-star",
    "publisher-roams",
    "crash-volatile",
    "merge-reroot",
    "figure-1b-concurrent",
]


@cache
def sample_states(scenario: str, links: str) -> tuple[Any, Model, tuple[State, ...]]:
    config = ideal_config(
        load_scenario(scenario), assumptions={"client-links": links, "bounce": "later"}
    )
    model = config.model()
    return (
        config.layout(),
        model,
        tuple(walk(model, seed=random.Random(scenario).randrange(1000), states=60)),
    )


@pytest.mark.parametrize("links", ["queued", "instant"])
@pytest.mark.parametrize("scenario", sample(WALKS, rows=13))
def test_overlay_stays_a_forest_consistent_with_nodes_and_channels(scenario, links):
    layout, _, states = sample_states(scenario, links)
    for state in states:
        overlay, brokers = (
            state[layout.overlay],
            {b: state[slot] for b, slot in layout.broker.items()},
        )
        assert not overlay.links or nx.is_forest(nx.Graph(overlay.links))
        assert {b: i.neighbours for b, i in brokers.items()} == {
            b: overlay.neighbours(b) for b in brokers
        }
        for kind, slots in (("subscribers", layout.subscriber), ("publishers", layout.publisher)):
            clients = {c: state[slot] for c, slot in slots.items()}
            attached = {
                c: [b for b, i in brokers.items() if c in getattr(i, kind)] for c in clients
            }
            assert attached == {
                c: [client.broker] if client.attached else [] for c, client in clients.items()
            }
        for (u, v), slot in layout.channel.items():
            broker, other = (u, v) if u in brokers else (v, u)
            assert not state[slot] or brokers[broker].is_up(other)


@pytest.mark.parametrize("links", ["queued", "instant"])
@pytest.mark.parametrize("scenario", WALKS)
def test_quiescence_and_budget_exhaustion_agree_with_the_enabled_steps(scenario, links):
    layout, model, states = sample_states(scenario, links)
    assert any(map(model.quiescent, states))
    for state in states:
        kinds = {step.kind for step, _ in enabled(model, state)}
        assert model.quiescent(state) == (StepKind.PROTOCOL not in kinds)
        if is_budget_spent(layout, (state[layout.budget],)):
            assert all(
                step.action == "attach"
                for step, _ in enabled(model, state)
                if step.kind is StepKind.ENVIRONMENT
            )
