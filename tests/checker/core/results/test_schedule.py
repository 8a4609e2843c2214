"""`replay --steps-only`: the schedule of a stored trace, run against changed code."""

import json
from dataclasses import dataclass
from pathlib import Path

import pytest

from roamcheck import (
    Inject,
    Network,
    Node,
    ReplayMismatch,
    UsageError,
    check,
    load,
    replay,
    variant,
)
from roamcheck.checker.core.results import schedule
from roamcheck.spec.algorithms import alg6_bmig
from support.commands import roamcheck

ROOT = Path(__file__).parents[4]


class Client(Node):
    def __init__(self, messages=(1, 1)):
        self.messages = messages

    def start(self):
        for message in self.messages:
            self.send("server", message)

    def receive(self, sender, message):
        pass


class Server(Node):
    def __init__(self):
        self.total = 0

    def receive(self, sender, message):
        self.total += 1


class Counting(Server):
    def receive(self, sender, message):
        self.total += 1
        self.last = message


class Idempotent(Server):
    def receive(self, sender, message):
        self.total = 1


class Hasty(Server):
    def receive(self, sender, message):
        self.total += 2


class Choosing(Server):
    def receive(self, sender, message):
        self.total = self.choose([0, 1, self.total + 1])


class Raising(Server):
    def receive(self, sender, message):
        raise KeyError(message)


class Acknowledging(Server):
    def receive(self, sender, message):
        self.total += 1
        self.send(sender, "ack")


def once(server):
    return server.total <= 1


def pair(server=Server, messages=(1, 1), kind="always", **options):
    nodes = {"client": Client(messages), "server": server()}
    return Network(nodes, **{kind: [once]}, **options)


@pytest.fixture
def rerun(tmp_path):
    def rerun(before, after):
        (trace,) = check(before).traces.values()
        trace.save(tmp_path / "trace.jsonl")
        return replay(tmp_path / "trace.jsonl", after, steps_only=True)

    return rerun


@pytest.mark.parametrize(
    ("server", "status", "length", "code"),
    [
        (Server, "remains", 2, 1),
        (Counting, "remains", 2, 1),
        (Hasty, "remains", 1, 1),
        (Choosing, "remains", 2, 1),
        (Idempotent, "gone", 2, 0),
        (Raising, "raises", 1, 1),
    ],
)
def test_changed_handlers_are_judged_on_every_outcome(rerun, server, status, length, code):
    result = rerun(pair(), pair(server))
    assert (result.status, result.trace.length, result.exit_code) == (status, length, code)
    assert bool(result) == (schedule.CAVEAT in str(result)) == (status == "gone")


def test_recorded_outcome_need_not_exist(rerun):
    assert rerun(pair(Choosing), pair(Server)).status == "remains"


def test_impossible_step_is_named_with_what_is_enabled(rerun):
    result = rerun(pair(), pair(Acknowledging, messages=(1,)))
    assert (result.status, result.step, result.exit_code) == ("impossible", 2, 4)
    assert result.enabled == ("deliver(server, client)",)


def test_exception_remains_or_is_gone(rerun):
    assert rerun(pair(Raising), pair(Raising, messages=(2,))).status == "remains"
    assert rerun(pair(Raising), pair(Idempotent)).status == "gone"


@pytest.mark.parametrize("kind", ["when_quiescent", "eventually_always"])
def test_extra_message_does_not_hide_a_violation_at_rest(rerun, kind):
    result = rerun(pair(kind=kind), pair(Acknowledging, kind=kind))
    assert (result.status, result.trace.length) == ("remains", 4)
    assert rerun(pair(kind=kind), pair(Idempotent, kind=kind)).status == "gone"


def test_witness_is_no_violation(rerun):
    def twice(server):
        return server.total == 2

    def goal(server):
        return Network({"client": Client(), "server": server()}, sometimes=[twice])

    assert rerun(goal(Server), goal(Counting)).status == "replays"
    assert rerun(goal(Server), goal(Idempotent)).status == "unreached"


@dataclass(frozen=True)
class Job:
    name: str
    priority: int = 0


