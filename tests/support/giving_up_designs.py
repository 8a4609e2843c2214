"""Variants of the repair that give up events: lazy ones, which must not pass, and honest ones."""

from dataclasses import dataclass, replace

from roamcheck import Timer, variant
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import LOST, EventId, SubscriberId
from roamcheck.spec.repaired import mftr_alg1_turns as alg1
from roamcheck.spec.repaired import mftr_alg2_events as alg2
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send, Subscriber


def design(replaced=None, **more):
    return variant("mft-pubsub-r", replace=replaced or {}, gives_up=True, **more)


def queued(i):
    return [s for s, _ in i.queues] + [s for _, s in getattr(i, "shelf", ())]


def has_route(i, s):
    return i.direction(s) is not None and i.is_up(i.direction(s))


def routed(i):
    return [s for s in queued(i) if has_route(i, s)]


def drop(i, s, rules=None):
    for e in i.queue(s):
        i = i.giving_up(e, s)
    return Reaction(i)


def send_first(i, s, rules=None):
    if not (has_route(i, s) and i.queue(s)):
        return Reaction(i)
    y, (e, *rest) = i.direction(s), i.queue(s)
    return Reaction(i.with_queue(s, tuple(rest)), (Send(y, alg1.pub(e, y, (s,))),))


def keep_all(i, s):
    return i, ()


def flush_first(i, s):
    return tuple(send_first(i, s))


def flush_last_hop(i, s):
    return alg1.flush(i, s) if i.direction(s) == s else (i, ())


EXPIRY = {"expiry": Timer(queued, drop)}
NEVER, LAST_HOP = {alg1.flush: keep_all}, {alg1.flush: flush_last_hop}

plain = design(timers=EXPIRY)
never = design(NEVER, timers=EXPIRY)
first_only = design({alg1.flush: flush_first}, timers=EXPIRY)
last_hop = design(LAST_HOP, timers=EXPIRY)
idle_retry = design(LAST_HOP, timers=EXPIRY | {"retry": Timer(queued, lambda i, s, _: Reaction(i))})
awaiting = design(LAST_HOP, timers={"expiry": Timer(queued, drop, awaits_reply=True)})
paced = design(NEVER, timers=EXPIRY | {"pace": Timer(routed, send_first)})


def send_or_drop(i, s, rules):
    return send_first(i, s) if has_route(i, s) else drop(i, s)


polled = design(NEVER, timers={"poll": Timer(queued, send_or_drop)})

# ---- a queue is marked by one timer, and dropped by a second ----


@dataclass(frozen=True)
class Marking(ArrowBroker):
    marked: frozenset[SubscriberId] = frozenset()


def mark(i, s, rules):
    return Reaction(replace(i, marked=i.marked | {s}))


def unmarked(i, s):
    return replace(i, marked=i.marked - {s})


def flush_unmarked(i, s):
    return (i, ()) if s in i.marked else alg1.flush(i, s)


STAGES = {
    "mark": Timer(lambda i: [s for s in queued(i) if s not in i.marked], mark),
    "sweep": Timer(lambda i: sorted(i.marked), lambda i, s, _: drop(unmarked(i, s), s)),
}
staged = design(broker=Marking, timers=STAGES)
staged_last_hop = design(LAST_HOP, broker=Marking, timers=STAGES)
dead_until_swept = design({alg1.flush: flush_unmarked}, broker=Marking, timers=STAGES)

# ---- a timer sends control messages; the answer may release the queue ----


@dataclass(frozen=True)
class Ping:
    subscriber: SubscriberId


@dataclass(frozen=True)
class Pong:
    subscriber: SubscriberId


def pinging(replaced, on_pong):
    def hops(i):
        return [i.direction(s) for s in routed(i)]

    def ping(i, y, rules):
        return Reaction(i, tuple(Send(y, Ping(s)) for s in routed(i) if i.direction(s) == y))

    def on_ping(i, z, m, rules):
        return Reaction(i, (Send(z, Pong(m.subscriber)),))

    return design(
        replaced,
        handlers={Ping: on_ping, Pong: on_pong},
        subscriber_handlers={Ping: lambda s, m, _: ClientReaction(s, (Pong(s.me),))},
        timers=EXPIRY | {"ping": Timer(hops, ping, awaits_reply=True)},
    )


