"""What happens in a trace, read from its states and from the handler calls of its steps."""

import re
from collections import Counter
from functools import cache, cached_property
from typing import NamedTuple

from roamcheck.model.interface import Disabled, PropertyKind, fire, step_input
from roamcheck.nodes.sends import UNSENT_EVENTS
from roamcheck.spec.filters import matches

MAX_CONTINUATIONS = 3000  # states
EVENT_TYPES = ("Pub", "PubFor", "Rep")
# For each type of message: the words for it, and the papers' name.
PHRASES = {
    "Sub SubSince": ("{whose} subscription to {m.filter}", "SUB"),
    "Uns UnsSince": ("{whose} cancellation of {m.filter}", "UNS"),
    "Pub PubFor": ("event {m.event}{targets}", ""),
    "Rep": ("a replay of {m.event} for {m.subscriber}", "REP"),
    "Mig": ("news of {whose} move{anew}", "MIG"),
    "Bmig BmigModular BmigOnce": ("news of a broker's move", "BMIG"),
    "Bquery BqueryNumber": ("a request for {whose} filters", "BQUERY"),
    "Bsub BsubClaim": ("{whose} filters", "BSUB"),
    "Filters": ("the filter list [{filters}]", "FILTERS"),
    "Btab": ("a routing table", "BTAB"),
    "Fmig": ("a request to announce a move", "FMIG"),
    "Turn": ("a new route to {turned}", "TURN"),
    "Got": ("a receipt for {m.event}", "GOT"),
    "Done": ("{whose} receipt for {m.event}", "DONE"),
    "Ack": ("a receipt for the frames before {m.number}", "ACK"),
    "Heartbeat Senior": ("{m.leader}'s round", ""),
}
PHRASES = {name: phrase for names, phrase in PHRASES.items() for name in names.split()}


class Undecided(Exception):
    """The trace has too many continuations to explore."""


class Hop(NamedTuple):
    sender: str
    receiver: str
    message: object


def content(message):
    """Return a message without its frame."""
    while type(message).__name__ in ("Frame", "Earlier"):
        message = message.message
    return message


def event_in(message):
    message = content(message)
    return message.event if type(message).__name__ in EVENT_TYPES else None


def words(message):
    """Return what a trace should call a message."""
    m, suffix = message, ""
    while m is not content(message):
        suffix = (f" in frame {m.number}" if hasattr(m, "number") else " of a closed link") + suffix
        m = m.message
    phrase, kind = PHRASES[type(m).__name__]
    targets = getattr(m, "targets", ()) or getattr(m, "matched", ())
    phrase = phrase.format(
        m=m,
        whose=f"{m.subscriber}'s" if getattr(m, "subscriber", "") else "a",
        targets=f" for {', '.join(targets)}" if targets else "",
        anew=" without replay" if getattr(m, "anew", False) else "",
        filters=", ".join(getattr(m, "filters", ())),
        turned=", ".join(each.subscriber for each in getattr(m, "turned", ())),
    )
    return phrase + suffix + (f" ({kind})" if kind else "")


