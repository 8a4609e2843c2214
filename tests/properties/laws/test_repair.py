"""The laws of the repair. Lines are those of the pseudocode in `roamcheck.spec.repaired`."""

from dataclasses import replace
from itertools import product
from typing import NamedTuple

from hypothesis import given
from hypothesis import strategies as st

from roamcheck.spec import messages as m
from roamcheck.spec.repaired import custody, frames
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as versions
from roamcheck.spec.repaired import mftr_alg4_links as links
from roamcheck.spec.repaired.state import ArrowBroker

from .tables import (
    ATTACHED,
    FILTER_SETS,
    FILTERS,
    GROUPS,
    MATCHING,
    QUEUES,
    SUBSCRIBERS,
    UP,
    E,
    F,
    S,
    T,
    assert_reaction,
    changed,
    law,
    rules,
)

LOST = "(lost)"
GREETED = ("b2", "b3", "b4")  # the link to b5 is up too, but awaits its BMIG
RULES = rules()
ROLES = st.sampled_from(["host", "joiner"])  # of b1, on its link to b2
VERSIONS = st.integers(0, 3)


class Row(NamedTuple):
    hop: str | None  # None if b1 has never heard of the subscriber
    filters: tuple[str, ...]
    version: int  # of the filters; 0 if they are unknown
    arrival: int  # the number with which the subscriber attached, if it is its own next hop
    queue: tuple[str, ...]


def rows(s):
    cells = product((s, *GREETED, LOST), FILTER_SETS, (1, 2, 3), (1, 2), QUEUES)
    unversioned = product((None, None, s, "b2", "b3", LOST), [()], [0], (1, 2), QUEUES)
    return st.sampled_from([*map(Row._make, [*cells, *[*unversioned] * 5])])  # a third has none


TABLES = st.tuples(*map(rows, SUBSCRIBERS)).map(
    lambda row: dict(zip(SUBSCRIBERS, row, strict=True))
)


def broker(table, role="host", new_role=None):
    """Return b1 with this table, and these roles on its links to b2 and b5."""
    rows = table.items()
    roles = {"b2": role, "b3": "host", "b4": "joiner", "b5": new_role}
    return ArrowBroker(
        "b1",
        (*GREETED, "b5"),
        ATTACHED,
        ("p1",),
        routing=tuple(sorted(m.Entry(f, row.hop, s) for s, row in rows for f in row.filters)),
        timestamps=tuple((s, m.Timestamp(row.version, 1)) for s, row in rows if row.version),
        queues=tuple((s, row.queue) for s, row in rows if row.queue),
        directions=tuple((s, row.hop) for s, row in rows if row.hop),
        came=tuple((s, row.arrival) for s, row in rows if row.hop == s and row.arrival > 1),
        greeted=tuple((b, each) for b, each in roles.items() if each),
    )


def pub(e, hop, *targets):
    return hop, m.Pub(e) if hop in SUBSCRIBERS else m.PubFor(e, targets)


def is_home(table, s):
    return table[s].hop == s and s in ATTACHED


def turned(table, z, numbers):
    """l.1–11: return the table and the sends after z has asked to be the next hop of subscribers.

    The old next hop is told, so that the whole path turns. Only a home broker refuses, unless the
    subscriber has attached elsewhere since. Each link carries one TURN at most.
    """
    sends, told = [], {}
    for s, t in numbers.items():
        row = table[s]
        refuses = is_home(table, s) and z != s and t <= row.arrival
        y, number = (z, row.arrival) if refuses else (row.hop, t)
        if refuses or (y in GREETED and y != z):
            sends += [] if y in told else [(y, None)]
            told[y] = (*told.get(y, ()), (s, number))
        if not refuses:
            table = changed(table, s, hop=z, arrival=row.arrival if row.hop == z else t, queue=())
            sends += [pub(e, z, s) for e in row.queue]
    return table, [(y, message or m.Turn(told[y])) for y, message in sends]


def claimed(table, s, role):
    """l.12–14: of two claims that cross on a new link, only the joiner's counts."""
    return (table, []) if table[s].version and role == "joiner" else turned(table, "b2", {s: 1})


def adopted(table, s, filters, t, onward):
    """l.49–53 and 61–65: newer filters from b2 are flooded, and shown to a subscriber at home."""
    sends = [("b3", onward), ("b4", onward)]
    if is_home(table, s):
        sends.append((s, m.Filters(tuple(sorted(filters)), t=t)))
    return changed(table, s, filters=filters, version=t), sends


def bsub(table, s, claim):
    return m.BsubClaim(s, table[s].filters, table[s].version, claim)


