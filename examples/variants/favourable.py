"""MFT-PubSub as the prose of its papers describes it, plus resending.

    roamcheck check client-then-broker --protocol examples/variants/favourable.py

Each rule prefers a sentence of the prose to the pseudocode. Sections are those of the 2019 report
(TR19), or of its journal version (WN23). docs/semantics.md says what speaks against each rule.
One rule goes further than the text: a returned event is resent at once, although §5 stores it.

The file brings its own readings, so one sweep can compare it with the pseudocode and the repair.
"""

from dataclasses import replace

from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg2_replay as alg2
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg5_migrate as alg5
from roamcheck.spec.algorithms import alg6_bmig as alg6
from roamcheck.spec.algorithms import alg7_consistency as alg7
from roamcheck.spec.algorithms import returns
from roamcheck.spec.messages import Mig, Pub, Rep
from roamcheck.spec.rules import Reaction, broadcast


def with_fair_readings(rules):
    """Queue an event once per subscriber."""
    readings = replace(rules.readings, queue="per-subscriber")
    return replace(rules, readings=readings)


# Store. §7, WN23 §6.1: a broker that "cannot find the path to a subscriber" stores the event.
# A route that leads back to the sender counts as no path.


def on_pub(i, z, m, rules):
    i, sends = alg1.on_pub(i, z, m, with_fair_readings(rules))
    for s in m.sent_for:
        if not any(x == s and y != z and rules.matches(f, m.event) for f, y, x in i.routing):
            i = i.enqueued(m.event, s)
    return Reaction(i, sends)


def on_rep(i, z, m, rules):
    s = m.subscriber
    if z != s and i.next_hops(s)[:1] == (z,):
        return Reaction(i.enqueued(m.event, s))
    return alg2.on_rep(i, z, m, rules)


def on_return(i, y, m, rules):
    """Resend a returned event at once. §7 stores only an event that has no path."""
    if not isinstance(m, Pub | Rep):
        return Reaction(i)
    sends = []
    for s in returns.concerned(i, y, m, with_fair_readings(rules)):
        # The sender is i itself and not y, or `on_rep` would refuse a route through y.
        i, resent = on_rep(i, i.me, Rep(m.event, s), rules)
        sends += resent
    return Reaction(i, tuple(sends))


def release(reaction, subscribers, rules):
    """Add to a reaction the replay of these subscribers' stored events, where a route is up.

    WN23 §6.1: a broker sends them "as soon as it receives new information about the subscriber".
    """
    i, sends = reaction
    for s in subscribers:
        hops = i.next_hops(s)
        if hops and i.is_up(hops[0]):
            i, replayed = alg2.send_queued_messages(i, s, hops[0], rules)
            sends = (*sends, *replayed)
    return Reaction(i, tuple(sends))


def follow_latest(before, reaction, z, m, rules):
    """Route via z if its SUB or UNS is newer. §6: the higher number has the "correct path"."""
    i, sends = reaction
    if m.t > before.stamp(m.subscriber).t:
        i = i.rerouted(m.subscriber, z)
    return release(Reaction(i, sends), [m.subscriber], rules)


def on_sub(i, z, m, rules):
    return follow_latest(i, alg4.on_sub(i, z, m, rules), z, m, rules)


def on_uns(i, z, m, rules):
    return follow_latest(i, alg4.on_uns(i, z, m, rules), z, m, rules)


def on_mig(i, z, m, rules):
    """Flood a fresh MIG. §6, WN23 §5: it is propagated "to the rest of the network"."""
    is_fresh = alg4.is_fresh(i, m.subscriber, m.t, m.h, rules)
    i, sends = alg4.on_mig(i, z, m, rules)
    if is_fresh:
        others = [send for send in sends if not isinstance(send.message, Mig)]
        onward = Mig(m.subscriber, m.previous, m.t, m.h + 1, m.anew)
        sends = (*broadcast(i, z, onward), *others)
    return release(Reaction(i, sends), [m.subscriber], rules)


def on_bmig(i, b_j, m, rules):
    listed = [s for s, _, _ in (*m.children, *m.others)]
    return release(alg6.on_bmig(i, b_j, m, rules), listed, rules)


def on_bsub(i, z, m, rules):
    return release(alg7.on_bsub(i, z, m, rules), [m.subscriber], rules)


def is_old(i, s, z, b_o, b_n, rules):
    """Put in O also the subscribers behind the new parent. §6: O is "the rest"."""
    return z == b_n or alg5.is_old(i, s, z, b_o, b_n, rules)


def is_closer(i, s, h, h_j, rules):
    """Compare the hop count that "is shown on C_j" (§6), as the reading hop-test=listed does."""
    return h_j <= i.stamp(s).h


protocol = variant(
    "mft-pubsub",
    replace={
        alg1.on_pub: on_pub,
        alg2.on_rep: on_rep,
        returns.on_return: on_return,
        alg4.on_sub: on_sub,
        alg4.on_uns: on_uns,
        alg4.on_mig: on_mig,
        alg5.is_old: is_old,
        alg6.on_bmig: on_bmig,
        alg6.is_closer: is_closer,
        alg7.on_bsub: on_bsub,
    },
)