class State:
    """One state. `state[name]` is a node, or the value of any other slot."""

    def __init__(self, model, vector):
        self.model, self.vector, self.overlay = model, vector, vector[0]
        self.slots = dict(zip((slot.name for slot in model.layout.slots), vector, strict=True))

    def __getitem__(self, name):
        return self.slots[name]

    @cached_property
    def brokers(self):
        return [name for name, _ in self.overlay.parents]

    def _queued(self, prefix):
        ends = ((re.fullmatch(prefix + r"(\w+)→(\w+)", name), name) for name in self.slots)
        return Counter(Hop(*m.groups(), each) for m, name in ends if m for each in self[name])

    @cached_property
    def in_flight(self):
        hops = self._queued("")
        for b in filter(self.slots.__contains__, self.brokers):  # none if there is only an overlay
            hops.update(Hop(b, s, m) for s, messages in self[b].unreached for m in messages)
        hops.update(Hop(*ends, m) for ends, ms in getattr(self.overlay, "air", ()) for m in ms)
        hops.update(Hop(*ends, m) for ends, m in getattr(self.overlay, "late", ()))
        return hops

    @cached_property
    def returning(self):
        return self._queued("returned ")

    @cached_property
    def is_quiescent(self):
        return self.model.quiescent(self.vector) and not self.returning

    def is_linked(self, u, v):
        for client, broker in (u, v), (v, u):
            if hasattr(self.slots.get(client), "attached"):
                # After a crash, a client counts as attached until it detects the disconnect.
                is_known = client in (*self[broker].subscribers, *self[broker].publishers)
                return self.is_at(client, broker) and is_known
        return bool({(u, v), (v, u)} & {*self.overlay.links})

    def is_in_range(self, u, v):
        if hasattr(self.overlay, "radio") and {u, v} <= {*self.brokers}:
            return bool({(u, v), (v, u)} & {*self.overlay.radio})
        return self.is_linked(u, v)

    def is_at(self, client, b):
        """Return whether a client takes itself to be attached to b, which may have crashed."""
        return self[client].attached and self[client].broker == b

    def unacknowledged(self, u, v):
        line = dict(getattr(self[u], "lines", ())).get(v)
        return line.unacknowledged if line else ()

    def parent(self, b):
        return dict(self.overlay.parents)[b]

    def paths_to(self, target, is_linked=None):
        """Return a shortest path to `target` from each broker that is connected to it."""
        paths, queue = {target: [target]}, [target]
        for node in queue:
            for b in self.brokers:
                if b not in paths and (is_linked or self.is_linked)(b, node):
                    paths[b] = [b, *paths[node]]
                    queue.append(b)
        return paths

    def right_hop(self, b, s):
        """Return the next hop on the real path from b to subscriber s, or None if there is none."""
        path = self.paths_to(s).get(b)
        return path and path[1]

    def hops(self, b, s, f=None):
        entries = (e for e in self[b].routing if e.subscriber == s and f in (None, e.filter))
        return {e.next_hop for e in entries}

    def route(self, b, s):
        """Return the next hops of b for s that lead somewhere."""
        return self.hops(b, s) - {"(lost)"}

    def is_route_wrong(self, b, s):
        return self.right_hop(b, s) is not None and self.route(b, s) != {self.right_hop(b, s)}

    def filters(self, b, s):
        return {e.filter for e in self[b].routing if e.subscriber in (s, "")}

    def queue(self, b, s):
        return [*dict(self[b].queues).get(s, ())]

    def stores(self, b, s, e):
        custody = getattr(self[b], "custody", ())
        return e in self.queue(b, s) or any(kept[:2] == (e, s) for kept in custody)

    def stamp(self, b, s):
        """Return b's sequence number and hop count for s, as texts."""
        t, h = dict(self[b].timestamps).get(s, (0, 10**9))
        return str(t), "∞" if h >= 10**9 else str(h)

    def expected(self, s):
        return {*self[s].owed, *self[s].owed_since_rest}

    def violates(self, prop):
        """Return whether the state itself violates a property."""
        if prop.kind is not PropertyKind.EVERY_STATE and not self.is_quiescent:
            return False
        if prop.kind is PropertyKind.RUN and any(
            step.action != "lose" for step, _ in self.successors()
        ):
            return False
        reads = (
            (each, tuple(self.vector[slot] for slot in each.reads)) for each in prop.predicates
        )
        return any(each.check(values) for each, values in reads)

    def successors(self):
        for step in self.model.steps:
            if not isinstance(after := fire(self.model, step, self.vector), Disabled):
                yield step, State(self.model, after)

    def can_reach(self, is_goal, may_take=lambda step, state: True):
        """Return whether a continuation reaches a goal, or raise `Undecided`."""
        seen, stack = {self.vector}, [self]
        while stack:
            for step, state in stack.pop().successors():
                if not may_take(step, state):
                    continue
                if is_goal(state):
                    return True
                if state.vector not in seen:
                    seen.add(state.vector)
                    stack.append(state)
            if len(seen) > MAX_CONTINUATIONS:
                raise Undecided
        return False


