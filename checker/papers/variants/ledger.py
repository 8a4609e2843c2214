"""Keep the record that the properties read out of the hands of a variant's clients.

A `Subscriber` holds the protocol's state, and also the truth: where the application is, what it
asked for, is owed and has received. A function that emptied `wants` would lose a subscription, and
the evidence with it. So a variant's function only gets a copy, and the truth follows the
application's requests alone. If the copy comes back different, the difference is kept in
`overwritten`, and the function gets it again next time. Otherwise the state is the same as without
a ledger, so a variant and its base have the same states for as long as they act alike.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from types import ModuleType
from typing import Any

from roamcheck.spec.algorithms import clients as faithful
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.copying import replace
from roamcheck.spec.messages import BrokerId, EventId, FilterId, Uns
from roamcheck.spec.own import own_fields, strings_in, unwrapped
from roamcheck.spec.rules import Rules
from roamcheck.spec.state import Publisher, Subscriber, as_overwritten

from .supervision import Supervisor, storable

OVERWRITABLE = ("me", "broker", "attached", "wants", "asked", "received")
GHOSTS = ("owed", "unwanted", "published")  # what a function writes to these is dropped


class Ledger:
    """Stands for the module `clients` of a variant, and has the functions that the nodes call."""

    def __init__(self, clients: ModuleType, supervisor: Supervisor) -> None:
        self.clients = clients
        self.supervisor = supervisor

    def attach(self, s: Subscriber, b: BrokerId, rules: Rules, anew: bool) -> ClientReaction:
        truth, _ = faithful.attach(s, b, uncounted(rules), anew)
        return self.step(self.clients.attach, s, truth, b, rules, anew)

    def subscribe(self, s: Subscriber, f: FilterId, rules: Rules) -> ClientReaction:
        truth, _ = faithful.subscribe(s, f, uncounted(rules))
        return self.step(self.clients.subscribe, s, truth, f, rules)

    def unsubscribe(self, s: Subscriber, f: FilterId, rules: Rules) -> ClientReaction:
        truth, _ = faithful.unsubscribe(s, f, uncounted(rules))
        return self.step(self.clients.unsubscribe, s, truth, f, rules)

    def on_filters(self, s: Subscriber, m: object, rules: Rules) -> ClientReaction:
        return self.handle(self.clients.on_filters, s, m, rules)

    def handle(
        self, handler: Callable[..., ClientReaction], s: Subscriber, m: object, rules: Rules
    ) -> ClientReaction:
        return self.step(handler, s, s, m, rules)

    def detach(self, s: Subscriber) -> Subscriber:
        seen = copy_for_variant(s)
        return self.entered(seen, self.clients.detach(seen), faithful.detach(s), None)

    def accept(self, s: Subscriber, e: EventId) -> Subscriber:
        seen = copy_for_variant(s)
        return self.entered(seen, self.supervisor.call_method(seen, "accepted", e), s, e)

    def attach_publisher(self, p: Publisher, b: BrokerId) -> Publisher:
        return with_truth(self.clients.attach_publisher(p, b), faithful.attach_publisher(p, b))

    def detach_publisher(self, p: Publisher) -> Publisher:
        return with_truth(self.clients.detach_publisher(p), faithful.detach_publisher(p))

    def step(
        self, function: Callable[..., ClientReaction], s: Subscriber, truth: Subscriber, *given: Any
    ) -> ClientReaction:
        """Call a function whose first two arguments are the subscriber and what it reacts to."""
        subject, rules, *_ = given
        seen = copy_for_variant(s)
        written, sends = function(seen, *given)
        sends = tuple([self.supervisor.declared(s.me, m, False, rules) for m in sends])
        if any(type(m) is Uns and m.filter in truth.wants for m in sends):
            self.supervisor.warn_of_gap("a subscriber sends UNS for a filter that is still wanted")
        return ClientReaction(self.entered(seen, written, truth, subject), sends)

    def entered(
        self, seen: Subscriber, written: Any, truth: Subscriber, subject: object
    ) -> Subscriber:
        """Return the state after a function has turned `seen` into `written`."""
        written = self.supervisor.checked_state(seen, written)
        values = {name: getattr(truth, name) for name in (*OVERWRITABLE, *GHOSTS)}
        if handed := handed_over(seen, written):
            # It can hand over only an event that it has: one that has just come, or that it kept.
            kept = tuple(getattr(seen, name) for name, _ in own_fields(seen))
            present = {*strings_in((subject, kept)), *map(unwrapped, truth.received)}
            values["received"] += tuple(e for e in handed if unwrapped(e) in present)
        overwritten = tuple(
            (name, storable(getattr(written, name), f"{type(written).__name__}.{name}"))
            for name in OVERWRITABLE
            if getattr(written, name) != values[name]
        )
        return replace(written, **values, overwritten=overwritten, just_accepted=())  # type: ignore[no-any-return]


def uncounted(rules: Rules) -> Rules:
    """Sequence numbers are the protocol's business, so the ledger computes none."""
    return replace(rules, timestamps=False)


def copy_for_variant(s: Subscriber) -> Subscriber:
    """No real subscriber could know what it is owed."""
    return replace(as_overwritten(s), owed=(), unwanted=())


def handed_over(seen: Subscriber, written: Subscriber) -> Sequence[EventId]:
    """Return the events that were passed to `accepted`, or else appended to `received`."""
    if written.just_accepted or written.received is seen.received:
        return written.just_accepted
    known = len(seen.received)
    events = tuple(written.received)
    return events[known:] if events[:known] == seen.received else ()


def with_truth(written: Publisher, truth: Publisher) -> Publisher:
    """A publisher has no state of the protocol's, except in the link layer."""
    names = ("me", "broker", "attached", "published")
    return replace(written, **{name: getattr(truth, name) for name in names})
