"""Links as queues have the states of links with frames, unless a variant uses the link layer."""

from collections import defaultdict
from contextlib import suppress
from dataclasses import asdict, dataclass, fields, replace
from operator import attrgetter
from pathlib import Path
from random import Random

import pytest

import roamcheck
from roamcheck import Timer, variant
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.papers.loading import scenario_from_dict
from roamcheck.checker.papers.queues import why_not_queues
from roamcheck.model.papers.sealed import LinkLayerUsed
from roamcheck.spec.messages import Ack, PubFor
from roamcheck.spec.repaired import frames
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rest import REST_FIELDS
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import FRESH, Broker, Send, Subscriber
from support.timed_variants import BASE, ROAM

EXAMPLES = Path(__file__).parents[2] / "examples" / "variants"
LAYER = {"lines", "link_ends", "link_end", "handed_in"}
MAX_STATES = 30_000


def echo(i, z, rules):
    """Send an event over a failed link to a broker, before the events that it returns."""
    sends = (Send(z, PubFor("e2", ("s1",))),) if z.startswith("b") else ()
    return Reaction(turns.on_link_down(i, z, rules), sends)


PROTOCOLS = [BASE, "mft-pubsub", variant(BASE, on_link_down=echo)]
PROTOCOLS += [str(EXAMPLES / f"{name}.py") for name in ("resend", "expiry", "prefetch", "repair")]


def both_systems(data, protocol):
    options = {"reading": {"acknowledged-links": "on"}, "repeats": data["free"].get("repeats")}
    system = roamcheck.load(scenario_from_dict(data), protocol=protocol, **options)
    return system, replace(system, config=replace(system.config, as_queues=True))


def seeded_scenario(seed):
    random = Random(seed)
    move = ("client-moves", "link-failures", "crashes", "volatile-crashes", "unsubscribe")[seed % 5]
    repeats = 0 if move == "client-moves" else random.choice([0, 1])  # both would be too slow
    return ROAM | {
        "events": dict.fromkeys(("e1", "e2"), ROAM["events"]["e1"]),
        "moves": [{"id": "news", "do": "publish", "event": "e1"}],
        "free": {move: 1, "losses": 1, "repeats": repeats},
        "assume": {
            "radio": random.choice(["silent", "detected"]),
            "notice": random.choice(["together", "apart"]),
            "bounce": random.choice(["atomic", "later"]),
            "client-links": random.choice(["queued", "instant"]),
            "in-flight": random.choice(["returned", "doubtful", "lost"]),
        },
    }


def observations(system):
    """Return all states without the link layer, each with the numbers of losses left in it."""
    model, layout = system.builder().compiled
    search = MemoizedSearch(replace(model, properties=()), MAX_STATES, None, False)
    assert search.explore(None).complete

    def pending(slots, u, v):
        if system.config.as_queues:
            return slots[u, v]
        near = slots[u].line(v) if u in layout.broker else slots[u].link_end
        far = slots[v].line(u) if v in layout.broker else slots[v].link_end
        return near.unacknowledged[far.expected - near.first :]

    def peers(n):
        if isinstance(n, Broker):
            return (*n.neighbours, *n.subscribers, *n.publishers)
        return (n.broker,) if n.attached else ()

    # Queues may record more rests, which matters only to a variant's own properties.
    hidden = LAYER if layout.protocol.properties else {*LAYER, *REST_FIELDS}
    found = defaultdict(set)
    for row in search.states:
        slots = dict(zip(layout.names, search.state(row), strict=True))
        nodes = [slots[name] for name in layout.nodes]
        links = [(n.me, z) for n in nodes for z in peers(n) if n.me in peers(slots[z])]
        left = dict(slots["left",].left)
        seen = (
            slots["ground",],
            slots["left",].fired,
            *(getattr(n, f.name) for n in nodes for f in fields(n) if f.name not in hidden),
            *(item for item in slots.items() if item[0][0] in ("back", "fallen") and item[1]),
            *((c, queue) for c in links if c in slots and (queue := pending(slots, *c))),
            *(item for item in left.items() if item[0] not in ("losses", "repeats")),
        )
        found[seen].add(left.get("losses", 0))
    return found


