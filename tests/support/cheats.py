"""Variants of the repair whose faults only the record of rests can show."""

from dataclasses import replace

from roamcheck import variant
from roamcheck.spec.messages import LOST, Ack, Pub, Sub
from roamcheck.spec.repaired import (
    frames,
    mftr_alg1_turns,
    mftr_alg2_events,
    mftr_alg3_filters,
    mftr_alg4_links,
)
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send

REPAIR = "mft-pubsub-r"


def keeps_news_to_itself(i, s, m, rules):
    i, sends = mftr_alg3_filters.on_change_of_subscriber(i, s, m, rules)
    return Reaction(i, () if isinstance(m, Sub) else sends)


def keeps_dropped_filters(i, s, m, rules):
    return (
        mftr_alg3_filters.on_change_of_subscriber(i, s, m, rules) if type(m) is Sub else Reaction(i)
    )


def forgets_the_absent(i, z, m, rules):
    i, sends = mftr_alg4_links.on_bmig(i, z, m, rules)
    lost = [s for s, y in i.directions if y == LOST]
    return Reaction(replace(i, routing=tuple(e for e in i.routing if e[2] not in lost)), sends)


def changed(original, new):
    return variant(REPAIR, replace={original: new})


SILENT = changed(mftr_alg3_filters.on_change_of_subscriber, keeps_news_to_itself)
CLINGING = changed(mftr_alg3_filters.on_change_of_subscriber, keeps_dropped_filters)
FORGETFUL = changed(mftr_alg4_links.on_bmig, forgets_the_absent)


def echoes(i, z, m, rules):
    """Send each event of a subscriber back to it, whatever its filters are."""
    i, sends = mftr_alg2_events.on_pub_of_publisher(i, z, m, rules)
    return Reaction(i, (*sends, Send(z, m)) if z in i.subscribers else sends)


ECHOING = changed(mftr_alg2_events.on_pub_of_publisher, echoes)


def marked(e, y, targets):
    """Mark what brokers forward, so that only a client's own PUB is unmarked."""
    message = mftr_alg1_turns.pub(e, y, targets)
    return replace(message, sent_for=(y,)) if isinstance(message, Pub) else message


def is_upload(frame):
    return isinstance(frame.message, Pub) and not frame.message.sent_for


def discards(line, frame):
    receipt = frames.receive(line, frame)
    return receipt._replace(message=None) if is_upload(frame) else receipt


def discards_the_second(line, frame):
    return (discards if frame.number == 2 else frames.receive)(line, frame)


def skips_gaps(line, frame):
    """Accept an upload that has overtaken a lost one, and so acknowledge both."""
    if is_upload(frame) and frame.number > line.expected:
        line = replace(line, expected=frame.number)
    return frames.receive(line, frame)


def acknowledges_late(line, frame):
    """Handle each upload at once, but acknowledge it only when the next one arrives."""
    receipt = frames.receive(line, frame)
    return receipt._replace(ack=Ack(line.expected)) if is_upload(frame) else receipt


def receiving(receive):
    return variant("mft-pubsub-r", replace={frames.receive: receive, mftr_alg1_turns.pub: marked})
