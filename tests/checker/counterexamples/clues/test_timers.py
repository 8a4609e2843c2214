"""After a timeout, the closing block tells why the timer has fired."""

import pytest

from roamcheck import LATER, Network, Node, check


class Sensor(Node):
    def timers(self):
        return {"ping": 3}

    def timeout(self, name):
        self.send("gateway", "ping")


class Gateway(Node):
    def __init__(self, bug):
        self.bug, self.is_up = bug, True

    def start(self):
        self.set_timer("stale", 2 if self.bug == "duration" else 5)

    def receive(self, sender, message):
        if self.bug == "busy":
            return LATER
        if self.bug != "restart":
            self.set_timer("stail" if self.bug == "name" else "stale", 5)

    def timeout(self, name):
        self.is_up = False


def is_up(gateway):
    return gateway.is_up


@pytest.mark.parametrize(
    ("bug", "step", "text", "source"),
    [
        ("restart", 5, "does not restart or cancel timer stale", 'if self.bug != "restart":'),
        ("name", 5, "does not restart or cancel timer stale", '"stail"'),
        ("duration", 0, "gateway starts timer stale, due in 2 s", '"stale", 2'),
        ("restart", 4, "sensor starts timer ping, due in 3 s", 'return {"ping": 3}'),
        ("busy", 7, "fires while gateway defers ping from sensor", "return LATER"),
    ],
)
def test_a_clue_cites_the_line_that_let_the_timer_fire(bug, step, text, source):
    nodes = {"sensor": Sensor(), "gateway": Gateway(bug)}
    result = check(Network(nodes, latency=1, capacity=2, always=[is_up]))
    [clue] = (each for each in result.ending().clues if text in each.text)
    assert clue.step == step
    assert any(source in line.source for line in clue.lines)


def test_only_a_later_copy_makes_up_for_a_loss():
    class Waiting(Gateway):
        def start(self):
            pass

    nodes = {"sensor": Sensor(), "gateway": Waiting(None)}
    result = check(Network(nodes, latency=1, losses=1, always=[is_up]))
    assert result.ending().clues[0].text.endswith("is lost")


def test_a_trace_states_a_deferral_once_and_omits_a_tick_that_takes_no_time():
    class Once(Node):
        def start(self):
            self.send("gateway", "ping")
            self.set_timer("sleep", 3600)

        def timeout(self, name):
            self.send("gateway", "ping")

    class Slow(Gateway):
        def start(self):
            self.set_timer("stale", 3600.013)

    nodes = {"sensor": Once(), "gateway": Slow("busy")}
    result = check(Network(nodes, latency=(0.001, 0.007), eventually_always=[is_up]))
    trace = result.traces["is_up"]
    assert trace.steps[-1].elapsed == 0
    assert str(trace.steps[-1]) not in str(trace)
    assert str(trace).count("gateway: defers ping from sensor") == 1
