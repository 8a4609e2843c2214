"""The laws of Algorithms 1–7. Sections and lines are those of the report of 2019."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from roamcheck.spec import messages as m
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg2_replay as alg2
from roamcheck.spec.algorithms import alg3_mobile_brokers as alg3
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg5_migrate as alg5
from roamcheck.spec.algorithms import alg6_bmig as alg6
from roamcheck.spec.algorithms import alg7_consistency as alg7

from .tables import (
    ATTACHED,
    FILTERS,
    GROUPS,
    MATCHING,
    NEIGHBOURS,
    SUBSCRIBERS,
    TABLES,
    UP,
    E,
    F,
    H,
    S,
    T,
    assert_reaction,
    broker,
    changed,
    flood,
    is_newer,
    law,
    replay,
    rules,
    senders,
)

PRINTED = rules()
MIGS = st.builds(m.Mig, S, st.sampled_from(["b1", "b3", "b9"]), T, H, st.booleans())


def subscriptions(table, s):
    """l.59–63: all that b1 knows of s."""
    return m.Bsub(s, table[s].filters, table[s].stamp, 0)


def old_hops(table, subscribers):
    """Return the neighbours that must hear of a BMIG from b2: those on the old routes."""
    return {table[s].hop for s in subscribers} & {*NEIGHBOURS} - {"b2"}


@law
@given(TABLES, F, S, st.data())
def test_1_sub_and_uns_change_one_entry_and_are_flooded(table, f, s, data):
    """l.1–10. An entry that exists keeps its next hop."""
    i, z = broker(table), data.draw(senders(s))
    added = set() if f in table[s].filters else {(f, z, s)}
    with_f = replace(i, routing=tuple(sorted({*i.routing} | added)))
    without_f = broker(changed(table, s, filters={*table[s].filters} - {f}))
    assert_reaction(alg1.on_sub(i, z, m.Sub(f, s), PRINTED), with_f, flood(m.Sub(f, s), z))
    assert_reaction(alg1.on_uns(i, z, m.Uns(f, s), PRINTED), without_f, flood(m.Uns(f, s), z))


@law
@given(TABLES, E, st.sampled_from(["p1", "b2"]))
def test_1_an_event_takes_each_matching_link_once_or_is_queued(table, e, z):
    """l.11–21. It is queued once per matching filter, which is the cause of a duplicate."""
    after, hops = table, {}
    for s, row in table.items():
        copies = len(MATCHING[e] & {*row.filters}) if row.hop != z else 0
        if row.hop not in UP:
            after = changed(after, s, queue=row.queue + (e,) * copies)
        elif copies:
            hops[row.hop] = (*hops.get(row.hop, ()), s)
    reaction = alg1.on_pub(broker(table), z, m.Pub(e), PRINTED)
    assert_reaction(reaction, broker(after), [(hop, m.Pub(e, hops[hop])) for hop in hops])


@law
@given(TABLES, MIGS, st.data())
def test_1_mig_turns_the_route_and_follows_it_to_the_previous_broker(table, mig, data):
    """l.22–34. The first broker answers with FILTERS. Each replays its queue, unless declined."""
    s, row = mig.subscriber, table[mig.subscriber]
    z = data.draw(senders(s))
    sends = [(s, m.Filters(row.filters))] if z == s else []
    if mig.previous != "b1" and row.hop in NEIGHBOURS:
        sends.append((row.hop, mig))
    if not mig.anew:
        sends += replay(table, [s], z)
    after = changed(table, s, hop=z, queue=())
    assert_reaction(alg1.on_mig(broker(table), z, mig, PRINTED), broker(after), sends)


@law
@given(TABLES, S, st.sampled_from(["b2", "b9", "s1", "s3"]))
def test_2_a_queue_is_replayed_in_order_if_the_link_is_up(table, s, y):
    """l.35–42."""
    reaction = alg2.send_queued_messages(broker(table), s, y, PRINTED)
    if y in UP:
        assert_reaction(reaction, broker(changed(table, s, queue=())), replay(table, [s], y))
    else:
        assert_reaction(reaction, broker(table))


@law
@given(TABLES, E, S)
def test_2_a_replayed_event_is_either_forwarded_or_queued(table, e, s):
    """l.43–48."""
    reaction = alg2.on_rep(broker(table), "b2", m.Rep(e, s), PRINTED)
    if table[s].hop in UP:
        assert_reaction(reaction, broker(table), [(table[s].hop, m.Rep(e, s))])
    else:
        assert_reaction(reaction, broker(changed(table, s, queue=(*table[s].queue, e))))


@law
@given(TABLES)
def test_3_a_broker_that_moves_or_is_forced_to_announces_its_own_subscribers(table):
    """§5 and l.26–27."""
    i, sends = broker(table), [("b2", m.BmigModular(ATTACHED, "b1"))]
    assert_reaction(alg3.migrate(i, "b9", "b2", PRINTED), i, sends)
    assert_reaction(alg3.on_fmig(i, "b2", m.Fmig(), PRINTED), i, sends)


@law
@given(TABLES, GROUPS, st.sampled_from(["b2", "b3", "b9"]))
def test_3_bmig_turns_the_routes_and_the_first_broker_returns_its_table(table, moved, origin):
    """l.1–12."""
    bmig = m.BmigModular(moved, origin)
    after = broker(changed(table, *moved, hop="b2", queue=()))
    sends = [(y, bmig) for y in old_hops(table, moved)]
    if origin == "b2":
        sends.append(("b2", m.Btab(after.routing)))
    sends += replay(table, moved, "b2")
    assert_reaction(alg3.on_bmig(broker(table), "b2", bmig, PRINTED), after, sends)


@law
@given(TABLES, TABLES)
def test_3_btab_is_believed_except_about_the_attached_subscribers(table, theirs):
    """l.13–25. The sender is corrected about those, and the branch is forced to migrate."""
    mine, told = ({(f, s) for s in ATTACHED for f in each[s].filters} for each in (table, theirs))
    sends = [("b2", m.Sub(*pair)) for pair in sorted(mine - told)]
    sends += [("b2", m.Uns(*pair)) for pair in sorted(told - mine)]
    sends += flood(m.Fmig(), "b2")
    after = changed(table, "s3", hop="b2", filters=theirs["s3"].filters)
    if theirs["s3"].filters:
        after = changed(after, "s3", queue=())
        sends += replay(table, ["s3"], "b2")
    reaction = alg3.on_btab(broker(table), "b2", m.Btab(broker(theirs).routing), PRINTED)
    assert_reaction(reaction, broker(after), sends)


@law
@given(TABLES, F, MIGS, st.data())
def test_4_is_algorithm_1_for_news_and_ignores_the_rest(table, f, mig, data):
    """§6: a broker stores the new timestamp, and increases the message's hop count by one."""
    s, t, h = mig.subscriber, mig.t, mig.h
    z = data.draw(senders(s))
    stamped = broker(changed(table, s, stamp=m.Timestamp(t, h + 1)))
    for handler, plain, message in [
        (alg4.on_sub, alg1.on_sub, m.Sub(f, s, t, h)),
        (alg4.on_uns, alg1.on_uns, m.Uns(f, s, t, h)),
        (alg4.on_mig, alg1.on_mig, mig),
    ]:
        reaction = handler(broker(table), z, message, PRINTED)
        if is_newer((t, h), table[s].stamp):
            assert_reaction(reaction, *plain(stamped, z, replace(message, h=h + 1), PRINTED))
        else:
            assert_reaction(reaction, broker(table))


