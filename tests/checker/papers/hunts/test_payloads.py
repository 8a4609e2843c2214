"""A batch is charged for the events that it carries, and not for those that it names."""

from dataclasses import dataclass

import pytest

from roamcheck import variant
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.pairs import Pairing
from roamcheck.simulator.radio.frames import DEFAULT_PARAMETERS, message_size
from roamcheck.spec.algorithms import alg2_replay
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import EventId
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send


@dataclass(frozen=True)
class Batch:
    events: tuple[EventId, ...]


@dataclass(frozen=True)
class Names:
    events: tuple[EventId, ...]


def replay(i, s, y, rules):
    i, sends = alg2_replay.send_queued_messages(i, s, y, rules)
    events = tuple(m.event for _, m in sends)
    return Reaction(i, (Send(y, Names(events)), Send(y, Batch(events))))


def on_batch(s, m, rules):
    for event in m.events:
        s = s.accepted(event)
    return ClientReaction(s, (Names(m.events),))


@pytest.mark.parametrize("links", [{}, {"assumptions": {"client-links": "instant"}}])
def test_batches_carry_the_events_of_the_base_and_offers_and_receipts_none(links):
    protocol = variant(
        "phoenix",
        {alg2_replay.send_queued_messages: replay},
        handlers={Names: lambda i, z, m, rules: Reaction(i)},
        subscriber_handlers={Batch: on_batch, Names: lambda s, m, rules: ClientReaction(s)},
        returned={Batch: None, Names: None},
    )
    hunt = load_hunt(protocol=protocol, brokers=1, kinds=["client-move"], **links).hunt
    pairing = Pairing(hunt, lambda message, events: events)
    with pairing.variant.guarded():
        pair = next(pair for pair in map(pairing.pair, range(50)) if "REP" in pair.base)
    assert pair.variant["BATCH"][1] == pair.base["REP"][0]
    assert pair.variant["NAMES"][1] == 0


def test_each_event_of_a_batch_takes_a_payload():
    world = DEFAULT_PARAMETERS
    assert message_size(Batch(("e1", "e2", "e3")), 3) == 3 * world.payload + world.overhead
