"""A scenario as a network: brokers, subscribers and publishers are its nodes, and the abstract
overlay is its ground.

The slots hold the local states of the papers, and a step takes them as nodes (`spec/pubsub.py`).
What a step does follows from the network, as for anybody's nodes (`model/compiler/steps.py`).  Here stands
what the papers assume of links, and what their steps touch.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from types import ModuleType
from typing import Any

from roamcheck.model.compiler.layout import BUDGET, GROUND, Accesses, Channel, SlotName
from roamcheck.model.compiler.steps import NetworkCompiler
from roamcheck.model.interface import StepKind
from roamcheck.model.network import Change, Network
from roamcheck.model.scenario import Assumptions, Scenario
from roamcheck.model.scenario.data import BROKERS_APART
from roamcheck.spec.filters import matches
from roamcheck.spec.messages import (
    EVENTFUL,
    BrokerId,
    Earlier,
    EventId,
    FilterId,
    PublisherId,
    SubscriberId,
)
from roamcheck.spec.node import LATER
from roamcheck.spec.protocols import OVERLAY, Protocol
from roamcheck.spec.pubsub import Gone, Party, family, party
from roamcheck.spec.readings import Readings

from .bounds import may_crash, possible_links, possible_visitors
from .heartbeats import initial


def in_force(assume: Assumptions, protocol: Protocol) -> Assumptions:
    """The assumptions as they act: without queues nothing that comes back
    could be kept, so everything in flight is lost.
    """
    in_flight = (assume.in_flight or "returned") if protocol.queues else "lost"
    return replace(assume.settled(), in_flight=in_flight)


class World(NetworkCompiler):
    """A scenario under a protocol, readings and assumptions.

    `algorithms` replaces those printed, by a mutant or an instrumented copy.
    """

    calls_start = False
    caches_outcomes = False  # a proof gives steps unknown numbers, and those are not to be compared

    def __init__(
        self,
        scenario: Scenario,
        protocol: Protocol,
        readings: Readings,
        assume: Assumptions | None = None,
        algorithms: Mapping[str, ModuleType] | None = None,
    ) -> None:
        self.scenario, self.protocol = scenario, protocol
        self.assume = assume = in_force(assume or scenario.assume, protocol)
        # the overlay alone has no brokers but its own
        brokers = [BrokerId(b) for b in scenario.brokers if protocol.name != OVERLAY]
        subscribers = [SubscriberId(s.name) for s in scenario.subscribers]
        publishers = [PublisherId(p.name) for p in scenario.publishers]
        matching = {
            EventId(event.name): frozenset(
                FilterId(name) for name, f in scenario.filters if matches(f, event.attributes)
            )
            for event in scenario.events
        }
        lost = assume.in_flight == "lost"
        self.family = family(
            protocol.name,
            matching,
            subscribers,
            publishers,
            readings,
            algorithms,
            returns=not lost,
            at_once=assume.client_links == "instant",
        )
        self.rules, self.acts = self.family.rules, self.family.acts
        self.instant, self.apart = assume.client_links == "instant", assume.notice != "together"
        clients_apart = self.apart and assume.notice != BROKERS_APART
        self.framed, self.in_custody = self.family.framed, self.family.in_custody
        self.layered = self.framed or self.in_custody
        self.returns_in_flight = (
            not lost and not self.layered
        )  # a layer knows by itself what comes back
        self.linkable, self.visitors = possible_links(scenario), possible_visitors(scenario)

        # ---- as a network
        self.net = Network({}, scenario.links, ground=initial(scenario))
        self.has_dialling, self.branch_limits, self.monitors, self.dynamic_footprints = (
            False,
            {},
            [],
            {},
        )
        self.nodes = dict.fromkeys((*brokers, *subscribers, *publishers))
        visits = [(c, b) for b in brokers for c in self.visitors[b]]
        client_links = [way for c, b in visits for way in ((c, b), (b, c))]
        self.synchronous = frozenset(client_links if self.instant else ())
        self.channels = [(u, v) for u in brokers for v in self.linkable[u]]
        if not self.instant:
            heard = (*brokers, *subscribers, *(publishers if self.framed else ()))
            self.channels += [way for way in client_links if way[1] in heard]
        self.ways_from: dict[str, list[Channel]] = {b: [] for b in brokers}
        for way in self.channels:
            if way[0] in self.ways_from:
                self.ways_from[way[0]].append(way)
        to_clients = [
            (b, c) for c, b in visits if c in subscribers and self.instant and clients_apart
        ]
        later = assume.bounce == "later" and protocol.queues
        self.return_channels = [
            way for way in (*self.channels, *to_clients) if later and way[0] in brokers
        ]
        # What the end of a way has handled last, until the broker at its beginning knows that it
        # has.  With a layer, what is known to have arrived is the layer's affair.
        doubtful = assume.in_flight == "doubtful" and not self.layered
        self.doubted = [way for way in self.channels if doubtful and way[0] in brokers]
        self.half_open_ends: list[Channel] = []
        if clients_apart:
            self.half_open_ends = [
                (u, v) for u in brokers for v in (*self.linkable[u], *self.visitors[u])
            ]
            self.half_open_ends += [(c, b) for c, b in visits if may_crash(scenario, b)]
        elif self.apart:
            self.half_open_ends = [(u, v) for u in brokers for v in self.linkable[u]]
        self.pending = [("back", *way) for way in self.return_channels]
        self.pending += [("in doubt", *way) for way in self.doubted]
        fallen = [("fallen", *way) for way in self.half_open_ends]
        self.names = [GROUND, BUDGET, *self.nodes, *self.channels, *self.pending, *fallen]
        self.slot = {name: slot for slot, name in enumerate(self.names)}

        # ---- where everything lives
        at = self.slot
        self.overlay, self.budget = at[GROUND], at[BUDGET]
        self.broker = {b: at[b] for b in brokers}
        self.subscriber = {s: at[s] for s in subscribers}
        self.publisher = {p: at[p] for p in publishers}
        self.channel = {way: at[way] for way in self.channels}
        self.returned = {way: at["back", *way] for way in self.return_channels}

    def places(self, client: str) -> tuple[BrokerId, ...]:
        """The brokers at which a client may ever be."""
        return tuple(b for b, visitors in self.visitors.items() if client in visitors)

    def kind_of(self, client: str) -> str:
        """What a client is."""
        return "subscriber" if client in self.subscriber else "publisher"

    # ---- nodes -----------------------------------------------------------------------------------

    def wrap_node(self, name: SlotName, value: Any) -> Any:
        """A local state as a node."""
        return party(value, self.family) if name in self.nodes else value

    def unwrap_node(self, value: Any) -> Any:
        """A node's local state."""
        return value.own if isinstance(value, Party) else value

    def has_handler(self, name: str, method: str) -> bool:
        """The papers' nodes take whatever is sent to them, but for publishers."""
        return name not in self.publisher or self.framed

    def react(
        self, me: str, place: Any, event: str, *arguments: Any
    ) -> tuple[tuple[Any, Any], ...]:
        """The answer of a node, which is known to be one."""
        answer = getattr(place, event)(*arguments)
        if answer is LATER:
            return ()
        return (answer if type(answer) is tuple else (answer, ()),)

    def timers(self, place: Any) -> Mapping[str, float]:
        return place.timers()  # type: ignore[no-any-return]

    def restarted_state(self, who: str, place: Any, origin: object = None) -> Any:
        """What a broker begins with that has lost its memory."""
        return place.restart()

    def is_returnable(self, message: Any) -> bool:
        """Brokers care for PUB and REP alone."""
        return self.protocol.queues and isinstance(message, EVENTFUL)

    def after_graceful_close(self, message: Any) -> Any:
        """Reading old-link = numbered: of earlier times as neighbours, only events are handled."""
        numbered = self.rules.readings.old_link == "numbered"
        kept = not numbered or isinstance(message, (*EVENTFUL, Earlier))
        return message if kept else Earlier(message)

    def volatile_slots(self, who: str) -> list[SlotName]:
        """What was to come back to a broker that forgets."""
        return [(what, u, v) for what, u, v in self.pending if u == who]

    def half_open_notes(self, me: str, other: str) -> list[Any]:
        """A subscriber has gone that is told at once, and its broker does not know."""
        gone = self.instant and other in self.subscriber
        return [("noted", Gone(SubscriberId(other)))] if gone else []

    # ---- what steps touch ------------------------------------------------------------------------

    def around(self, b: str, asks: bool = False) -> Accesses:
        """What broker b touches when it reacts; `asks`: it may ask its subscribers something.

        Where they are told at once, who never answers need not take part.
        """
        subscribers = [c for c in self.visitors[BrokerId(b)] if c in self.subscriber]
        answering = subscribers if self.instant and (asks or self.in_custody) else []
        told = subscribers if self.instant else []
        return [b, *answering], [*self.ways_from[b], *told]

    def handler_accesses(self, me: str, by: str | None = None) -> Accesses:
        """What a node touches when it reacts to a message, a return or a fall."""
        if me not in self.broker:
            return [me], [(me, by)] if by is not None else []
        reads, appends = self.around(me, asks=self.protocol.asks and by in self.broker)
        return reads, [*appends, *(self.subscriber if by in self.publisher else ())]

    def change_accesses(self, change: Change, asked: Any = None) -> Accesses:
        """What a change touches; `asked` are the links of the client that it follows from."""
        now, later = self.split_by_detection(change.falls, change.cuts)
        reads: list[SlotName] = [("fallen", *way) for way in (*now, *later)]
        reads += [end for pair in change.meets for end in pair]
        now += [end for u, v in change.parts for end in ((u, v), (v, u))]
        appends: list[SlotName] = [("back", *way) for way in now]
        appends += [me for me, other in later if self.half_open_notes(me, other)]
        reads += [name for way in now for name in (way[0], way)]
        reads += [name for who in change.forgets for name in (who, *self.volatile_slots(who))]
        reads += [to for _, to, _ in change.opens]
        speak: list[tuple[str, Any]] = [(me, ()) for me, _ in now if me in self.broker]
        speak += [(who, (to,)) for who, to, _ in (*change.opens, *change.follows)]
        speak += [(to, asked) for to, _ in change.tells]
        for who, others in speak:
            if who in self.broker:
                more = [self.around(who)]
            elif self.instant:
                reads += [("fallen", who, b) for b in others]
                more = [self.handler_accesses(b, who) for b in others]
            else:
                more = [([], [(who, b) for b in others])]
            reads += [who, *(name for one, _ in more for name in one)]
            appends += [name for _, other in more for name in other]
        return reads, appends

    def detection_arguments(self, way: Channel) -> tuple[tuple[tuple[str, str], ...], StepKind]:
        """The arguments and the kind of the step in which the fall of a link is noticed."""
        u, v = way
        return (
            ("broker" if u in self.broker else self.kind_of(u), u),
            ("to", v),
        ), StepKind.PROTOCOL
