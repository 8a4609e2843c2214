"""Check what becomes of the events that wait in a variant which may give them up.

Giving up cancels a debt, and a timer that gives up empties a queue before the network is quiescent.
So `delivered` and `no-stranded-event` would hold for a variant that never replays a queue. Three
things expose such a variant:

* `only_expiring` finds a queue that its subscriber could get, but that no timer would send.
* `NO_REPLAY` says that a whole scope or hunt has sent no waiting event.
* A note counts the events that were given up.

The first two are doubts and not violations, since a sound design may drop events on purpose.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from enum import StrEnum
from functools import partial
from typing import Any, cast

from roamcheck.checker.support.text import plural
from roamcheck.model.interface import SCENARIO_SEMANTICS, Predicate, Property, PropertyKind, State
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.overlay import Overlay, OverlayView
from roamcheck.model.papers.rests import has_armed_timer, is_idle
from roamcheck.nodes.interface import Note
from roamcheck.nodes.violation import Violation
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.messages import Frame
from roamcheck.spec.own import EXCUSED, STRANDED, strings_in
from roamcheck.spec.state import Broker, GivenUp

from .giving_up import addressees

type Nodes = Mapping[str, Any]  # local states, by name
NOT_STRANDED = "no-stranded-event"
# The most handler calls with which `may_release` looks ahead. Timers that count may never repeat a
# state, and messages may answer each other for ever.
MAX_CALLS = 20_000
NO_REPLAY = CodedWarning(
    Code.NEVER_JUDGED,
    "no event that had to wait was ever sent on, so giving up has excused them all; replay the"
    " queues, or choose --kinds in which a subscriber leaves and returns",
    "delivered",
)


class Fate(StrEnum):
    """What a broker does with an event that waits, or would have to wait."""

    SENT = "sent"
    GIVEN_UP = "given up"
    GIVEN_UP_WITH_ROUTE = "given up with a route"  # the next hop to the subscriber was up


def fates(
    layout: ScenarioLayout, before: Any, after: Any, sends: Iterable[Any]
) -> Iterator[tuple[Fate, str, str]]:
    """Yield (fate, event, subscriber) for one handler call, given its node's two local states."""
    if not isinstance(before, Broker):
        return
    protocol = layout.protocol
    may_hold = before.queues or protocol.holds_events_elsewhere
    for send in sends:
        to, m = cast(Any, (send.to, send.word) if isinstance(send, Note) else send)
        m = m.message if type(m) is Frame else m
        has_events = protocol.carries_event(m) or type(m) in protocol.name_events
        if isinstance(m, GivenUp):
            yield Fate.GIVEN_UP, m.event, to
            if any(Broker.is_up(after, y) for y in Broker.next_hops(after, to)):
                yield Fate.GIVEN_UP_WITH_ROUTE, m.event, to
        elif may_hold and has_events and Broker.is_up(after, to):
            named = {*strings_in(m)}
            for s in (to,) if to in layout.subscriber else addressees(m) or Broker.known(after):
                yield from ((Fate.SENT, e, s) for e in layout.acts.held(before, s) if e in named)


def needs_replay(layout: ScenarioLayout, properties: Collection[str]) -> bool:
    """Return whether a check of `properties` deserves `NO_REPLAY` unless an event is replayed."""
    checks_delivery = "delivered" in properties or "eventual-delivery" in properties
    return checks_delivery and layout.protocol.gives_up == EXCUSED


def given_up_note(seen: Collection[tuple[Fate, str]], events: Collection[str]) -> CodedWarning:
    """Return the note that counts those of a model's `events` which some execution gives up."""
    count = sum((Fate.GIVEN_UP, e) in seen for e in events)
    text = f"{count} of {plural(len(events), 'event')} given up in some execution"
    if count:
        routed = sum((Fate.GIVEN_UP_WITH_ROUTE, e) in seen for e in events)
        text += f", {routed or 'none'} while the next hop to the subscriber was up"
    return CodedWarning(Code.GIVEN_UP, text)


# ---- events that can only expire -----------------------------------------------------------------


def may_expire(layout: ScenarioLayout, properties: Collection[str]) -> bool:
    """Return whether a timer could hide a violation of `no-stranded-event`, if that is checked."""
    protocol = layout.protocol
    return bool(protocol.gives_up and protocol.timers) and NOT_STRANDED in properties


