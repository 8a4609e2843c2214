"""Deliver the events that subscribers would miss because a broker has restarted.

Only the publisher's broker matches an event against the subscribers' filters, and a restart erases
those filters. So the broker sends each event to the subscribers that it knows, and keeps a copy.
When a filter comes back, it matches the kept events again.

The broker could instead refuse events until all filters are back. But a restart looks like a first
start, so one absent broker would then stop every publisher.

Even a broker without this module answers a probe. Filters come back in three ways:

* Other brokers send them, as `BsubClaim`. The restarted broker then sends a probe, the *survey*.
  Links are FIFO, so once the echoes have arrived, so have the filters.
* The subscriber sends them, as `Sub`. That looks like a new subscription, so its broker *announces*
  that the filter is old. The announcement is a probe whose token begins with `RESTORED`.
* The subscriber's broker knows the subscriber, but lacks a filter that only a crashed broker had.
  Only the client can tell that from a new filter, so the client announces it. Its probe's token
  has `HELD`, the filter's digest and its age. The age is needed because a broker that did not
  crash may keep events from before the filter.

A new subscription also travels as `BsubClaim` if it lists several filters. It must not get earlier
events, so a probe precedes it whose token is `LISTED` and the version of those filters.
"""

from __future__ import annotations

import asyncio
import re
import secrets
import time
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256
from typing import Any

from roamcheck.spec import filters
from roamcheck.spec.messages import (
    BmigOnce,
    BqueryNumber,
    BsubClaim,
    EventId,
    FilterId,
    PubFor,
    SubscriberId,
)
from roamcheck.spec.repaired.mftr_alg2_events import matched

from . import backlog, content
from .codec import Echo, Probe
from .probes import Probes

RESTORED = "restored-"
LISTED = "listed-"
HELD = "held-"
SURVEY_SECONDS = 0.1
# How long events are still kept after all brokers have answered, so that clients can return. The
# time is fixed because the brokers may have forgotten whom to wait for.
RETURN_SECONDS = 60.0


def held_prefix(text: FilterId) -> str:
    """Return the start of a filter's `HELD` token, which its age in nanoseconds completes."""
    return f"{HELD}{sha256(text.encode()).hexdigest()[:16]}-"


@dataclass(slots=True)
class KeptEvent:
    event: EventId
    attributes: filters.Attributes
    targets: tuple[SubscriberId, ...]  # the subscribers to which the event has been routed
    time_ns: int  # when this broker accepted the event


