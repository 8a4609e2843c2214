"""A scenario's `lossy` names kinds of message, and applies to the frames that carry them."""

from dataclasses import dataclass

from roamcheck import check, load, start, variant
from roamcheck.spec.messages import EventId, Pub
from roamcheck.spec.repaired import frames
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send


def test_a_frame_is_lost_like_the_message_in_it():
    """Without a loss, "acknowledged links tolerate loss" would hold vacuously."""
    reading = {"acknowledged-links": "on"}
    first = start("loss-silent-event", protocol="mft-pubsub-r", reading=reading)
    assert "lose" in {step.action for step in first.step(first.enabled[0]).enabled}


@dataclass(frozen=True)
class Parcel:
    event: EventId


def wrap(i, z, m, rules):
    return Reaction(i, (Send("b1", Parcel(m.event)),))


def ignore(i, z, m, rules):
    return Reaction(i)


def test_a_users_message_with_an_event_is_lost_like_a_pub():
    handlers = {Pub: wrap, Parcel: ignore}
    protocol = variant("mft-pubsub", handlers=handlers, returned={Parcel: ignore})
    first = start("loss-silent-event", protocol=protocol)
    sent = first.step(first.enabled[0], "deliver(p1, b2)")
    assert [type(step.message) for step in sent.enabled if step.action == "lose"] == [Parcel]


def receive_each_frame_once(line, frame):
    assert frame.number >= line.expected
    return frames.receive(line, frame)


def test_a_lost_acknowledgement_makes_the_frame_come_again():
    """With one event and one loss, nothing else can repeat a frame that has arrived."""
    protocol = variant("mft-pubsub-r", replace={frames.receive: receive_each_frame_once})
    options = {"protocol": protocol, "reading": {"acknowledged-links": "on"}}
    scenario = "client-migration-publish"
    assert check(load(scenario, **options)).ok
    lossy = load(scenario, losses=1, assumptions={"radio": "silent"}, **options)
    check(lossy).assert_violated("no_exception")
