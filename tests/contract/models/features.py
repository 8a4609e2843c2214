"""A variant with any choice of features, for test_variant_features.py.

Where a feature has had its effect, the variant calls `took_effect`, which the test watches.
"""

import time
from dataclasses import dataclass, replace

from roamcheck import Link, Timer, variant
from roamcheck.spec.algorithms import alg1_mobile_clients
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import EventId
from roamcheck.spec.repaired import mftr_alg1_turns, mftr_alg2_events
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Send, Subscriber

PSEUDOCODE, REPAIR = "mft-pubsub", "mft-pubsub-r"


@dataclass(frozen=True)
class Ping:
    cause: str


@dataclass(frozen=True)
class Parcel:
    event: EventId


@dataclass(frozen=True)
class Marked(Broker):
    due: tuple[str, ...] = ()


@dataclass(frozen=True)
class MarkedArrow(ArrowBroker):
    due: tuple[str, ...] = ()


@dataclass(frozen=True)
class Reader(Subscriber):
    is_due: bool = False

    def accepted(self, e):
        took_effect("subscriber")
        return replace(super().accepted(e), is_due=True)


def took_effect(feature):
    return True


def build(base, chosen, is_set=False, fails=False):
    """Return `base` with the `chosen` features. With `fails`, a delivery violates `always`."""
    chosen = frozenset(chosen)
    is_repair = base == REPAIR
    original = mftr_alg2_events.on_pub_of_publisher if is_repair else alg1_mobile_clients.on_pub
    timers = tuple(sorted(chosen & {"timers", "awaits_reply", "lasts"}))  # they fire in turn
    # Code that can reach a clock runs under slower guards.
    clock = time.monotonic if "harmless" in chosen else None
    sends_ping = not chosen.isdisjoint({"handlers", "link_property", "net_property"})

    def plain_on_pub(i, z, m, rules):
        """Use none of the new classes, which `prove` could not follow."""
        i, sends = original(i, z, m, rules)
        if z not in i.publishers:
            return Reaction(i, sends)
        took_effect("replace")
        if "base" in chosen:
            took_effect("base")
        if is_set:
            took_effect("params")
        if clock:
            clock()  # refused unless it is declared
            took_effect("harmless")
        if rules.readings.on_return == "reroute":
            took_effect("on-return")
        if rules.readings.acknowledged_links == "on":
            took_effect("acknowledged-links")
        if rules.readings.custody == "on":
            took_effect("custody")
        return Reaction(i, sends)

    def on_pub(i, z, m, rules):
        i, sends = plain_on_pub(i, z, m, rules)
        if z not in i.publishers:
            return Reaction(i, sends)
        if "gives_up" in chosen:
            for s, events in i.queues:
                if m.event in events:
                    i = i.giving_up(m.event, s)  # refused unless it is declared
                    took_effect("gives_up")
                    return Reaction(i, sends)
        if isinstance(i, (Marked, MarkedArrow)):
            took_effect("broker")
            i = replace(i, due=timers)
        sends = [*sends, *(Send(y, Ping("handlers")) for y in i.neighbours if sends_ping)]
        if "subscriber_handlers" in chosen:
            sends += [Send(s, Ping("subscriber_handlers")) for s in i.subscribers]
        if "returned" in chosen:
            sends += [Send(s, Parcel(m.event)) for s in i.subscribers]
        return Reaction(i, tuple(sends))

    def on_ping(i, z, m, rules):
        took_effect(m.cause)
        return Reaction(i)

    def on_ping_at_subscriber(s, m, rules):
        took_effect(m.cause)
        return ClientReaction(s, ())

    def on_parcel(s, m, rules):
        return ClientReaction(s, ())

    def on_returned_parcel(i, y, m, rules):
        took_effect("returned")
        return Reaction(i)

    def on_link_down(i, z, rules):
        took_effect("on_link_down")
        if is_repair:
            i = mftr_alg1_turns.on_link_down(i, z, rules)
        if "link_down_sends" not in chosen:
            return i
        return Reaction(i, tuple(Send(y, Ping("link_down_sends")) for y in i.neighbours))

    def timer(name):
        def timeout(i, z, rules):
            took_effect(name)
            return Reaction(replace(i, due=i.due[1:]))

        return Timer(
            lambda i: i.neighbours[:1] if name in i.due[:1] else (),
            timeout,
            awaits_reply=name == "awaits_reply",
            lasts=1 if name == "lasts" else None,
        )

    def subscriber_timeout(s, z, rules):
        took_effect("subscriber_timers")
        return ClientReaction(replace(s, is_due=False), ())

    def always(s: Subscriber):
        return not s.received or (took_effect("always") and not fails)

    def when_quiescent(s: Subscriber):
        return took_effect("when_quiescent")

    def link_property(link: Link):
        return Ping("handlers") not in link.forward or took_effect("link_property")

    def net_property(net):
        messages = [m for _, _, m in net.in_flight]
        return Ping("handlers") not in messages or took_effect("net_property")

    def measured(s: Subscriber, now):
        return took_effect("measures")

    broker = {"broker": MarkedArrow if is_repair else Marked}
    handlers = {"handlers": {Ping: on_ping}}
    subscriber = {"subscriber": Reader}
    keywords = {
        "handlers": handlers,
        "returned": {
            "returned": {Parcel: on_returned_parcel},
            "subscriber_handlers": {Parcel: on_parcel},
        },
        "on_link_down": {"on_link_down": on_link_down},
        "link_down_sends": {"on_link_down": on_link_down} | handlers,
        "broker": broker,
        "subscriber": subscriber,
        "subscriber_handlers": {"subscriber_handlers": {Ping: on_ping_at_subscriber}},
        **{name: {"timers": {name: timer(name)}} | broker for name in timers},
        "subscriber_timers": {
            "subscriber_timers": {"read": Timer(lambda s: [s.me] * s.is_due, subscriber_timeout)},
            **subscriber,
        },
        "gives_up": {"gives_up": True},
        "reroot_migrates": {"reroot_migrates": False},
        "hops": {"hops": False},
        "always": {"always": [always]},
        "when_quiescent": {"when_quiescent": [when_quiescent]},
        "link_property": {"always": [link_property]} | handlers,
        "net_property": {"always": [net_property]} | handlers,
        "measures": {"measures": [measured]},
        "name": {"name": "christened"},
        "harmless": {"harmless": ["time.monotonic"]},
    }
    is_plain = chosen.isdisjoint(keywords.keys() - {"name", "harmless"})
    merged = {"replace": {original: plain_on_pub if is_plain else on_pub}}
    for feature in sorted(chosen & keywords.keys()):
        for key, value in keywords[feature].items():
            if isinstance(value, dict):
                value = merged.get(key, {}) | value
            elif isinstance(value, list):
                value = merged.get(key, []) + value
            merged[key] = value
    if "base" in chosen:  # the features must survive a further variant
        return variant(variant(base, **merged), name=merged.get("name"))
    return variant(base, **merged)