class Recovery:
    """The events published since a broker's start, kept for replay when it relearns a filter."""

    def __init__(self, probes: Probes, broker_count: int, warn: Callable[[str], None]) -> None:
        self.probes = probes
        self.router = probes.router
        self.name = self.router.state.me
        self.broker_count = broker_count
        self.warn = warn
        self.surveyor = SubscriberId(f"survey-{secrets.token_hex(8)}")  # a probe needs a subscriber
        self.is_surveying = False
        self.has_reached_all = False
        self.is_over = False
        self.kept = deque[KeptEvent]()
        self.size = 0  # of `kept`, in bytes
        self.dropped = 0
        # For each subscriber, the number of events that were published before it was known.
        self.missed: dict[SubscriberId, int] = {}
        self.reported = Counter[SubscriberId]()  # the dropped events that each has been told of
        self.replayed: dict[SubscriberId, set[FilterId]] = {}
        self.listed: dict[SubscriberId, str] = {}  # the token of each one's last `LISTED` probe

    async def run(self) -> None:
        """Survey until every broker answers, wait for returning clients, and free the events."""
        while not self.has_reached_all:
            if not self.is_surveying:
                self.is_surveying = True
                self.probes.on_probe(self.name, Probe(self.surveyor, secrets.token_hex(8)))
            await asyncio.sleep(SURVEY_SECONDS)
        await asyncio.sleep(RETURN_SECONDS)
        self.is_over = True
        self.kept.clear()
        self.missed.clear()
        self.replayed.clear()
        self.listed.clear()

    def on_echo(self, echo: Echo) -> None:
        """Handle the result of one of this broker's own probes."""
        if echo.subscriber == self.surveyor:
            self.is_surveying = False
            if len(echo.versions) == self.broker_count:
                self.has_reached_all = True

    def publish(self, publisher: str, event: EventId) -> None:
        """Route an event to the known subscribers, and keep it. On overflow, drop the oldest."""
        targets = tuple(matched(self.router.state, event, content.RULES))
        self.router.receive(publisher, PubFor(event, targets))
        attributes = content.validated_attributes(event)
        self.kept.append(KeptEvent(event, attributes, targets, time.time_ns()))
        self.size += len(event)
        while len(self.kept) > backlog.MAX_QUEUED_EVENTS or self.size > backlog.MAX_QUEUED_BYTES:
            self.size -= len(self.kept.popleft().event)
            self.dropped += 1
            if self.dropped == 1 and not self.has_reached_all:
                self.warn("queue overflow: dropping the oldest events for unreached brokers")

    def after_control(self, message: Any) -> None:
        """Replay kept events to a subscriber that turns out to be older than this broker process.

        The evidence is `message`, a message about filters or routes that the router has just
        handled.
        """
        if self.is_over:
            return
        state = self.router.state
        subscriber = getattr(message, "subscriber", None)
        if subscriber and state.number(subscriber):
            self.missed.setdefault(subscriber, self.dropped + len(self.kept))
        if self.has_reached_all:
            return
        if isinstance(message, BsubClaim):
            is_new = self.listed.pop(message.subscriber, "") == f"{LISTED}{message.t}"
            if not is_new:
                self.replay(message.subscriber)
        # A restarted client looks like a new subscriber. It is really an old one if a neighbour
        # knows an earlier version of its filters. In that case, tell all brokers.
        versions: tuple[tuple[SubscriberId, int], ...] = ()
        if isinstance(message, BmigOnce):
            versions = (*message.children, *message.others)
        elif isinstance(message, BqueryNumber | BsubClaim):
            versions = ((message.subscriber, message.t),)
        for subscriber, version in versions:
            if 0 < version < state.number(subscriber):
                self.announce(subscriber)

    def announce(self, subscriber: SubscriberId) -> None:
        """Tell every reachable broker that the subscriber had its filters before a restart."""
        self.replay(subscriber)
        self.probes.on_probe(self.name, Probe(subscriber, RESTORED + secrets.token_hex(8)))

    def announce_list(self, subscriber: SubscriberId, version: int) -> None:
        """Tell every reachable broker that this version of the filters is new, not relearned."""
        self.probes.on_probe(self.name, Probe(subscriber, f"{LISTED}{version}"))

    def on_probe(self, probe: Probe) -> None:
        if probe.token.startswith(LISTED) and not self.has_reached_all:
            self.listed[probe.subscriber] = probe.token
        if probe.token.startswith(RESTORED):
            self.replay(probe.subscriber)
        if self.kept and (held := re.fullmatch(rf"({HELD}\w+-)(\d+)", probe.token)):
            current = self.router.state.filters(probe.subscriber)
            named = {text for text in current if held_prefix(text) == held[1]}
            # An age needs no agreement between clocks. The probe's travel makes `since` late,
            # so no event from before the filter is sent.
            since = time.time_ns() - int(held[2])
            lost = self.dropped if since <= self.kept[0].time_ns else 0
            self.resend(probe.subscriber, named, lost, since)

    def replay(self, subscriber: SubscriberId) -> None:
        """Send the subscriber the kept events that it has missed, once for each of its filters."""
        current = set(self.router.state.filters(subscriber))
        if self.is_over or not current:
            return
        missed = 0 if subscriber in self.replayed else self.missed.get(subscriber, 0)
        replayed = self.replayed.setdefault(subscriber, set())
        self.resend(subscriber, current - replayed, min(self.dropped, missed), since=0)
        replayed.update(current)

    def resend(self, subscriber: SubscriberId, texts: set[FilterId], lost: int, since: int) -> None:
        """Send the matching events kept from time `since` on, unless the subscriber has had them.

        A loss report comes first if the subscriber may have missed the first `lost` dropped events.
        `lost` is an upper bound, since dropped events can no longer be matched against filters.
        """
        if (unreported := lost - self.reported[subscriber]) > 0:
            self.reported[subscriber] = lost
            self.router.receive(self.name, PubFor(content.loss_report(unreported), (subscriber,)))
        relearned = [content.decode_filter(text) for text in texts]
        for kept in self.kept if relearned else ():
            is_match = any(filters.matches(one, kept.attributes) for one in relearned)
            if is_match and kept.time_ns >= since and subscriber not in kept.targets:
                kept.targets += (subscriber,)
                self.router.receive(self.name, PubFor(kept.event, (subscriber,)))