def test_injected_message_may_gain_fields(rerun):
    def injecting(*messages):
        return pair(Hasty, messages=(), moves=[Inject("server", message) for message in messages])

    result = rerun(injecting("j1"), injecting(Job("j0"), Job("j1")))
    assert result.status == "remains"
    assert "j1" in str(result.trace.steps[0])
    assert rerun(injecting("j1"), injecting(Job("j0"))).status == "impossible"


def test_limit_gives_no_verdict(rerun, monkeypatch):
    monkeypatch.setattr(schedule, "MAX_STATES", 1)
    assert rerun(pair(), pair(Idempotent)).exit_code == 3


def test_missing_property_is_refused(rerun):
    with pytest.raises(UsageError, match="about once, but the model has no such property"):
        rerun(pair(), Network({"client": Client(), "server": Server()}))


class Echo(Node):
    """Returns each message, and counts up to `cap`; at `limit` it stops."""

    def __init__(self, cap=0, limit=None):
        self.cap = cap
        self.limit = limit
        self.count = 0

    def start(self):
        if self.name == "a":
            self.send("b", "ping")

    def receive(self, sender, message):
        self.count = min(self.count + 1, self.cap)
        if self.count != self.limit:
            self.send(sender, message)


def echoes(**options):
    return Network({"a": Echo(**options), "b": Echo()}, terminates=True)


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ({}, "remains"),
        ({"cap": 3}, "remains"),
        ({"cap": 3, "limit": 3}, "gone"),
        ({"cap": 1000}, "undecided"),
    ],
)
def test_cycle_is_repeated_until_it_closes_or_ends(rerun, monkeypatch, options, status):
    monkeypatch.setattr(schedule, "MAX_ITERATIONS", 10)
    result = rerun(echoes(), echoes(**options))
    assert result.status == status
    assert (result.trace.loop_start is not None) == (status == "remains")


class Ticker(Node):
    def __init__(self, timers):
        self.flags = dict.fromkeys(timers, False)

    def start(self):
        for name in self.flags:
            self.set_timer(name, 1)

    def timeout(self, name):
        self.flags[name] ^= True
        self.set_timer(name, 1)


def test_fair_cycle_may_need_several_outcomes_of_a_step(rerun):
    result = rerun(
        Network({"a": Ticker("x")}, terminates=True), Network({"a": Ticker("xy")}, terminates=True)
    )
    assert result.status == "remains"
    assert {step.message for step in result.trace.steps} == {"x", "y"}


def test_starving_a_new_timer_is_no_violation(rerun):
    def tickers(other):
        return Network({"a": Ticker("x"), "b": Ticker(other)}, terminates=True)

    result = rerun(tickers(""), tickers("y"))
    assert result.status == "gone"
    assert "timeout(b) stays enabled" in str(result)


class Alarm(Server):
    def __init__(self, timers):
        self.total = 0
        self.delays = timers

    def start(self):
        for name, seconds in self.delays:
            self.set_timer(name, seconds)

    def timeout(self, name):
        self.total = 2


def test_finer_tick_covers_the_same_time(rerun):
    def timed(*timers):
        return Network({"server": Alarm(timers)}, always=[once], latency=(0, 2))

    result = rerun(timed(("x", 2)), timed(("x", 2), ("y", 3)))
    assert (result.status, result.trace.time) == ("remains", 2)


MODEL = """
from roamcheck import Network, Node

class Server(Node):
    def __init__(self):
        self.total = 0
        {init}
    def start(self):
        self.set_timer("t", 1)
    def timeout(self, name):
        self.total += {amount}

def zero(server):
    return server.total == 0

def {name}():
    return Network(dict(server=Server()), always=[zero])
"""


