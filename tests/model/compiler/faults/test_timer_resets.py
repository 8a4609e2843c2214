"""Restarting a timer: its effect on deadlines, fairness and quiescence."""

import pytest

from roamcheck import LATER, Crash, Harness, Inject, Network, Node, Walk, check


class Poller(Node):
    """Restarts its watchdog whenever it polls, by timer or by a message to itself."""

    def __init__(self, by_timer=True, on_expiry="nothing"):
        self.by_timer, self.on_expiry, self.done = by_timer, on_expiry, False

    def start(self):
        self.set_timer("watchdog")
        if self.by_timer:
            self.set_timer("poll")
        else:
            self.send(self.name, "poll")

    def receive(self, sender, message):
        self.start()

    def timeout(self, name):
        if name == "poll":
            return self.start()
        self.set_timer(name)
        self.done = self.on_expiry == "finish"
        return LATER if self.on_expiry == "defer" else None


class Roamer(Node):
    """Cancels a timer and sets it again in one hand-over, but in separate handlers."""

    def __init__(self):
        self.done = self.is_late = False

    def start(self):
        self.set_timer("session", 2)
        self.set_timer("deadline", 3)

    def link_down(self, other):
        self.cancel_timer("session")

    def opened(self, other, instead_of):
        self.set_timer("session", 2)

    def noted(self, value):
        self.set_timer("deadline", 3)
        self.cancel_timer("session")

    def timeout(self, name):
        self.done |= name == "session"
        self.is_late |= not self.done


class Dialler(Node):
    """Dials again when a dial fails and when its timer fires."""

    done = False

    def start(self):
        self.open("b")
        self.set_timer("redial")

    def timeout(self, name):
        self.start()

    def open_failed(self, other):
        self.start()

    def opened(self, other, instead_of):
        self.done = True
        self.cancel_timer("redial")


class Station(Node):
    def receive(self, sender, message):
        self.note("a", message)


def done(a):
    return a.done


def on_time(a):
    return not a.is_late


@pytest.mark.parametrize("by_timer", [True, False])
@pytest.mark.parametrize("on_expiry", ["nothing", "defer"])
def test_resetting_an_idle_timer_does_not_hide_a_deadlock(by_timer, on_expiry):
    network = Network({"a": Poller(by_timer, on_expiry)}, when_quiescent=[done], terminates=True)
    assert check(network)["done"].status == "violated"


@pytest.mark.parametrize("by_timer", [True, False])
def test_timer_that_is_reset_forever_need_not_fire(by_timer):
    network = Network({"a": Poller(by_timer, "finish")}, eventually_always=[done])
    assert check(network)["done"].status == "violated"


@pytest.mark.parametrize(
    ("moves", "status"),
    [([], "holds"), ([Walk("a", "b", "c")], "violated"), ([Inject("b", "stop")], "violated")],
)
def test_cancelled_timer_loses_its_deadline(moves, status):
    nodes = {"a": Roamer(), "b": Station(), "c": Station()}
    network = Network(nodes, [("a", "b")], moves, latency=1, always=[on_time])
    assert check(network)["on_time"].status == status


def test_redialling_in_vain_is_quiescent():
    nodes = {"a": Dialler(), "b": Station()}
    network = Network(nodes, [], [Crash("b")], when_quiescent=[done], terminates=True)
    assert check(network)["done"].status == "violated"


def test_harness_does_not_list_timer_changes_as_sends():
    roamer = Harness(Roamer())
    assert roamer.start() == roamer.call("opened", "c", None) == roamer.call("link_down", "c") == []
