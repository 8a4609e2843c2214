"""Variants of mft-pubsub with one slip each, whose traces have sentences that no other has."""

from dataclasses import replace

from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg2_replay as alg2
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send


def keeps_local_route(i, z, m, rules):
    after, sends = alg4.on_mig(i, z, m, rules)
    if z != m.subscriber and m.subscriber in i.next_hops(m.subscriber):
        after = replace(after, routing=i.routing)
    return Reaction(after, sends)


def invents_timestamp(i, z, m, rules):
    after, sends = alg4.on_mig(i, z, m, rules)
    return Reaction(after.with_stamp(m.subscriber, m.t + 1, m.h + 1), sends)


def keeps_cancellation_to_itself(i, z, m, rules):
    return Reaction(i, ())


def forgets_filters(i, z, m, rules):
    after, _ = alg4.on_uns(i, z, m, rules)
    return Reaction(after.without_entries(m.subscriber), ())


def empties_queues(i, z, m, rules):
    return alg1.on_pub(replace(i, queues=()), z, m, rules)


def sends_twice(i, z, m, rules):
    after, sends = alg1.on_pub(i, z, m, rules)
    return Reaction(after, (*sends, *sends))


def keeps_replay(i, z, m, rules):
    return Reaction(i.enqueued(m.event, m.subscriber), ())


def routes_to_another_client(i, z, m, rules):
    after, sends = alg4.on_mig(i, z, m, rules)
    others = [s for s in i.subscribers if s != m.subscriber]
    return Reaction(after.rerouted(m.subscriber, others[0]) if others else after, sends)


def tells_old_broker_directly(i, z, m, rules):
    after, sends = alg4.on_mig(i, z, m, rules)
    if z == m.subscriber and m.previous != i.me:
        sends = (Send(m.previous, m),)
    return Reaction(after, sends)


SLIPS = {
    routes_to_another_client: alg4.on_mig,
    tells_old_broker_directly: alg4.on_mig,
    keeps_local_route: alg4.on_mig,
    invents_timestamp: alg4.on_mig,
    keeps_cancellation_to_itself: alg4.on_uns,
    forgets_filters: alg4.on_uns,
    empties_queues: alg1.on_pub,
    sends_twice: alg1.on_pub,
    keeps_replay: alg2.on_rep,
}
VARIANTS = {
    slip.__name__: variant("mft-pubsub", replace={original: slip})
    for slip, original in SLIPS.items()
}
