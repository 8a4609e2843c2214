"""Where the report is ambiguous or has only prose: each other reading, returns, and clients."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.spec import messages as m
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg2_replay as alg2
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg5_migrate as alg5
from roamcheck.spec.algorithms import alg6_bmig as alg6
from roamcheck.spec.algorithms import alg7_consistency as alg7
from roamcheck.spec.algorithms import clients, returns
from roamcheck.spec.rules import EndlessStep
from roamcheck.spec.state import Subscriber

from .tables import (
    FILTERS,
    GROUPS,
    MATCHING,
    NEIGHBOURS,
    TABLES,
    UNKNOWN,
    UP,
    E,
    F,
    H,
    S,
    T,
    assert_reaction,
    broker,
    changed,
    is_newer,
    law,
    rules,
    senders,
)


def matched(table, e):
    return tuple(s for s, row in table.items() if MATCHING[e] & {*row.filters})


def queued(table, e, subscribers):
    return table | {s: table[s]._replace(queue=(*table[s].queue, e)) for s in subscribers}


@law
@given(TABLES, E, GROUPS, st.booleans())
def test_an_event_can_be_queued_once_name_its_targets_and_be_matched_once(table, e, listed, once):
    chosen = rules(queue="per-subscriber")
    named = listed or matched(table, e) if once else ()
    if once:
        chosen = rules(matching="first-broker")
    targets = [s for s in named or matched(table, e) if table[s].hop not in ("b2", None)]
    sends = [
        (y, m.Pub(e, tuple(s for s in targets if table[s].hop == y), named))
        for y in UP & {table[s].hop for s in targets}
    ]
    after = queued(table, e, [s for s in targets if table[s].hop not in UP])
    pub = m.Pub(e, matched=listed if once else ())
    assert_reaction(alg1.on_pub(broker(table), "b2", pub, chosen), broker(after), sends)


@law
@given(TABLES, S, st.sampled_from(["b1", "b3"]), st.data())
def test_mig_can_run_to_the_end_of_the_old_route(table, s, previous, data):
    z, hop = data.draw(senders(s)), table[s].hop
    for handler in (alg1.on_mig, alg4.on_mig):
        _, sends = handler(broker(table), z, m.Mig(s, previous, 9), rules(mig_stop="routing-table"))
        onward = [to for to, message in sends if isinstance(message, m.Mig)]
        assert onward == ([hop] if hop in NEIGHBOURS and hop != z else [])


@law
@given(TABLES, S, T, H, st.sampled_from(["off", "on"]), st.data())
def test_stale_news_can_be_answered_unless_the_horizon_is_split(table, s, t, h, split, data):
    i, row, z = broker(table), table[s], data.draw(senders(s))
    chosen = rules(stale_mig="answer", guard_hop="path", split_horizon=split)
    answers = t < row.stamp.t and z != s and not (split == "on" and row.hop == z)
    sends = [(z, m.Bsub(s, row.filters, row.stamp, 0))] if answers else []
    for reaction in (
        alg4.on_mig(i, z, m.Mig(s, "b3", t, h), chosen),
        alg7.on_bsub(i, z, m.Bsub(s, (), m.Timestamp(t, h + 1), 0), chosen),
    ):
        if is_newer((t, h + 1), row.stamp):
            assert reaction.broker.stamp(s).t == t
            assert not any(message == each for _, message in reaction.sends for _, each in sends)
        else:
            assert_reaction(reaction, i, sends)


@law
@given(TABLES, st.sampled_from(["parent", "dead-hop"]), st.sampled_from(["routed", "known"]))
def test_bmig_can_list_other_subscribers(table, old_set, announce):
    routed = {s for s in table if table[s].filters}
    live = {s for s in routed if table[s].hop in (s, "b3", "b4")}
    O = {s for s in routed if table[s].hop == "b4"} if old_set == "parent" else routed - live
    if announce == "known":
        O |= {s for s in table if table[s].stamp != UNKNOWN} - routed
    not_behind_new = {s for s in routed if table[s].hop != "b2"}
    for children, C in [
        ("all-but-old", routed),
        ("neither-old-nor-new", not_behind_new),
        ("live", live),
    ]:
        chosen = rules(old_set=old_set, announce=announce, children=children)
        bmig = alg5.migrate(broker(table), "b4", "b2", chosen).sends[0].message
        assert {s for s, _, _ in bmig.others} == O
        assert {s for s, _, _ in bmig.children} == C - O


@law
@given(TABLES, S, H, H)
def test_bmig_can_believe_a_child_by_other_tests(table, s, h, h_j):
    row = table[s]
    for hop_test, is_believed in [
        ("listed", h_j <= row.stamp.h),
        ("path", h + h_j + 1 <= row.stamp.h),
        ("home", row.hop != s),
    ]:
        bmig = m.Bmig((m.Stamped(s, row.stamp.t, h_j),), (), h)
        _, sends = alg6.on_bmig(broker(table), "b2", bmig, rules(hop_test=hop_test))
        assert (("b2", m.Bsub(s, row.filters, row.stamp, 0)) not in sends) == is_believed
    newer = m.Bmig((m.Stamped(s, 9, h_j),), (), h + 1)
    reaction = alg6.on_bmig(broker(table), "b2", newer, rules(newer_child="await-answer"))
    assert_reaction(reaction, broker(table), [("b2", m.Bquery(s, *row.stamp))])


@law
@given(TABLES)
def test_the_journals_replay_never_ends_on_a_dead_link(table):
    i = broker(changed(table, "s3", queue=("e1",)))
    with pytest.raises(EndlessStep):
        alg2.send_queued_messages(i, "s3", "b9", rules(flush="spin"))


@law
@given(TABLES, E, S, GROUPS.filter(bool))
def test_an_undelivered_event_is_stored_or_rerouted(table, e, s, meant_for):
    """§5: "if an error occurs, the broker will store the message as undelivered"."""
    i = broker(table)
    behind_b9 = [each for each in matched(table, e) if table[each].hop == "b9"]
    for message, stored in [
        (m.Pub(e, meant_for), meant_for),
        (m.Pub(e), behind_b9),
        (m.Rep(e, s), [s]),
        (m.Fmig(), []),
    ]:
        reaction = returns.on_return(i, "b9", message, rules())
        assert_reaction(reaction, broker(queued(table, e, stored)))
    amended = rules(on_return="reroute")
    after = queued(table, e, [each for each in meant_for if table[each].hop not in UP])
    sends = [(table[each].hop, m.Rep(e, each)) for each in meant_for if table[each].hop in UP]
    assert_reaction(returns.on_return(i, "b9", m.Pub(e, meant_for), amended), broker(after), sends)


@law
@given(FILTERS, FILTERS, F, T)
def test_a_subscriber_numbers_its_messages_and_corrects_its_broker(wants, told, f, t):
    """§5 and §6."""
    s = Subscriber("s1", "b1", True, wants, t, ("f1", "f2"), (), ())
    away = clients.detach(s)
    moved = replace(s, broker="b2", sent=t + 1)
    assert clients.attach(away, "b2", rules()) == (moved, (m.Mig("s1", "b1", t + 1),))
    first = clients.attach(replace(away, broker=None), "b2", rules())
    assert first.sends == tuple(m.Sub(g, "s1", k) for k, g in enumerate(wants, t + 1))
    for change, kind, wanted in [
        (clients.subscribe, m.Sub, {*wants, f}),
        (clients.unsubscribe, m.Uns, {*wants} - {f}),
    ]:
        after = replace(s, wants=tuple(sorted(wanted)), sent=t + 1)
        assert change(s, f, rules()) == (after, (kind(f, "s1", t + 1),))
        assert change(away, f, rules()) == (replace(away, wants=after.wants), ())
    fixes = [(m.Sub, g) for g in wants if g not in told]
    fixes += [(m.Uns, g) for g in told if g not in wants]
    numbered = tuple(kind(g, "s1", k) for k, (kind, g) in enumerate(fixes, t + 1))
    assert clients.on_filters(s, m.Filters(told), rules()).sends == numbered
    # The repair always needs an answer, since only SUB and UNS create its routes.
    answer = clients.on_filters(s, m.Filters(told), replace(rules(), repeats_uns=True)).sends
    assert answer == (numbered if wants or told else (m.Uns("f1", "s1", t + 1),))