def test_command_reports_by_text_json_and_exit_code(tmp_path):
    for name, init, amount in [("old", "", 1), ("new", "self.x = 0", 1), ("fixed", "", 0)]:
        function = "repaired" if name == "fixed" else "net"
        (tmp_path / f"{name}.py").write_text(MODEL.format(init=init, amount=amount, name=function))
    trace = tmp_path / "trace.jsonl"
    check(tmp_path / "old.py")["zero"].trace.save(trace)

    def run(model, *options):
        return roamcheck("replay", trace, "--model", tmp_path / model, *options)

    with pytest.raises(ReplayMismatch, match=r"initial state differs.*--steps-only"):
        replay(trace, tmp_path / "new.py")
    done = run("new.py", "--steps-only")
    assert done.returncode == 1
    first, *_, last = done.stdout.splitlines()
    assert first == last == "REMAINS: zero is still violated after 1 step"
    done = run("fixed.py", "--steps-only", "--json", "-")
    assert (done.returncode, json.loads(done.stdout)["status"]) == (0, "gone")
    assert run("new.py", "--steps-only", "--to", "html").returncode == 2
    assert run("new.py", "--steps-only", "--to", "steps").returncode == 1


def test_set_changes_one_parameter_and_keeps_the_recorded_others(tmp_path):
    source = MODEL.format(init="", amount=1, name="net").replace("net()", "net(name, fixed=False)")
    model = tmp_path / "model.py"
    source = source.replace("server=Server()", "server=Fixed() if fixed else Server()")
    model.write_text(f"{source}\nclass Fixed(Server):\n    def timeout(self, name): pass\n")
    trace = tmp_path / "trace.jsonl"
    check(load(model, params={"name": "a"}))["zero"].trace.save(trace)
    command = ("replay", trace, "--set", "fixed=True")
    assert roamcheck(*command, "--model", model, "--steps-only").stdout.startswith("GONE")
    assert "needs --steps-only" in roamcheck(*command, "--model", model).stderr
    assert "--model FILE.py" in roamcheck(*command, "--steps-only").stderr


def test_schedule_of_a_scenario_replays():
    assert replay(ROOT / "traces" / "figure-3.jsonl", steps_only=True).status == "replays"


def is_closer(i, s, h, h_j, rules):
    return h_j <= i.stamp(s).h


def test_scenario_trace_is_tried_against_a_variant(tmp_path):
    path = tmp_path / "loop.jsonl"
    check("broker-migration-far")["no-routing-loop"].trace.save(path)
    assert replay(path, steps_only=True).status == "remains"
    repaired = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
    assert replay(path, protocol=repaired, steps_only=True).status in ("gone", "impossible")


class Beating(Node):
    def __init__(self, beats):
        self.beats = beats
        self.total = 0

    def start(self):
        self.set_timer("beat", 1)

    def timeout(self, name):
        self.beats -= 1
        if self.beats:
            self.set_timer("beat", 1)
        else:
            self.total = 2


def has_ended(server):
    return not server.beats


def never(server):
    return False


def is_running(server):
    return server.beats > 0


@pytest.mark.parametrize(
    "options",
    [
        {"always": [once]},
        {"sometimes": [has_ended]},
        {"when_quiescent": [never]},
        {"eventually_always": [never]},
        {"leads_to": [(is_running, never)]},
        {"eventually_always": [has_ended], "converges_within": 30, "latency": 1},
    ],
    ids="+".join,
)
def test_only_the_failing_path_is_walked(rerun, monkeypatch, options):
    walks = []
    path = schedule.Point.path
    monkeypatch.setattr(schedule.Point, "path", lambda point: walks.append(point) or path(point))
    network = Network({"server": Beating(40)}, **options)
    result = rerun(network, network)
    assert result.status in ("remains", "replays")
    assert result.trace.length >= 30
    assert len({*walks}) == 1


def test_only_the_failing_path_of_a_scenario_is_walked(tmp_path, monkeypatch):
    walks = []
    path = schedule.Point.path
    monkeypatch.setattr(schedule.Point, "path", lambda point: walks.append(point) or path(point))
    traces = check("client-then-broker").traces
    for trace in traces.values():
        trace.save(tmp_path / "trace.jsonl")
        assert replay(tmp_path / "trace.jsonl", steps_only=True).status == "remains"
    assert len({*walks}) == len(traces) > 1