CASES = [(seeded_scenario(seed), PROTOCOLS[seed % len(PROTOCOLS)]) for seed in range(35)]
# A crash fails two links at once; and a move overtakes the last ACK before a rest.
STAR = {"network": {"leaders": ["b1"], "links": [["b1", "b2"], ["b1", "b3"]]}}
INSTANT = {"assume": {"world": "ideal", "client-links": "instant", "radio": "silent"}}
CASES += [(CASES[2][0] | STAR | INSTANT, PROTOCOLS[2]), (CASES[4][0] | INSTANT, PROTOCOLS[6])]
# A timer that awaits a reply fires early.
ALONE = {"network": {"leaders": ["b1"], "brokers": ["b1"]}}
ALONE |= {"subscribers": {"s1": {"at": "b1", "filters": ["f"]}}}
CASES += [(CASES[10][0] | ALONE | {"free": CASES[10][0]["free"] | {"repeats": 1}}, PROTOCOLS[3])]


@pytest.mark.parametrize(("data", "protocol"), CASES, ids=range(len(CASES)))
def test_queues_have_the_states_of_frames(data, protocol):
    systems = both_systems(data, protocol)
    assert why_not_queues(systems[0].config) is None
    on_frames, on_queues = map(observations, systems)
    assert any(0 in losses for losses in on_frames.values())
    assert not on_frames.keys() - on_queues.keys()
    # On queues, no ACK holds back a timer that awaits a reply, and any rest may go unrecorded.
    definition = systems[0].config.definition
    if not (definition.retransmits or definition.properties):
        assert not on_queues.keys() - on_frames.keys()


def quietly(use):
    """Return a variant whose handler calls `use` on the broker, and hides any error."""

    def on_link_down(i, z, rules):
        with suppress(Exception):
            use(i)
        return turns.on_link_down(i, z, rules)

    return variant(BASE, on_link_down=on_link_down)


def matches(i):
    match i:
        case ArrowBroker(lines=[]):
            return True


@dataclass(frozen=True)
class Peeking(ArrowBroker):
    def queue(self, s):
        return () if self.lines else super().queue(s)


@dataclass(frozen=True)
class Forgetful(ArrowBroker):
    def unlinked(self, z):
        return replace(super().unlinked(z), lines=self.lines)


@dataclass(frozen=True)
class Deaf(ArrowBroker):
    def with_line(self, z, line):
        return self


def is_acknowledged(s: Subscriber):
    return s.link_end == FRESH


def is_calm(net):
    return len(net.in_flight) < 9


def reacting(react):
    return variant(BASE, on_link_down=lambda i, z, rules: react(turns.on_link_down(i, z, rules)))


READS = [repr, asdict, matches, attrgetter("lines.count"), lambda i: {i}, lambda i: i.line("b1")]
READS += [lambda i: i == replace(i, lines=()), lambda i: len(getattr(i, "li" + "nes"))]
USERS = [
    *map(quietly, READS),
    reacting(lambda i: replace(i, lines=())),
    reacting(lambda i: replace(i, neighbours=())),
    reacting(lambda i: Reaction(i, tuple(Send(b, Ack(9)) for b in i.neighbours))),
    reacting(lambda i: Reaction(i, (Send("p1", PubFor("e1", ())),))),
    reacting(lambda i: Reaction(i, tuple(Send(b, PubFor("e1", ())) for b in i.neighbours))),
    variant(BASE, broker=Peeking),
    variant(BASE, broker=Forgetful),
    variant(BASE, always=[is_acknowledged]),
    variant(BASE, always=[is_calm]),
    variant(BASE, timers={"t": Timer(lambda i: [z for z, _ in i.lines], lambda *_: None)}),
]


@pytest.mark.parametrize("protocol", USERS)
def test_a_use_of_the_link_layer_is_observed(protocol):
    with pytest.raises(LinkLayerUsed):
        roamcheck.check(both_systems(ROAM | {"free": {"publish": 1, "crashes": 1}}, protocol)[1])


def test_a_variant_that_replaces_or_names_the_link_layer_needs_frames():
    replacing = variant(BASE, broker=Deaf), variant(BASE, {frames.apply_ack: lambda x, _: x})
    for protocol in (*replacing, variant(BASE, always=[is_acknowledged])):
        assert "link layer" in why_not_queues(both_systems(ROAM, protocol)[0].config)