class Step:
    """One step, with the messages that it receives, sends, returns and drops."""

    def __init__(self, step, old, new, config):
        self.old, self.new = old, new
        self.action, self.arguments = step.action, dict(step.arguments)
        context = step_input(step, old.vector)
        step.act(context)
        self.calls = [*context.events]
        ends = self.arguments.get("from"), self.arguments.get("to")
        self.head = context.head
        # `taken` is the message that the step is about, which leaves its channel.
        taken = Counter([Hop(*ends, self.head)] if self.action in ("deliver", "lose") else [])
        if self.action in ("hear", "miss", "delay"):
            late = sorted({beat for channel, beat in old.overlay.late if channel == ends})
            if "late" in self.arguments:
                self.head = late[int(self.arguments["late"]) - 1]
            else:
                self.head = dict(old.overlay.air)[ends][0]
            taken = Counter([] if self.action == "delay" else [Hop(*ends, self.head)])
        staying = old.in_flight - taken
        self.removed = staying - new.in_flight

        def calls(*names):
            return ((node, *rest[:2]) for node, name, rest in self.calls if name in names)

        self.received = Counter(Hop(u, v, m) for v, u, m in calls("receive") if u is not None)
        for (
            slot,
            items,
        ) in context.sent.items():  # instant deliveries to a client that never replies
            name = old.model.layout.slots[slot].name
            direct = (item for item in items if type(item) is tuple and item[0] == "receive")
            self.received.update(Hop(item[1], name, item[2]) for item in direct)
        if self.action == "hear":
            self.received += taken
        self.unsent = Counter(Hop(*call) for call in calls(*UNSENT_EVENTS))
        self.will_return = new.returning - old.returning
        # Only events are returned, and only in protocols with queues. A client drops an event that
        # returns to it. `in_flight` concerns failed links, and not the radio (docs/semantics.md).
        is_kept = config.assume.in_flight != "lost" or self.action == "lose"
        returns = config.definition.queues and is_kept
        handed_back = (Hop(*call) for call in calls("returned") if call[0] in old.brokers)
        self.got_back = Counter(h for h in handed_back if returns and event_in(h.message))
        self.returned = self.will_return + self.got_back
        # An event in an unacknowledged frame goes back without the frame.
        frames = (hop for hop in self.removed if hop.message is not content(hop.message))
        self.returned |= Counter(h for h in frames if (*h[:2], content(h.message)) in self.returned)
        self.unsent |= self.will_return - self.removed - taken
        self.sent = (new.in_flight - staying) + (self.received - taken) + self.unsent
        lost = taken if self.action in ("lose", "miss") else Counter()
        forgotten = old.returning - new.returning
        self.dropped = (self.removed + self.unsent + lost + forgotten) - self.returned

    def receivers(self, sender, event):
        return {
            h.receiver for h in self.sent if h.sender == sender and event_in(h.message) == event
        }


class Facts:
    """The states and steps of a trace. Step k leads from state k - 1 to state k."""

    def __init__(self, trace):
        self.trace, self.config, self.length = trace, trace.system.config, len(trace.steps)
        self.states = [State(trace.model, vector) for vector in trace.vectors]
        self.end = self.states[-1]
        self.values = dict(trace.violation.values) if trace.violation else {}
        self.step = cache(self._step)

    def _step(self, k):
        assert 1 <= k <= self.length
        return Step(self.trace.steps[k - 1].step, *self.states[k - 1 : k + 1], self.config)

    def steps(self, first=1, last=None):
        return [self.step(k) for k in range(first, (self.length if last is None else last) + 1)]

    def matching(self, event):
        """Return the names of the filters that the event matches."""
        scenario = self.config.scenario
        (attributes,) = (e.attributes for e in scenario.events if e.name == event)
        return {name for name, rule in scenario.filters if matches(rule, attributes)}