@law
@given(TABLES, st.sampled_from(["b9", "b3", None]))
def test_5_migration_splits_the_subscribers_by_their_next_hop(table, old_parent):
    """l.1–12. Those behind the old parent are now behind the new one. The rest are children."""
    known = [s for s in table if table[s].filters]
    others = [s for s in known if table[s].hop == old_parent]
    children = [s for s in known if s not in others]
    C, O = (tuple((s, *table[s].stamp) for s in group) for group in (children, others))
    sends = [("b2", m.Bmig(C, O, 0)), *replay(table, others, "b2")]
    after = changed(table, *others, hop="b2", queue=())
    assert_reaction(alg5.migrate(broker(table), old_parent, "b2", PRINTED), broker(after), sends)


@law
@given(TABLES, st.tuples(*(st.builds(m.Stamped, st.just(s), T, H) for s in SUBSCRIBERS)), H, GROUPS)
def test_6_the_higher_number_wins_and_then_the_closer_broker(table, stamps, h, children):
    """l.13–47. A BMIG whose hop count exceeds b1's distance to a child is not believed."""
    C = [each for each in stamps if each.subscriber in children]
    O = [each for each in stamps if each not in C and each.h > 0]  # any other goes unnamed
    after, sends, accepted = table, [], []
    for s, t, h_j in C + O:
        mine = table[s].stamp
        if t > mine.t:
            sends.append(("b2", m.Bquery(s, *mine)))
        if t < mine.t or (s in children and t == mine.t and h > mine.h):
            sends.append(("b2", subscriptions(table, s)))
        elif s in children:
            accepted.append((s, mine.t, h_j))
            stamp = m.Timestamp(t, h + h_j + 1) if t == mine.t else mine
            after = changed(after, s, hop="b2", stamp=stamp, queue=())
    if h == 0:  # the first broker also reports the subscribers that the sender has never heard of
        unnamed = sorted(table.keys() - {s for s, _, _ in C + O})
        sends += [("b2", subscriptions(table, s)) for s in unnamed if table[s].filters]
    moved = [s for s, _, _ in accepted]
    sends += [(y, m.Bmig(tuple(accepted), (), h + 1)) for y in old_hops(table, moved)]
    sends += replay(table, moved, "b2")
    reaction = alg6.on_bmig(broker(table), "b2", m.Bmig(tuple(C), tuple(O), h), PRINTED)
    assert_reaction(reaction, broker(after), sends)


@law
@given(TABLES, S, FILTERS, st.builds(m.Timestamp, T, H), H)
def test_7_a_newer_bsub_replaces_the_row_and_is_flooded(table, s, filters, stamp, h):
    """l.48–56."""
    reaction = alg7.on_bsub(broker(table), "b2", m.Bsub(s, filters, stamp, h), PRINTED)
    if is_newer(stamp, table[s].stamp):
        stored = m.Timestamp(stamp.t, stamp.h + h + 1)
        after = changed(table, s, hop="b2", filters=filters, stamp=stored, queue=())
        sends = flood(m.Bsub(s, filters, stamp, h + 1), "b2") + replay(table, [s], "b2")
        assert_reaction(reaction, broker(after), sends)
    else:
        assert_reaction(reaction, broker(table))


@law
@given(TABLES, S, T, H)
def test_7_a_query_is_answered_by_a_broker_that_knows_better(table, s, t, h):
    """l.57–63."""
    sends = [("b2", subscriptions(table, s))] if is_newer(table[s].stamp, (t, h)) else []
    reaction = alg7.on_bquery(broker(table), "b2", m.Bquery(s, t, h), PRINTED)
    assert_reaction(reaction, broker(table), sends)
