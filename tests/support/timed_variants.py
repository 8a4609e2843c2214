"""Variants with correct and faulty timers, each with a scenario that tests it."""

from dataclasses import dataclass, replace

from roamcheck import Timer, variant
from roamcheck.spec.algorithms import clients
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import Mig
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send, Subscriber

BASE = "mft-pubsub-r"
ROAM = {
    "format": "roamcheck-scenario/1",
    "name": "roam",
    "network": {"leaders": ["b1"], "links": [["b1", "b2"]]},
    "filters": {"f": {"t": 1}},
    "subscribers": {"s1": {"at": "b2", "filters": ["f"]}},
    "publishers": {"p1": {"at": "b1"}},
    "events": {"e1": {"from": "p1", "attributes": {"t": 1}}},
    "free": {"publish": 1, "client-moves": 1},
}
LOSES_MIG = ROAM | {
    "free": {"publish": 1, "client-moves": 1, "losses": 1},
    "assume": {"radio": "silent", "lossy": ["MIG"]},
}
RESTLESS = {"eventual-quiescence", "eventual-delivery"}


def do_nothing(i, z, rules):
    return Reaction(i)


# ---- a timer sends each queue on, or lets its oldest event expire --------------------------------


def sendable(i):
    return [s for s, _ in i.queues if i.direction(s) is not None and i.is_up(i.direction(s))]


def send_queue(i, s, rules):
    y = i.direction(s)
    return Reaction(i.with_queue(s, ()), tuple(Send(y, turns.pub(e, y, (s,))) for e in i.queue(s)))


def send_twice(i, s, rules):
    i, sends = send_queue(i, s, rules)
    return Reaction(i, sends * 2)


def batching(running=sendable, timeout=send_queue):
    return variant(BASE, {turns.flush: lambda i, s: (i, ())}, timers={"t": Timer(running, timeout)})


def queued_for(i):
    return [s for s, _ in i.queues]


def expire(i, s, rules):
    return Reaction(i.with_queue(s, i.queue(s)[1:]))


expiring = variant(BASE, timers={"expiry": Timer(queued_for, expire)})

# ---- a subscriber repeats its MIG until its broker answers ---------------------------------------


@dataclass(frozen=True)
class Welcome:
    pass


@dataclass(frozen=True)
class Insistent(Subscriber):
    unanswered: tuple[Mig, ...] = ()
    fired: int = 0


def attach(s, b, rules, anew=False):
    s, sends = clients.attach(s, b, rules, anew)
    return ClientReaction(replace(s, unanswered=tuple(m for m in sends if type(m) is Mig)), sends)


def on_mig(i, z, m, rules):
    i, sends = filters.on_mig(i, z, m, rules)
    return Reaction(i, (*sends, Send(z, Welcome())))


def on_welcome(s, m, rules):
    return ClientReaction(replace(s, unanswered=()))


def awaited(s):
    return [s.broker] if s.attached and s.unanswered else []


def resend(s, z, rules):
    return ClientReaction(s, s.unanswered)


def give_up(s, z, rules):
    return ClientReaction(replace(s, unanswered=()))


def resending(timeout=resend, running=awaited, **options):
    return variant(
        BASE,
        {clients.attach: attach, clients.detach: detach, filters.on_mig: on_mig},
        subscriber=Insistent,
        subscriber_handlers={Welcome: on_welcome},
        subscriber_timers={"retry": Timer(running, timeout, awaits_reply=True)},
        **options,
    )


def detach(s):
    return replace(clients.detach(s), unanswered=())


def counting(most):
    """Return a variant whose property fails once its timer has fired over `most` times."""

    def is_patient(s: Insistent):
        return s.fired <= most

    def timeout(s, z, rules):
        return resend(replace(s, fired=s.fired + 1), z, rules)

    return resending(timeout, always=[is_patient])


# ---- brokers echo a message until a lease expires ------------------------------------------------


@dataclass(frozen=True)
class Ping:
    pass


@dataclass(frozen=True)
class Leasing(ArrowBroker):
    lease: str = ""  # the name of the timer that runs
    peer: str = ""


def chatting(renewals, awaits_reply=False):
    """Return a variant in which each echo replaces the running timer as `renewals` says."""

    def start(i, z, m, rules):
        i, sends = filters.on_mig(i, z, m, rules)
        pings = tuple(Send(y, Ping()) for y in i.neighbours)
        return Reaction(replace(i, lease="odd", peer=i.neighbours[0]), (*sends, *pings))

    def on_ping(i, z, m, rules):
        if i.peer and not i.lease:
            return Reaction(i)
        return Reaction(replace(i, lease=renewals.get(i.lease, "")), (Send(z, m),))

    def lease(name):
        def end(i, z, rules):
            return Reaction(replace(i, lease=""))

        return Timer(lambda i: [i.peer] if i.lease == name else [], end, awaits_reply)

    timers = {name: lease(name) for name in ("odd", "even")}
    return variant(BASE, broker=Leasing, handlers={Mig: start, Ping: on_ping}, timers=timers)


# A second timer of the same broker fires without end until the first has emptied the queue.
NOISY = variant(batching(), timers={"noise": Timer(sendable, do_nothing)})
STRANDED = {"no-stranded-event", "eventual-delivery"}
# By name: the scenario, the variant, and the properties that it violates.
CASES = {
    "batches": (ROAM, batching(), set()),
    "repeats-names": (ROAM, batching(lambda i: (s for s in sendable(i) * 2)), set()),
    "two-timers": (ROAM, NOISY, set()),
    "armed-only-at-home": (ROAM, batching(lambda i: filter(i.is_home, sendable(i))), STRANDED),
    "never-stops": (ROAM, batching(timeout=do_nothing), RESTLESS),
    "sends-twice": (ROAM, batching(timeout=send_twice), {"no-duplicate"}),
    "expires": (ROAM, expiring, {"delivered", "eventual-delivery"}),
    "resends": (LOSES_MIG, resending(), set()),
    "gives-up": (LOSES_MIG, resending(give_up), {"routing-converged"}),
    "lease-runs-on": (ROAM, chatting({"odd": "odd"}), set()),
    "lease-is-restarted": (ROAM, chatting({"odd": "even", "even": "odd"}), RESTLESS),
    "link-is-never-empty": (ROAM, chatting({"odd": "odd"}, awaits_reply=True), RESTLESS),
}

# The text of a variant's file, for commands.
EXPIRY = """
from roamcheck import Timer, variant
from roamcheck.spec.rules import Reaction

def expire(i, s, rules):
    return Reaction(i.with_queue(s, ()))

timer = Timer(lambda i: [s for s, _ in i.queues], expire)
protocol = variant("mft-pubsub-r", timers={"expiry": timer})
"""
