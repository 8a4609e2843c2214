"""`simulate` draws from the executions that `check` explores, and judges them by the same rules."""

from dataclasses import dataclass, replace

import pytest

from roamcheck import ALL, Inject, ModelError, Network, Timing, check, simulate
from roamcheck.simulator.scheduler import Scheduler
from support.networks import Heart, Listener, Reader, Sender, Worker


@dataclass(frozen=True)
class Voter:
    vote: str = ""

    def receive(self, sender, message):
        yield Voter("yes")
        yield Voter("no")


@dataclass(frozen=True)
class Client:
    """Asks the server, and gives up after `patience` seconds."""

    patience: float
    state: str = "waiting"

    def start(self):
        return self, [("server", "ping")]

    def timers(self):
        return {"server": self.patience} if self.state == "waiting" else {}

    def timeout(self, name):
        return replace(self, state="gave up")

    def receive(self, sender, message):
        return replace(self, state="served")


@dataclass(frozen=True)
class Echo:
    def receive(self, sender, message):
        return self, [(sender, message)]


@dataclass(frozen=True)
class Blinker:
    """Has a deadline of 4.5 s, and a timer listed before it that comes and goes."""

    raises: bool = False
    odd: bool = False
    late: bool = False

    def timers(self):
        return {} if self.late else {"beat": 1, **({"extra": 2} if self.odd else {}), "end": 4.5}

    def timeout(self, name):
        if name == "end" and self.raises:
            raise TimeoutError("too late")
        return replace(self, late=True) if name == "end" else replace(self, odd=not self.odd)


@dataclass(frozen=True)
class Idler:
    def timers(self):
        return {"poll": 1}

    def timeout(self, name):
        return None


def never(net):
    return False


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_simulation_picks_nondeterministic_alternatives_with_equal_probability(order):
    def agrees(reader):
        return reader.vote != "no"

    net = Network({"a": Sender(("vote",)), "reader": Voter()}, order=order, always=[agrees])
    assert 75 < simulate(net)[agrees].runs < 125


@pytest.mark.parametrize(
    ("patience", "early", "violations"), [(0.001, ALL, 5), (0.001, 1, 5), (0.001, 0, 0), (1, 1, 0)]
)
def test_simulated_timeout_precedes_a_reply_only_if_short_and_early_timeouts_are_allowed(
    patience, early, violations
):
    def patient(client):
        return client.state != "gave up"

    net = Network(
        {"client": Client(patience), "server": Echo()}, early_timeouts=early, always=[patient]
    )
    assert simulate(net, runs=5)[patient].runs == violations


def test_simulated_timer_is_not_reset_when_other_timers_start_or_stop():
    def in_time(a):
        return not a.late

    assert simulate(Network({"a": Blinker()}, always=[in_time]), runs=1)[in_time].first_time == 4.5


def test_simulating_a_timer_without_a_duration_raises_model_error():
    with pytest.raises(ModelError, match="timer 'server' needs a non-negative number"):
        simulate(Network({"client": Client(None), "server": Echo()}))


def test_simulation_can_lose_any_message_of_an_unordered_channel():
    def only_x(reader):
        return reader.got != ("x",)

    nodes = {"a": Sender(("x", "y")), "reader": Reader()}
    net = Network(nodes, order="any", losses=1, eventually_always=[only_x])
    assert 25 < simulate(net, runs=100, timing=Timing(loss=1))[only_x].runs < 75


def test_simulation_stops_at_the_state_constraint():
    def small(a):
        return a.tried <= 2

    net = Network({"a": Worker()}, constraint=small, always=[small], terminates=True)
    result = simulate(net, runs=3)
    assert (result.steps, result[small].runs, result["rests"].undecided) == (6, 0, 3)
    with pytest.raises(ModelError, match="no initial state"):
        simulate(replace(net, constraint=never))


@pytest.mark.parametrize(
    "prop",
    [{"eventually_always": [never]}, {"terminates": True}, {"leads_to": [(lambda a: True, never)]}],
)
def test_liveness_is_undecided_when_a_simulation_hits_its_time_limit(prop):
    net = Network({"a": Heart(), "reader": Listener()}, **prop)
    result = simulate(net, runs=2, timing=Timing(most=5))
    (name,) = result
    assert (result.exit_code, result[name].runs, result.interval(name)[1]) == (3, 0, 1)
    assert result.to_json()["properties"][name]["undecided"] == 2
    assert "undecided in 2" in repr(result)


def test_default_simulation_time_limit_lets_all_scripted_events_happen():
    net = Network({"a": Reader()}, moves=[[Inject("a", m) for m in "uvwxyz"]], terminates=True)
    result = simulate(net, runs=20)
    assert (result.exit_code, result.steps) == (0, 120)


def test_simulation_stuck_in_a_self_loop_reports_liveness_violations():
    net = Network(
        {"a": Idler()},
        eventually_always=[never],
        leads_to=[(lambda a: True, never)],
        terminates=True,
    )
    assert simulate(net, runs=1).traces.keys() == check(net).traces.keys() >= {"never"}


def test_simulation_reports_a_handler_exception_only_if_its_step_is_taken():
    net = Network({"a": Blinker(raises=True)})
    early = simulate(net, runs=1, timing=Timing(most=4))
    assert (early.ok, early.steps) == (True, 4)
    late = simulate(net, runs=1)
    assert (late.exit_code, late["no_exception"].first_time) == (1, 4.5)
    assert "too late" in str(late.traces["no_exception"])


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_ticks_that_pass_together_give_the_same_runs_as_single_ticks(order, monkeypatch):
    def punctual(blinker):
        return not blinker.late

    def simulated():
        nodes = {"client": Client(0.9), "server": Echo(), "blinker": Blinker()}
        net = Network(nodes, order=order, latency=(0.3, 0.7), always=[punctual])
        result = simulate(net, runs=5, keep_runs=True)
        assert result[punctual].runs == 5
        return result.executions, result[punctual].first_time, result[punctual].path

    together = simulated()
    monkeypatch.setattr(Scheduler, "further_ticks", lambda *_: ())
    assert together == simulated()
