"""The effect of every value of every reading on a broker's behaviour."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import combinations
from typing import Any

import pytest

from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.model.interface import State, fire
from roamcheck.spec.algorithms import (
    alg1_mobile_clients,
    alg2_replay,
    alg4_timestamped_clients,
    alg5_migrate,
    alg6_bmig,
    alg7_consistency,
    returns,
)
from roamcheck.spec.baselines import rp16_alg2_dynamic_clients
from roamcheck.spec.messages import (
    Bmig,
    Bquery,
    Bsub,
    Entry,
    Filters,
    Mig,
    Pub,
    Rep,
    Stamped,
    Sub,
    Timestamp,
    Uns,
)
from roamcheck.spec.protocols import PROTOCOLS, behaviour
from roamcheck.spec.readings import PRINTED, READINGS, Readings
from roamcheck.spec.rules import EndlessStep, Rules
from roamcheck.spec.state import Broker, Send
from support.ideal_world import ideal_config
from support.runs import FAR, TWO, Run

MATCHING: Any = {"e1": frozenset({"f1", "f2"})}


def rules(readings: Readings) -> Rules:
    return Rules(readings, MATCHING)


def broker(
    *,
    up: str = "",
    clients: str = "",
    R: str = "",
    T: dict[str, tuple[int, int]] | None = None,
    Q: dict[str, str] | None = None,
) -> Broker:
    """Build b1 with neighbours `up`, attached `clients` and a table R such as "f1 b2 s1, …"."""
    state: Any = Broker("b1", tuple(up.split()), tuple(clients.split()), ())
    for entry in filter(None, R.split(", ")):
        state = state.with_entry(*entry.split())
    for s, stamp in (T or {}).items():
        state = state.with_stamp(s, *stamp)
    for s, events in (Q or {}).items():
        state = state.with_queue(s, events.split())
    return state


def hops(i: Broker, s: str = "s1") -> tuple[str, ...]:
    return i.next_hops(s)


def sends(reaction: Any) -> list[tuple[str, Any]]:
    return [tuple(send) for send in reaction.sends]


def second_merge_blockers(readings: Readings) -> list[str | None]:
    """Return what blocks a merge: during rerooting, in another component, and after rerooting."""
    links = [*TWO, ["b7", "b8"], ["b9", "c1"]]
    moves = ("m: merge b6 b2", "n: merge b7 b1", "o: merge b9 b8")
    leaders = ("b1", "b3", "b7", "b9")
    run = Run(links, FAR, moves, leaders=leaders, reading={"merges": readings.merges}).do(
        "merge b6 b2"
    )
    return [run.why("merge b7 b1"), run.why("merge b9 b8"), run.settle().why("merge b7 b1")]


def budget_spent_around_loss(readings: Readings) -> list[bool]:
    """Return whether the budget counts as spent before and after the last allowed loss."""
    assume = {"radio": "silent"}
    run = Run(
        moves=("a: publish e1",),
        free={"losses": 1},
        assume=assume,
        reading={"losses-left": readings.losses_left},
    ).do("publish p1 e1")
    return [run.spent, run.do("lose p1 b1").spent]


def mig_targets(handler: Any, i: Broker, z: str, m: Mig, readings: Readings) -> list[str]:
    return [
        send.to for send in handler(i, z, m, rules(readings)).sends if isinstance(send.message, Mig)
    ]


# ---- queue, flush, rep-route ---------------------------------------------------------------------


def queues_with_two_matching_filters(readings: Readings) -> Any:
    i, _ = alg1_mobile_clients.on_pub(
        broker(up="b2", R="f1 s1 s1, f2 s1 s1"), "b2", Pub("e1"), rules(readings)
    )
    return i.queues


def queues_with_two_unreachable_subscribers(readings: Readings) -> Any:
    i, _ = alg1_mobile_clients.on_pub(
        broker(R="f1 b2 s1, f1 b2 s2, f2 b2 s2"), "p1", Pub("e1"), rules(readings)
    )
    return i.queues


def flush_to_down_interface(readings: Readings) -> Any:
    try:
        i, sent = alg2_replay.send_queued_messages(
            broker(Q={"s1": "e1 e2"}), "s1", "b2", rules(readings)
        )
    except EndlessStep:
        return "does not terminate"
    return i.queues, sent


def rep_outcomes_by_next_hop(readings: Readings) -> Any:
    rep = Rep("e1", "s1")
    reactions = []
    for i in (
        broker(up="b2 b3", R="f1 b3 s1"),
        broker(up="b2", R="f1 b3 s1"),
        broker(up="b2"),
        broker(up="b2", R="f1 b2 s1"),
    ):
        after, sent = alg2_replay.on_rep(i, "b2", rep, rules(readings))
        reactions.append((after.queues, [send.to for send in sent]))
    return reactions


# ---- MIG -----------------------------------------------------------------------------------------


def mig_targets_by_old_hop(readings: Readings) -> Any:
    """Return where a MIG from b2 goes if the old next hop is down, up, or the sender."""
    cases = (
        broker(up="b2", R="f1 b3 s1"),
        broker(up="b2 b3", R="f1 b3 s1"),
        broker(up="b2 b3", R="f1 b2 s1"),
    )
    alg1 = [
        mig_targets(alg1_mobile_clients.on_mig, i, "b2", Mig("s1", "b9"), readings) for i in cases
    ]
    alg4 = [
        mig_targets(alg4_timestamped_clients.on_mig, i, "b2", Mig("s1", "b9", 2, 1), readings)
        for i in cases
    ]
    return alg1, alg4


def mig_stops(handler: Any, t: int) -> Callable[[Readings], Any]:
    """Observe where a MIG from b2 is forwarded, by old next hop and named previous broker."""

    def observe(readings: Readings) -> Any:
        on, back = broker(up="b2 b3", R="f1 b3 s1"), broker(up="b2 b3", R="f1 b2 s1")
        cases = ((on, "b1"), (on, "b9"), (back, "b9"))
        return [
            mig_targets(handler, i, "b2", Mig("s1", previous, t, t), readings)
            for i, previous in cases
        ]

    return observe


def replies_to_stale_messages(readings: Readings) -> Any:
    """T_1(s1) = (3, 2), next hop b3.

    From b2: MIG with t = 2, BSUB with t = 2, MIG with t = 3 and h = 5 (as new, but farther); MIG
    from s1.
    """
    i = broker(up="b2 b3", clients="s1", R="f1 b3 s1", T={"s1": (3, 2)})
    mig, bsub = alg4_timestamped_clients.on_mig, alg7_consistency.on_bsub
    reactions = (
        mig(i, "b2", Mig("s1", "b9", 2, 1), rules(readings)),
        bsub(i, "b2", Bsub("s1", ("f2",), Timestamp(2, 1), 0), rules(readings)),
        mig(i, "b2", Mig("s1", "b9", 3, 5), rules(readings)),
        mig(i, "s1", Mig("s1", "b9", 2, 0), rules(readings)),
    )
    assert all(reaction.broker == i for reaction in reactions)
    return [sends(reaction) for reaction in reactions]


def accepted_at_equal_timestamp(readings: Readings) -> Any:
    """Return whether SUB, UNS and MIG with (3, 1), then (3, 0), are fresh for T_1(s1) = (3, 2)."""
    i = broker(up="b2 b3", R="f1 b3 s1", T={"s1": (3, 2)})
    accepted = []
    for h in (1, 0):
        for handler, m in (
            (alg4_timestamped_clients.on_sub, Sub("f2", "s1", 3, h)),
            (alg4_timestamped_clients.on_uns, Uns("f1", "s1", 3, h)),
            (alg4_timestamped_clients.on_mig, Mig("s1", "b9", 3, h)),
        ):
            accepted.append(handler(i, "b2", m, rules(readings)).broker != i)
    return accepted


# ---- broker mobility -----------------------------------------------------------------------------


def bmig_decisions_at_equal_timestamp(readings: Readings) -> Any:
    """Tabulate whether b1 reroutes s1: a row per kind of next hop, a column per set of hop
    counts.
    """
    reactions = []
    for entry, clients in (("b3", ""), ("s1", "s1"), ("s1", "")):
        row = []
        for stored, h, h_j in ((3, 0, 2), (3, 1, 4), (3, 4, 1)):
            i = broker(up="b2 b3", clients=clients, R=f"f1 {entry} s1", T={"s1": (1, stored)})
            after = alg6_bmig.on_bmig(
                i, "b2", Bmig((Stamped("s1", 1, h_j),), (), h), rules(readings)
            ).broker
            row.append("accepts" if hops(after) == ("b2",) else "refuses")
        reactions.append(row)
    return reactions


def reaction_to_newer_child(readings: Readings) -> Any:
    """T_1(s1) = (1, 2) through b3; BMIG from b2 says (2, 4)."""
    i = broker(up="b2 b3", R="f1 b3 s1", T={"s1": (1, 2)})
    reaction = alg6_bmig.on_bmig(i, "b2", Bmig((Stamped("s1", 2, 4),), (), 1), rules(readings))
    assert reaction.broker.stamp("s1") == (1, 2)
    return hops(reaction.broker), sends(reaction)


MIGRANT = {
    "R": "f1 b2 s2, f1 b3 s3, f1 b4 s4, f1 b5 s5, f1 s1 s1, f1 s6 s6",
    "T": {f"s{k}": (1, k) for k in range(1, 8)},
}


def migration_sets(up: str) -> Callable[[Readings], Any]:
    """Observe the sets C and O when b1 migrates from b2 to b5.

    s2 … s5 are routed through b2 … b5. s1 is attached, s6 is detached but routed directly, and s7
    has only a timestamp.
    """

    def observe(readings: Readings) -> Any:
        i = broker(up=up, clients="s1", **MIGRANT)
        after, sent = alg5_migrate.migrate(i, "b2", "b5", rules(readings))
        ((to, bmig),) = sent
        assert (to, bmig.h) == ("b5", 0)
        assert all(
            stamp == (s, 1, int(s[1]))
            for stamp in (*bmig.children, *bmig.others)
            for s in stamp[:1]
        )
        C, O = (" ".join(s for s, _, _ in stamped) for stamped in (bmig.children, bmig.others))
        rerouted = " ".join(s for s in i.known() if hops(after, s) != hops(i, s))
        return f"C: {C}; O: {O}; rerouted: {rerouted}"

    return observe


def bsub_receivers(readings: Readings) -> Any:
    """Return the receivers of BSUB after BQUERY, BMIG (l.22, 30, 35, 38) and a stale MIG.

    All come from b2, the next hop for s1. The last case queries s2, which is routed through b3.
    """
    i = broker(up="b2 b3", R="f1 b2 s1, f1 b3 s2", T={"s1": (3, 2), "s2": (3, 2)})
    bmig, query = alg6_bmig.on_bmig, alg7_consistency.on_bquery
    named = (Stamped("s2", 3, 1),)
    reactions = (
        query(i, "b2", Bquery("s1", 1, 1), rules(readings)),
        bmig(i, "b2", Bmig((Stamped("s1", 2, 1),), (), 1), rules(readings)),
        bmig(
            i,
            "b2",
            Bmig((Stamped("s1", 3, 1),), (), 9),
            rules(readings.with_values({"hop-test": "message"})),
        ),
        bmig(i, "b2", Bmig((), (Stamped("s1", 2, 1),), 1), rules(readings)),
        bmig(i, "b2", Bmig((), named, 0), rules(readings)),
        alg4_timestamped_clients.on_mig(
            i, "b2", Mig("s1", "b9", 2, 1), rules(readings.with_values({"stale-mig": "answer"}))
        ),
        query(i, "b2", Bquery("s2", 1, 1), rules(readings)),
    )
    return [
        [send.to for send in reaction.sends if isinstance(send.message, Bsub)]
        for reaction in reactions
    ]


# ---- returns -------------------------------------------------------------------------------------


def queues_after_returned_pub(readings: Readings) -> Any:
    """PUB(e1) was sent to b2 for s1 and s4.

    Now s1 is reached through b3, s2 (by two filters) and s3 through b2; s4 has no entry.
    """
    i = broker(R="f1 b3 s1, f1 b2 s2, f2 b2 s2, f1 b2 s3, f3 b2 s5")
    after, _ = returns.on_return(i, "b2", Pub("e1", ("s1", "s4")), rules(readings))
    return after.queues


def forwarded_pubs(readings: Readings) -> Any:
    i = broker(up="b2 b3", R="f1 b2 s2, f2 b2 s2, f1 b2 s1, f1 b3 s3")
    return sends(alg1_mobile_clients.on_pub(i, "p1", Pub("e1"), rules(readings)))


def returned_event_outcomes(readings: Readings) -> Any:
    """Observe an undelivered REP and PUB, with the new next hop b3 first up and then down."""
    reactions = []
    for up in ("b3", ""):
        for m in (Rep("e1", "s1"), Pub("e1", ("s1",))):
            reaction = returns.on_return(broker(up=up, R="f1 b3 s1"), "b2", m, rules(readings))
            reactions.append((reaction.broker.queues, sends(reaction)))
    return reactions


# ---- merges, and the misprint in WN23 ------------------------------------------------------------


def bmig_channels_after_reroot(readings: Readings) -> Any:
    """Return the channels that carry a BMIG after b4 joins b2 and becomes the parent of b3."""
    config = ideal_config(
        load_scenario("merge-reroot"), protocol="modular", reading={"reroot": readings.reroot}
    )
    model = config.model()
    state = model.initial_states[0]
    for action in ("merge", "turn"):
        (state,) = [
            after
            for step in model.steps
            if step.action == action and isinstance(after := fire(model, step, state), tuple)
        ]
    assert parent_of(model, state, "b3") == "b4"
    return [
        spec.name
        for spec, value in zip(model.layout.slots, state, strict=True)
        if "→" in spec.name and value
    ]


def parent_of(model: Any, state: State, b: str) -> Any:
    return state[model.layout.index("(overlay)")].parent(b)


def journal_mig_targets(readings: Readings) -> Any:
    """The first argument of MIG is the broker at which it stops, not a filter."""
    handlers = behaviour(PROTOCOLS["mft-pubsub-2023"])
    i = broker(up="b2 b3", R="f1 b3 s1")
    return [
        mig_targets(handlers.handle, i, "b2", Mig("s1", previous, 2, 1), readings)
        for previous in ("b1", "b9")
    ]


BSUB_S1 = [("b2", Bsub("s1", ("f1",), Timestamp(3, 2), 0))]
BQUERY_S1 = ("b2", Bquery("s1", 1, 2))
REP = [("b3", Rep("e1", "s1"))]
QUEUED, NONE = (("s1", ("e1",)),), ()
STOPS = {"named-broker": [[], ["b3"], ["b2"]], "routing-table": [["b3"], ["b3"], []]}
ALL_UP, OLD_DOWN, ONLY_NEW = "b2 b3 b4 b5", "b3 b4 b5", "b3 b5"

# reading → [(observer, expected observation for each value)]
CASES: dict[str, list[tuple[Callable[[Readings], Any], dict[str, Any]]]] = {
    "queue": [
        (
            queues_with_two_matching_filters,
            {"per-entry": (("s1", ("e1", "e1")),), "per-subscriber": (("s1", ("e1",)),)},
        ),
        (
            queues_with_two_unreachable_subscribers,
            {
                "per-entry": (("s1", ("e1",)), ("s2", ("e1", "e1"))),
                "per-subscriber": (("s1", ("e1",)), ("s2", ("e1",))),
            },
        ),
    ],
    "flush": [
        (
            flush_to_down_interface,
            {"return": ((("s1", ("e1", "e2")),), ()), "spin": "does not terminate"},
        )
    ],
    "rep-route": [
        (
            rep_outcomes_by_next_hop,
            {"table-or-queue": [(NONE, ["b3"]), (QUEUED, []), (QUEUED, []), (NONE, ["b2"])]},
        ),
    ],
    "mig-next-hop": [
        (
            mig_targets_by_old_hop,
            {"neighbour-only": ([[], ["b3"], ["b2"]], [[], ["b3"], ["b2"]])},
        ),
    ],
    "mig-stop": [
        (mig_stops(alg4_timestamped_clients.on_mig, 1), STOPS),
        (mig_stops(alg1_mobile_clients.on_mig, 0), STOPS),
        (mig_stops(rp16_alg2_dynamic_clients.on_mig, 0), STOPS),
    ],
    "stale-mig": [
        (
            replies_to_stale_messages,
            {"drop": [[], [], [], []], "answer": [BSUB_S1, BSUB_S1, [], []]},
        )
    ],
    "guard-hop": [
        (
            accepted_at_equal_timestamp,
            {"message": [True] * 6, "path": [False] * 3 + [True] * 3},
        ),
    ],
    "hop-test": [
        (
            bmig_decisions_at_equal_timestamp,
            {
                "message": [["accepts", "accepts", "refuses"]] * 3,
                "path": [["accepts", "refuses", "refuses"]] * 3,
                "home": [["accepts"] * 3, ["refuses"] * 3, ["refuses"] * 3],
                "listed": [["accepts", "refuses", "accepts"]] * 3,
            },
        ),
    ],
    "newer-child": [
        (
            reaction_to_newer_child,
            {
                "reroute-now": (("b2",), [BQUERY_S1, ("b3", Bmig((Stamped("s1", 1, 4),), (), 2))]),
                "await-answer": (("b3",), [BQUERY_S1]),
            },
        ),
    ],
    "old-set": [
        (  # re-rooting: b2 is still a neighbour
            migration_sets(ALL_UP),
            {
                "parent": "C: s1 s3 s4 s5 s6; O: s2; rerouted: s2",
                "dead-hop": "C: s1 s2 s3 s4 s6; O: s5; rerouted: ",
            },
        ),
        (  # b2 and b4 are gone
            migration_sets(ONLY_NEW),
            {
                "parent": "C: s1 s3 s4 s5 s6; O: s2; rerouted: s2",
                "dead-hop": "C: s1 s3 s6; O: s2 s4 s5; rerouted: s2 s4",
            },
        ),
    ],
    "children": [
        (
            migration_sets(ONLY_NEW),
            {
                "all-but-old": "C: s1 s3 s4 s5 s6; O: s2; rerouted: s2",
                "neither-old-nor-new": "C: s1 s3 s4 s6; O: s2; rerouted: s2",
                "live": "C: s1 s3 s6; O: s2; rerouted: s2",
            },
        ),
    ],
    "announce": [
        (
            migration_sets(OLD_DOWN),
            {
                "routed": "C: s1 s3 s4 s5 s6; O: s2; rerouted: s2",
                "known": "C: s1 s3 s4 s5 s6; O: s2 s7; rerouted: s2",
            },
        ),
    ],
    "split-horizon": [
        (
            bsub_receivers,
            {"off": [["b2"]] * 7, "on": [[]] * 6 + [["b2"]]},
        ),
    ],
    "return-to": [
        (
            queues_after_returned_pub,
            {
                "original": (("s1", ("e1",)), ("s4", ("e1",))),
                "table": (("s2", ("e1",)), ("s3", ("e1",))),
            },
        ),
        (
            forwarded_pubs,
            {
                "original": [("b2", Pub("e1", ("s1", "s2"))), ("b3", Pub("e1", ("s3",)))],
                "table": [("b2", Pub("e1")), ("b3", Pub("e1"))],
            },
        ),
    ],
    "on-return": [
        (
            returned_event_outcomes,
            {
                "queue": [(QUEUED, [])] * 4,
                "reroute": [(NONE, REP), (NONE, REP), (QUEUED, []), (QUEUED, [])],
            },
        ),
    ],
    "reroot": [
        (
            bmig_channels_after_reroot,
            {"every-changed-hop": ["b3→b4", "b4→b2"], "joiner-only": ["b4→b2"]},
        ),
    ],
    "mig-argument": [(journal_mig_targets, {"b": [[], ["b3"]]})],
    "merges": [
        (
            second_merge_blockers,
            {
                "wait": ["no earlier merge is still turning next hops there", None, None],
                "at-once": [None, None, None],
            },
        ),
    ],
    "losses-left": [
        (budget_spent_around_loss, {"spent": [True, True], "not-spent": [False, True]})
    ],
}
EXAMPLES = [
    (name, index, value)
    for name, examples in CASES.items()
    for index, (_, expected) in enumerate(examples)
    for value in expected
]


@pytest.mark.parametrize(("name", "index", "value"), EXAMPLES)
def test_each_pseudocode_interpretation_has_its_documented_effect(
    name: str, index: int, value: str
) -> None:
    observe, expected = CASES[name][index]
    assert observe(PRINTED.with_values({name: value})) == expected[value]


@pytest.mark.parametrize("name", CASES)
def test_alternative_pseudocode_interpretations_behave_differently(name: str) -> None:
    (reading,) = [reading for reading in READINGS if reading.name == name]
    for _, expected in CASES[name]:
        assert tuple(expected) == reading.values
    for first, second in combinations(reading.values, 2):
        assert any(expected[first] != expected[second] for _, expected in CASES[name])


def test_every_pseudocode_ambiguity_has_a_test_example() -> None:
    # the others: test_mftr_layers.py and test_published_on_acknowledged_links.py
    general = [reading.name for reading in READINGS if not reading.only]
    assert [*CASES, "acknowledged-links"] == general


# ---- behaviour that no reading changes -----------------------------------------------------------


def test_client_migration_message_is_never_forwarded_to_the_migrating_client() -> None:
    i = broker(up="b2", clients="s1", R="f1 s1 s1")
    for value in ("named-broker", "routing-table"):
        chosen = rules(PRINTED.with_values({"mig-stop": value}))
        reaction = alg4_timestamped_clients.on_mig(i, "s1", Mig("s1", "b9", 2, 0), chosen)
        assert sends(reaction) == [("s1", Filters(("f1",)))]


def test_broker_using_split_horizon_still_replies_if_it_has_no_next_hop() -> None:
    i = broker(up="b2", T={"s1": (3, 2)})
    chosen = rules(PRINTED.with_values({"split-horizon": "on"}))
    reaction = alg7_consistency.on_bquery(i, "b2", Bquery("s1", 1, 1), chosen)
    assert sends(reaction) == [("b2", Bsub("s1", (), Timestamp(3, 2), 0))]


def test_undelivered_event_is_queued_once_per_subscriber() -> None:
    for value in ("table", "original"):
        i = broker(R="f1 b2 s1, f2 b2 s1")
        reaction = returns.on_return(
            i, "b2", Pub("e1", ("s1",)), rules(PRINTED.with_values({"return-to": value}))
        )
        assert reaction.broker.queues == QUEUED


def test_protocol_without_queues_drops_undelivered_events() -> None:
    for return_to in ("table", "original"):
        for on_return in ("queue", "reroute"):
            chosen = replace(
                rules(PRINTED.with_values({"return-to": return_to, "on-return": on_return})),
                queues=False,
            )
            i = broker(up="b3", R="f1 b2 s1")
            assert returns.on_return(i, "b2", Pub("e1", ("s1",)), chosen) == (i, ())


def test_routing_entry_and_send_objects_equal_their_string_and_tuple_fixtures() -> None:
    assert broker(R="f1 b2 s1").routing == (Entry("f1", "b2", "s1"),)
    assert Send("b2", Pub("e1")) == ("b2", Pub("e1"))