chatty = pinging(LAST_HOP, lambda i, z, m, _: Reaction(i))
handshake = pinging(NEVER, lambda i, z, m, _: send_first(i, m.subscriber))

# ---- the last broker offers its queue, and a timer of the subscriber asks for it ----


@dataclass(frozen=True)
class Asking(Subscriber):
    must_ask: bool = False


def asking(on_request):
    def on_offer(s, m, rules):
        return ClientReaction(replace(s, must_ask=True))

    def ask(s, z, rules):
        return ClientReaction(replace(s, must_ask=False), (Pong(s.me),))

    def offer(i, s):
        is_last_hop = i.direction(s) == s and has_route(i, s) and i.queue(s)
        return (i, (Send(s, Ping(s)),)) if is_last_hop else alg1.flush(i, s)

    timer = Timer(lambda s: [s.me] if s.must_ask and s.attached else [], ask)
    return design(
        {alg1.flush: offer},
        subscriber=Asking,
        handlers={Pong: on_request},
        subscriber_handlers={Ping: on_offer},
        timers=EXPIRY,
        subscriber_timers={"ask": timer},
    )


def send_all(i, s, m, rules):
    if i.direction(s) != s or not i.is_up(s):
        return Reaction(i)
    return Reaction(i.with_queue(s, ()), tuple(Send(s, alg1.pub(e, s, (s,))) for e in i.queue(s)))


pulled = asking(send_all)
pulled_in_vain = asking(lambda i, z, m, _: Reaction(i))

# ---- events wait outside the queues ----


@dataclass(frozen=True)
class Shelving(ArrowBroker):
    shelf: tuple[tuple[EventId, SubscriberId], ...] = ()

    def held(self, s):
        return (*self.queue(s), *(e for e, x in self.shelf if x == s))


def shelve(i, e, s, z, y, rules):
    i = alg2.retain(i, e, s, z, y, rules)
    return replace(i.with_queue(s, ()), shelf=(*i.shelf, *((e, s) for e in i.queue(s))))


def unshelved(i, s):
    return replace(i.with_queue(s, i.held(s)), shelf=tuple(p for p in i.shelf if p[1] != s))


def shelving(may_send):
    def flush(i, s):
        return alg1.flush(unshelved(i, s), s) if has_route(i, s) and may_send(i, s) else (i, ())

    timers = {"expiry": Timer(queued, lambda i, s, _: drop(unshelved(i, s), s))}
    return design({alg2.retain: shelve, alg1.flush: flush}, broker=Shelving, timers=timers)


shelved = shelving(lambda i, s: True)
shelved_last_hop = shelving(lambda i, s: i.direction(s) == s)

# ---- no timers ----


def keep_none(i, e, s, z, y, rules):
    return i.giving_up(e, s) if y == LOST else i


def keep_oldest(i, e, s, z, y, rules):
    if y == LOST and i.queue(s):
        return i if e in i.queue(s) else i.giving_up(e, s)
    return alg2.retain(i, e, s, z, y, rules)


def drop_on_return(i, s):
    return (drop(i, s).broker if has_route(i, s) else i), ()


def drop_on_far_return(i, s):
    return alg1.flush(i, s) if i.direction(s) == s else drop_on_return(i, s)


def route_nowhere(i, e, subscribers, z, rules):
    for s in subscribers:
        i = i.giving_up(e, s)
    return Reaction(i)


at_once = design({alg2.retain: keep_none})
on_return = design({alg1.flush: drop_on_return})
on_far_return = design({alg1.flush: drop_on_far_return})
everything = design({alg2.route: route_nowhere})
one_slot = design({alg2.retain: keep_oldest})