@law
@given(TABLES, st.dictionaries(S, T, min_size=1))
def test_1_turn_reverses_the_path_of_each_known_subscriber(table, numbers):
    """l.15–17."""
    listed = sorted(numbers.items())
    after, sends = turned(table, "b2", {s: t for s, t in listed if table[s].hop})
    turn = m.Turn(tuple(map(m.Numbered._make, listed)))
    assert_reaction(turns.on_turn(broker(table), "b2", turn, RULES), broker(after), sends)


@law
@given(TABLES, st.sampled_from(["b2", "b3", "s1"]))
def test_1_a_dead_link_loses_its_next_hops_and_nothing_else(table, z):
    """l.18–20."""
    after = changed(table, *(s for s in table if table[s].hop == z), hop=LOST)
    assert turns.on_link_down(broker(table), z, RULES) == broker(after)


@law
@given(TABLES, E, GROUPS, S)
def test_2_an_event_is_matched_once_and_then_sent_or_queued_for_each_target(table, e, listed, s):
    """l.21–32."""
    matched = [s for s in table if MATCHING[e] & {*table[s].filters}]
    for handler, z, message, targets in [
        (events.on_pub_of_publisher, "p1", m.Pub(e), matched),
        (events.on_pub, "b2", m.PubFor(e, listed), listed),
        (events.on_return, "b9", m.PubFor(e, listed), listed),
        (events.on_return, s, m.Pub(e), [s]),
        (events.on_return, "b9", m.Turn(()), []),
    ]:
        after, by_hop = table, {}
        for target in targets:
            if table[target].hop in UP:
                by_hop.setdefault(table[target].hop, []).append(target)
            else:
                after = changed(after, target, queue=(*table[target].queue, e))
        sends = [pub(e, hop, *group) for hop, group in by_hop.items()]
        assert_reaction(handler(broker(table), z, message, RULES), broker(after), sends)


@law
@given(TABLES, st.sampled_from(ATTACHED), F, FILTERS, T)
def test_3_a_subscribers_message_makes_its_broker_the_home(table, s, f, listed, t):
    """l.33–41. A change of filters is flooded with the version that it applies to.

    If the broker lacked one of the other filters that the message lists, it floods all filters.
    """
    others = tuple(g for g in listed if g != f)
    i, row = broker(table), table[s]
    home, sends = turned(table, s, {s: t})
    reaction = versions.on_mig(i, s, m.Mig(s, "b3", t), RULES)
    assert_reaction(reaction, broker(home), [(s, m.Filters(row.filters, t=row.version)), *sends])
    for kind, since, filters in [
        (m.Sub, m.SubSince, {*row.filters, *others, f}),
        (m.Uns, m.UnsSince, {*row.filters, *others} - {f}),
    ]:
        after = changed(home, s, filters=filters, version=t)
        news = since(f, s, t, row.version)
        if not {*others} <= {*row.filters}:
            news = m.BsubClaim(s, tuple(sorted(filters)), t, row.version == 0)
        flood = [(b, news) for b in GREETED]
        reaction = versions.on_change_of_subscriber(i, s, kind(f, s, t, others=others), RULES)
        if t > row.version:
            assert_reaction(reaction, broker(after), sends + flood)
        else:  # the message is late
            assert_reaction(reaction, i, [])


@law
@given(TABLES, ROLES, S, F, T)
def test_3_a_change_applies_only_to_its_base_version(table, role, s, f, t):
    """l.42–53. Base 0 is also a claim. After a gap, the broker asks for all filters."""
    row = table[s]
    changes = [(m.SubSince, {*row.filters, f}), (m.UnsSince, {*row.filters} - {f})]
    for (kind, filters), base in product(changes, range(t)):
        change = kind(f, s, t, base)
        after, sends = claimed(table, s, role) if base == 0 else (table, [])
        if t > row.version and base == row.version:
            after, flood = adopted(after, s, filters, t, change)
            sends += flood
        elif t > row.version:
            sends.append(("b2", m.BqueryNumber(s, row.version)))
        reaction = versions.on_change(broker(table, role), "b2", change, RULES)
        assert_reaction(reaction, broker(after, role), sends)


@law
@given(TABLES, ROLES, S, FILTERS, T)
def test_3_bsub_brings_newer_filters_and_only_a_claim_brings_a_route(table, role, s, filters, t):
    """l.54–65. A broker that had no version passes the BSUB on as a claim."""
    row = table[s]
    noted = changed(table, s, hop=row.hop or LOST)
    for claim, (after, sends) in [(True, claimed(table, s, role)), (False, (noted, []))]:
        if t > row.version:
            onward = m.BsubClaim(s, filters, t, row.version == 0)
            after, flood = adopted(after, s, filters, t, onward)
            sends += flood
        message = m.BsubClaim(s, filters, t, claim)
        reaction = versions.on_bsub(broker(table, role), "b2", message, RULES)
        assert_reaction(reaction, broker(after, role), sends)