def expiry_property(layout: ScenarioLayout) -> Property:
    """Return the invariant that `only_expiring` finds nothing while only timers are pending."""
    slots = tuple(range(len(layout.names)))
    nodes = {name: layout.slot[name] for name in layout.nodes}
    links = [slot for slot in slots if slot not in (*nodes.values(), layout.overlay, layout.budget)]

    def check(state: State) -> Violation | None:
        if not all(is_idle(layout, slot, state[slot]) for slot in (*links, layout.overlay)):
            return None
        states = {name: state[slot] for name, slot in nodes.items()}
        if layout.framed and any(has_armed_timer(layout, own) for own in states.values()):
            return None
        doubt = only_expiring(layout, cast(Overlay, state[layout.overlay]), states)
        return None if doubt is None else Violation(str(doubt))

    views: Any = dict.fromkeys((*nodes.values(), layout.overlay))
    views |= {slot: partial(is_idle, layout, slot) for slot in links}
    predicate = Predicate(slots, check, reads_lazily=True, projections=views)
    doubt = Code.ONLY_EXPIRES, NOT_STRANDED
    return Property(STRANDED, PropertyKind.EVERY_STATE, (predicate,), required=False, doubt=doubt)


def only_expiring(layout: ScenarioLayout, overlay: Overlay, nodes: Nodes) -> CodedWarning | None:
    """Return a doubt if events wait in their subscriber's component, and no timer would send one.

    No message may be in flight. Without a running timer, `no-stranded-event` itself decides.
    """
    brokers: Any = {name: i for name, i in nodes.items() if name in layout.broker}
    holders = [b for b, i in brokers.items() if i.queues or layout.protocol.holds_events_elsewhere]
    # A variant's calls are compared with the base's, but the calls that look ahead are no steps.
    unrecorded: Callable[..., bool] = cast(Any, layout.algorithms).unrecorded
    for s in (own for name, own in nodes.items() if name in layout.subscriber and own.attached):
        for b in holders:
            events = [e for e in layout.acts.held(brokers[b], s.me) if e not in s.received]
            if not events or b not in OverlayView(overlay, brokers).component(s.broker):
                continue
            has_timer = any(map(layout.running_timers, nodes.values()))
            if has_timer and not unrecorded(may_release, layout, nodes, b, s.me, {*events}):
                text = (
                    f"{b} holds an event for {s.me}, which is connected to it, but can only give it"
                    " up; send a queue once its route is back, give up an event in the step that"
                    " rules out sending it, or give a timer that retransmits awaits_reply=True"
                )
                return CodedWarning(Code.ONLY_EXPIRES, text, NOT_STRANDED)
    return None


def may_release(layout: ScenarioLayout, nodes: Nodes, b: str, s: Any, events: set[Any]) -> bool:
    """Return whether some sequence of timeouts makes broker b pass on one of `events` for s.

    This is a breadth-first search without moves or losses. One step fires a timer, and delivers
    every message that results. So a timer may release a queue through an exchange of messages, but
    messages that change nothing about the queue excuse nothing.
    """
    # If only the variant repeats what the radio loses, its last attempt may have been lost too.
    may_be_lost = layout.assume.radio != "reliable" and not layout.framed
    seen = {tuple(nodes.values())}
    frontier = deque([nodes])
    calls = 0
    while frontier and calls < MAX_CALLS:
        before = frontier.popleft()
        for u, timer, z in [(u, *t) for u, n in before.items() for t in layout.running_timers(n)]:
            is_towards_s = u == b and z in Broker.next_hops(before[b], s) and before[b].is_up(z)
            if may_be_lost and timer.awaits_reply and is_towards_s:
                return True
            after = {**before}
            left = {*events}
            pending: deque[tuple[str, str, Any]] = deque([(u, "expired", (timer.name, z))])
            while pending and calls < MAX_CALLS:
                calls += 1
                name, handler, arguments = pending.popleft()
                try:
                    ((node, sends),) = layout.react(
                        name, layout.wrap_node(name, after[name]), handler, arguments
                    )
                except Exception as error:
                    if not SCENARIO_SEMANTICS.is_failure(error):
                        raise
                    break  # the search reports the exception when it takes this step
                after[name] = node.own
                for send in sends:
                    if isinstance(send, Note):
                        if send.to == s and isinstance(send.word, GivenUp):
                            left.discard(send.word.event)
                    elif node.linked(send[0]):
                        pending.append((send[0], "receive", (name, send[1])))
                    elif layout.protocol.carries_event(send[1]):
                        pending.append((name, "returned", tuple(send)))
            if left - {*layout.acts.held(after[b], s)} or not left.isdisjoint(after[s].received):
                return True
            if left == events and tuple(after.values()) not in seen:
                seen.add(tuple(after.values()))
                frontier.append(after)
    return False
