"""A trace shows each message that does not arrive, as text, as a tracked message and on a page."""

from dataclasses import dataclass

import pytest

from roamcheck import IN_RANGE, Crash, Inject, LinkDown, LinkUp, Network, Node, check
from roamcheck.app.pages.notebook import trace_html
from roamcheck.checker.counterexamples.presenter.export import mermaid, step_records
from roamcheck.checker.counterexamples.traces.fates import CUT_OFF, DROPPED, LOST, RETURNED


class Gateway(Node):
    def receive(self, sender, order):
        self.send("lift", order)


class Careful(Gateway):
    def returned(self, other, order):
        self.kept = order


class Early(Node):
    def start(self):
        self.send("lift", "pick")

    def receive(self, sender, order):
        pass


class Radio(Node):
    def receive(self, sender, order):
        self.send(IN_RANGE, order)


@dataclass(frozen=True)
class Frozen:
    def receive(self, sender, order):
        return self, [("lift", order)]


class Forklift(Node):
    def __init__(self):
        self.orders = []

    def receive(self, sender, order):
        self.orders.append(order)


def arrives(lift):
    return lift.orders == ["pick"]


def trace_of(gateway, moves, links=(("gateway", "lift"),), **options):
    nodes = {"gateway": gateway, "lift": Forklift()}
    network = Network(nodes, links, [moves], eventually_always=[arrives], **options)
    return check(network).traces["arrives"]


ORDER = Inject("gateway", "pick")
CLOSE = LinkDown("gateway", "lift")
LEAVE = LinkDown("lift", "gateway")
SYNCHRONOUS = {"synchronous": [("gateway", "lift")]}
NO_LINK = "is sent but dropped: the link is down"
GOES_BACK = "goes back to its sender: the link is down"
CASES = {  # the gateway, the moves, the options, the words, the fate, and `is_refused`
    "no link": (Gateway, [CLOSE, ORDER], {}, NO_LINK, DROPPED, True),
    "frozen": (Frozen, [CLOSE, ORDER], {}, NO_LINK, DROPPED, True),
    "tcp": (Gateway, [CLOSE, ORDER], {"transport": "tcp"}, NO_LINK, DROPPED, True),
    "tcp, unnoticed": (
        *(Gateway, [LEAVE, ORDER], {"transport": "tcp"}),
        *("is sent but cut off: the connection has ended", CUT_OFF, True),
    ),
    "timed, unnoticed": (Gateway, [LEAVE, ORDER], {"latency": 1}, NO_LINK, DROPPED, True),
    "returned at once": (
        *(Careful, [CLOSE, ORDER], {}),
        *("is sent but returned to its sender: the link is down", RETURNED, True),
    ),
    "in flight": (Gateway, [ORDER, LEAVE], {}, "is dropped with the link", DROPPED, False),
    "returned later": (Careful, [ORDER, LEAVE], {}, GOES_BACK, RETURNED, False),
    "returned, ideal": (Careful, [ORDER, LEAVE], {"world": "ideal"}, GOES_BACK, RETURNED, False),
    "crashed sender": (
        *(Careful, [ORDER, Crash("gateway"), LEAVE], {}),
        *("is lost on its way back: gateway is down", DROPPED, False),
    ),
    "crashed sender, ideal": (
        *(Careful, [ORDER, Crash("gateway"), LEAVE], {"world": "ideal"}),
        *("is dropped with the link", DROPPED, False),
    ),
    "crashed receiver": (
        *(Gateway, [Crash("lift"), ORDER], SYNCHRONOUS),
        *("is sent but lost: lift is down", LOST, False),
    ),
    "crashed receiver, reported": (
        *(Careful, [Crash("lift"), ORDER], {**SYNCHRONOUS, "return_lost": "all"}),
        *("is sent but returned to its sender: lift is down", RETURNED, False),
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_a_message_that_does_not_arrive_is_shown_and_tracked(case):
    gateway, moves, options, words, fate, is_refused = CASES[case]
    trace = trace_of(gateway(), moves, **options)
    assert str(trace).count(f"pick {words}") == 1
    assert "− pick" not in str(trace)
    (message,) = trace.system.presenter.messages(trace)
    assert (message.fate, message.is_refused) == (fate, is_refused)
    assert (message.returned_at is not None) == (fate == RETURNED)
    assert message.fate_text in trace_html(trace)
    if message.unsent:
        assert message.sent_at == message.ended_at
        assert words in mermaid(trace)


def test_a_send_in_start_is_shown_as_step_0():
    moves = [LinkUp("gateway", "lift")]
    trace = trace_of(Early(), moves, links=())
    assert f"   0  the nodes start\n        gateway→lift: pick {NO_LINK}" in str(trace)
    (message,) = trace.system.presenter.messages(trace)
    assert (message.sent_at, message.ended_at, message.is_refused) == (0, 0, True)
    assert NO_LINK in trace_html(trace)


def test_a_broadcast_to_nobody_is_no_loss():
    trace = trace_of(Radio(), [CLOSE, ORDER])
    assert trace.system.presenter.messages(trace) == []


def test_json_keeps_its_changes():
    refused = step_records(trace_of(Gateway(), [CLOSE, ORDER]))
    assert not any("→" in change["slot"] for step in refused for change in step["changes"])
    dropped = step_records(trace_of(Gateway(), [ORDER, LEAVE]))
    assert {"slot": "gateway→lift", "what": "− pick"} in dropped[-1]["changes"]