@law
@given(TABLES, S, VERSIONS)
def test_3_a_query_is_answered_by_a_broker_with_a_newer_version(table, s, t):
    """l.66–71."""
    sends = [("b2", bsub(table, s, claim=False))] if table[s].version > t else []
    reaction = versions.on_bquery(broker(table), "b2", m.BqueryNumber(s, t), RULES)
    assert_reaction(reaction, broker(table), sends)


@law
@given(TABLES)
def test_4_the_joiner_lists_its_versions_and_sends_lost_routes_to_the_host(table):
    """l.72–82."""
    known = [s for s in table if table[s].version]
    lost = [s for s in known if table[s].hop not in UP]
    C = tuple((s, table[s].version) for s in known if s not in lost)
    O = tuple((s, table[s].version) for s in lost)
    sends = [("b5", m.BmigOnce(C, O)), *(pub(e, "b5", s) for s in lost for e in table[s].queue)]
    after = broker(changed(table, *lost, hop="b5", queue=()), new_role="joiner")
    assert_reaction(links.migrate(broker(table), "b9", "b5", RULES), after, sends)


@law
@given(TABLES, st.dictionaries(S, T), GROUPS)
def test_4_the_host_turns_to_the_children_and_evens_out_the_versions(table, numbers, children):
    """l.83–96. The host claims each subscriber that the joiner has not listed."""
    listed = [*map(m.Numbered._make, sorted(numbers.items()))]
    C = tuple(each for each in listed if each.subscriber in children)
    O = tuple(each for each in listed if each not in C)
    after, sends = turned(table, "b5", {s: 1 for s, _ in C})
    after = changed(after, *(s for s, _ in O if not table[s].hop), hop=LOST)
    for s, t in listed:
        if t > table[s].version:
            sends.append(("b5", m.BqueryNumber(s, table[s].version)))
        elif t < table[s].version:
            sends.append(("b5", bsub(table, s, claim=False)))
    unlisted = [s for s in table if table[s].version and s not in numbers]
    sends += [("b5", bsub(table, s, claim=True)) for s in unlisted]
    reaction = links.on_bmig(broker(table), "b5", m.BmigOnce(C, O), RULES)
    assert_reaction(reaction, broker(after, new_role="host"), sends)


@law
@given(st.lists(st.tuples(st.integers(0, 3), st.booleans()), max_size=12))
def test_acknowledged_links_deliver_once_and_in_order(arrivals):
    """Frames arrive in any order, repeatedly or never. So may their acknowledgements."""
    messages = [m.Pub(f"e{k}") for k in range(4)]
    sender, receiver, wire, delivered = frames.Line(), frames.Line(), [], []
    for message in messages:
        sender, frame = frames.send(sender, message)
        wire.append(frame)
    for k, is_acknowledged in arrivals:
        receiver, ack, message = frames.receive(receiver, wire[k])
        assert message == (messages[k] if k == len(delivered) else None)
        delivered += [message] if message else []
        if is_acknowledged:
            sender = frames.apply_ack(sender, ack)
            assert [*sender.frames()] == wire[len(delivered) :]


@law
@given(TABLES, E, S)
def test_custody_keeps_an_event_until_it_is_acknowledged(table, e, s):
    """A queued event follows a TURN, is sent again if it returns, and DONE goes back upstream."""
    kept = rules(custody="on")
    table = changed(table, s, hop=LOST, queue=())
    i, _ = events.on_pub(broker(table), "b2", m.PubFor(e, (s,)), kept)
    i, _ = events.on_pub(i, "b2", m.PubFor(e, (s,)), kept)
    assert (i.queue(s), i.custody) == ((e,), ((e, s, "b2", LOST),))
    done = [("b2", m.Done(e, s))]
    assert_reaction(custody.on_got(i, s, m.Got(e), kept), broker(table), done)

    i, sends = turns.on_turn(i, "b3", m.Turn((m.Numbered(s, 1),)), kept)
    assert (sends, i.custody) == ((pub(e, "b3", s),), ((e, s, "b2", "b3"),))
    released = replace(i, custody=())
    assert_reaction(custody.on_done(i, "b3", m.Done(e, s), kept), released, done)
    assert_reaction(events.on_return(released, "b3", m.PubFor(e, (s,)), kept), released)

    for hop, queue, sends in [(LOST, (e,), []), ("b4", (), [pub(e, "b4", s)])]:
        before = replace(broker(changed(table, s, hop=hop)), custody=i.custody)
        after = replace(
            broker(changed(table, s, hop=hop, queue=queue)), custody=((e, s, "b2", hop),)
        )
        assert_reaction(events.on_return(before, "b3", m.PubFor(e, (s,)), kept), after, sends)
