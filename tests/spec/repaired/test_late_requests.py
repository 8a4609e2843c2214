"""A broker reads a request from a subscriber's old connection, after that subscriber has moved on.

TCP allows this, but no scenario does.
"""

import pytest

from roamcheck.spec.messages import Mig, Pub, Sub, Uns
from roamcheck.spec.protocols import PROTOCOLS, behaviour
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Rules

ACTS = behaviour(PROTOCOLS["mft-pubsub-r"])
RULES = Rules(PRINTED, {"e": frozenset("a")}, repeats_uns=True, lists_filters=True)


def run(*inputs):
    """Deliver each input and all that follows from it. Return the brokers that send s an event."""
    brokers = {
        "b1": ArrowBroker.fresh("b1", ("b2",), ("s",), ("p",), None),
        "b2": ArrowBroker.fresh("b2", ("b1",), ("s",), (), "b1"),
    }
    senders = []
    for first in inputs:
        pending = [first]
        for sender, to, message in pending:
            if to != "s":
                brokers[to], sends = ACTS.handle(brokers[to], sender, message, RULES)
                pending += [(to, *send) for send in sends]
            elif isinstance(message, Pub):
                senders.append(sender)
    return senders


@pytest.mark.parametrize(
    ("newer", "late", "senders"),
    [
        pytest.param(Sub("a", "s", 4), Uns("a", "s", 2), ["b2"], id="UNS erases no newer SUB"),
        pytest.param(Uns("a", "s", 4), Sub("a", "s", 2), [], id="SUB undoes no newer UNS"),
        pytest.param(Sub("a", "s", 4), Mig("s", "b2", 2), ["b2"], id="MIG diverts no event"),
    ],
)
def test_a_late_request_does_no_harm(newer, late, senders):
    first, publication = ("s", "b1", Sub("a", "s", 1)), ("p", "b1", Pub("e"))
    assert run(first, ("s", "b2", newer), ("s", "b1", late), publication) == senders
