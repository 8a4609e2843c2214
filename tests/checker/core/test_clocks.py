"""Checks of nodes that read clocks. Each bug has a correct twin, which must pass as bounded."""

import copy
import json
import logging
import math
import random
import time
from dataclasses import dataclass, field
from decimal import Decimal

import pytest

import roamcheck
from roamcheck import Inject, Network, Node
from roamcheck.checker.core.zones.check import TimedCheck
from roamcheck.checker.hunts.networks import real_runs
from support.commands import roamcheck as command

PAIR = {"a": ["b"], "b": ["a"]}


@pytest.fixture(autouse=True)
def small_budgets(monkeypatch):
    monkeypatch.setattr("roamcheck.checker.core.zones.check.CLOCK_STATES", 500)
    monkeypatch.setattr(TimedCheck, "clock_states", 500)
    monkeypatch.setattr(real_runs, "LEAST_RUNS", 60)
    monkeypatch.setattr(real_runs, "MOST_RUNS", 60)
    monkeypatch.setattr(real_runs, "WAIT_BUDGET", 3_000)


class Twin(Node):
    is_wrong = False

    def __init__(self, bug):
        self.bug = bug


def is_right(node: Twin):
    return not node.is_wrong


def pair(kind, bug, graph=PAIR, **options):
    options = {"latency": 0.1, "always": [is_right]} | options
    return Network({name: kind(bug) for name in graph}, graph, **options)


def requests(count=2):
    return {"may": [Inject("a", "go")], "at_most": count}


class Lessee(Twin):
    """Node a leases from b. The bug counts the lease from the grant's arrival."""

    until = None

    def receive(self, sender, message):
        now = time.monotonic()
        if message == "go":
            self.send("b", now)
        elif self.name == "b":
            self.until = now + 10
            self.send(sender, message)
        else:
            self.until = (now if self.bug else message) + 10

    def is_leased(self):
        return self.until is not None and time.monotonic() < self.until


def is_granted(a, b):
    return b.is_leased() or not a.is_leased()


def lease(bug):
    return pair(Lessee, bug, always=[is_granted], **requests())


class Holder(Lessee):
    """The server c grants a lease again once it has expired there, perhaps before the holder's."""

    def receive(self, sender, message):
        now = time.monotonic()
        if message == "go":
            self.send("c", now)
        elif self.name != "c":
            self.until = (now if self.bug else message) + 10
        elif not self.is_leased():
            self.until = now + 10
            self.send(sender, message)


def is_exclusive(a, b):
    return not (a.is_leased() and b.is_leased())


def contested_lease(bug):
    nodes = {name: Holder(bug) for name in "abc"}
    may = [Inject(name, "go") for name in "ab"]
    return Network(nodes, latency=0.01, always=[is_exclusive], may=may, at_most=3)


def test_runs_aim_at_an_overlap_of_milliseconds(monkeypatch):
    assert roamcheck.check(contested_lease(False)).ok
    monkeypatch.setattr(real_runs, "LEAST_RUNS", 300)
    assert roamcheck.check(contested_lease(True), first=True)[is_exclusive].failed


class Window(Twin):
    last = None

    def receive(self, sender, message):
        if self.last is not None and 0.2 < time.monotonic() - self.last < 0.8:
            self.is_wrong = self.bug
        self.last = time.monotonic()


def window(graph=PAIR, bug=False):
    may = [Inject(min(graph), "go")]
    return pair(Window, bug, graph, latency=1, may=may, at_most=2, time_limit=3)


class Comparer(Twin):
    """The bug compares the monotonic clocks of two nodes, in a way that one uptime hides."""

    def now(self):
        return time.monotonic() if self.bug else time.time()

    def start(self):
        if self.name == "a":
            self.send("b", self.now())

    def receive(self, sender, stamp):
        self.is_wrong = stamp > self.now()


class Booted(Twin):
    """The bug drops the first request of a node that has been up for less than five minutes."""

    last = None

    def receive(self, sender, message):
        never = 0.0 if self.bug else -math.inf
        is_served = time.monotonic() - (self.last or never) > 300
        self.is_wrong |= self.last is None and not is_served
        self.last = time.monotonic()


class Restarted(Twin):
    """The bug keeps a monotonic reading across a restart."""

    durable = ("last",)

    def __init__(self, bug):
        self.bug, self.last = bug, None

    def receive(self, sender, message):
        now = time.monotonic() if self.bug else time.time()
        self.is_wrong |= self.last is not None and now < self.last
        self.last = now


class Cache(Twin):
    """Refreshes an entry each second. The bug lets the entry live for 58 s instead of 50."""

    def start(self):
        self.filled = time.monotonic()
        self.set_timer("sweep", 1)

    def timeout(self, name):
        age = time.monotonic() - self.filled
        self.is_wrong |= age > 57
        if age > (58 if self.bug else 50):
            self.filled = time.monotonic()
        self.send(PAIR[self.name][0], "beacon")
        self.set_timer("sweep", 1)

    def receive(self, sender, message):
        pass


class Jittered(Twin):
    """An entry must live for 5 s. The bug draws lifetimes that are a little shorter at times."""

    born = None

    def receive(self, sender, message):
        now = time.monotonic()
        if self.born is None:
            self.born, self.life = now, random.gauss(6, 2)
            self.life = self.life if self.bug else max(self.life, 5)
        self.is_wrong |= self.born + self.life < now < self.born + 4.5


class Retrier(Twin):
    """Polls until a deadline. The bug waits for an age that has passed between two polls."""

    is_done = False

    def start(self):
        self.began = time.monotonic()
        self.set_timer("poll", (0.5, 1))

    def timeout(self, name):
        age = time.monotonic() - self.began
        self.is_done = age > 2 and (age < 2.6 or not self.bug)
        if not self.is_done:
            self.set_timer("poll", (0.5, 1))


def is_done(node: Retrier):
    return node.is_done


TWINS = {
    "lease": lease,
    "window": lambda bug: window(bug=bug),
    "two origins": lambda bug: pair(Comparer, bug),
    "uptime": lambda bug: pair(Booted, bug, **requests()),
    "restart": lambda bug: pair(Restarted, bug, crashes=1, **requests()),
    "near the limit": lambda bug: pair(Cache, bug),
    "draws": lambda bug: pair(Jittered, bug, **requests()),
    "liveness": lambda bug: pair(Retrier, bug, latency=0.5, eventually_always=[is_done]),
    "deadline": lambda bug: pair(
        Retrier, bug, latency=0.5, eventually_always=[is_done], converges_within=5
    ),
}


@pytest.mark.parametrize("name", TWINS)
def test_a_bug_does_not_pass(name):
    result = roamcheck.check(TWINS[name](True), first=True)
    assert any(prop.failed or prop.suspected for prop in result.properties.values()), result


@pytest.mark.parametrize("name", TWINS)
def test_its_twin_passes_as_bounded(name):
    result = roamcheck.check(TWINS[name](False))
    assert result.ok, result
    assert all(prop.bounded for prop in result.properties.values())
    assert result.stats.real_runs.runs == 60


def test_the_budget_is_stated_and_max_states_raises_it():
    assert "the first 500 states" in roamcheck.check(lease(False)).stats.bounds
    assert "the first 900 states" in roamcheck.check(lease(False), max_states=900).stats.bounds
    assert roamcheck.check(lease(False), max_states=100).exit_code == 3


def test_a_goal_between_two_ticks_is_reached():
    def is_wrong(node: Twin):
        return node.is_wrong

    options = {"latency": 1, "always": [], "sometimes": [is_wrong], **requests()}
    assert roamcheck.check(pair(Window, True, **options))[is_wrong].trace
    assert roamcheck.check(pair(Window, False, **options))[is_wrong].undecided


def test_a_trigger_that_no_run_meets_is_a_doubt():
    def is_wrong(node: Twin):
        return node.is_wrong

    result = roamcheck.check(pair(Window, False, leads_to=[(is_wrong, is_right)], **requests()))
    assert result.exit_code == 3
    assert "never-judged" in [each.code for each in result.warnings]


def test_runs_that_cannot_reach_the_time_limit_are_a_doubt(monkeypatch):
    monkeypatch.setattr(real_runs, "MOST_WAIT_STEPS", 400)
    result = roamcheck.check(pair(Cache, False, time_limit=600))
    assert result.exit_code == 3
    assert "too-few-steps" in [each.code for each in result.warnings]


@pytest.mark.parametrize("entrance", [[], ["--nodes=2"]], ids=["model", "scope"])
@pytest.mark.parametrize("bug", [False, True])
def test_the_command_agrees(entrance, bug):
    done = command("check", f"{__file__}:window", *entrance, f"--set=bug={bug}")
    assert done.returncode == bug, done.stdout + done.stderr


def test_a_sweep_agrees(tmp_path):
    words = "sweep", f"{__file__}:window", "--master=none", "--workers=1"
    for bug in False, True:
        done = command(*words, f"--set=bug={bug}", f"--out={tmp_path}/{bug}")
        assert done.returncode == bug, done.stdout + done.stderr


@pytest.mark.filterwarnings("ignore:.*partly-tried")
def test_the_fixture_agrees(roamcheck):
    roamcheck(window()).holds()
    roamcheck(window(bug=True)).violated("is_right")


# ---- readings that decide nothing ----------------------------------------------------------------


@dataclass(frozen=True)
class Ping:
    number: int
    sent: float = field(default_factory=time.time)


class Stamper(Twin):
    """Sends two pings there and back. `use` gets each ping, and what the node has logged."""

    def __init__(self, use, clock=time.time):
        self.use, self.clock = use, clock
        self.log = [{"booted": clock()}]

    def start(self):
        for number in range(2 * (self.name == "a")):
            self.send("b", Ping(number, self.clock()))

    def receive(self, sender, ping):
        self.use(self, ping)
        self.log.append({"ping": ping, "ms": round((self.clock() - ping.sent) * 1000, 1)})
        if self.name == "b":
            self.send(sender, ping)


class Sleeper(Stamper):
    def timeout(self, name):
        pass


def stampers(use, clock=time.time, kind=Stamper, **options):
    nodes = {name: kind(use, clock) for name in PAIR}
    return Network(nodes, **{"latency": 1, "always": [is_right], "losses": 1} | options)


IDLE_USES = {
    "none": lambda node, ping: None,
    "copy": lambda node, ping: copy.deepcopy(ping),
    "is None": lambda node, ping: ping.sent is None,
}


def printed(node, ping):
    print(f"{ping.sent:.3f} {ping}")
    logging.getLogger(__name__).error("%s at %f", ping, ping.sent)


@pytest.mark.parametrize("use", [*IDLE_USES.values(), printed], ids=[*IDLE_USES, "printed"])
def test_a_reading_that_decides_nothing_adds_no_state(use):
    stamped, plain = (roamcheck.check(stampers(use, clock)) for clock in (time.time, float))
    assert stamped.ok, stamped
    assert stamped.stats.states == plain.stats.states


def caught(node, ping):
    try:
        return ping.sent > 0
    except Exception:
        return None


USES = {
    "compare": lambda node, ping: ping.sent > 0,
    "truth": lambda node, ping: not ping.sent,
    "equal": lambda node, ping: ping.sent in [e["ping"].sent for e in node.log[1:]],
    "key": lambda node, ping: {ping},
    "int": lambda node, ping: int(ping.sent),
    "C code": lambda node, ping: math.sqrt(ping.sent),
    "json": lambda node, ping: json.dumps(ping.sent),
    "text": lambda node, ping: f"{ping}",
    "Decimal": lambda node, ping: Decimal(ping.sent),
    "isinstance": lambda node, ping: isinstance(ping.sent, float),
    "method": lambda node, ping: ping.sent.is_integer(),
    "divisor": lambda node, ping: 1 / ping.sent,
    "timer": lambda node, ping: node.set_timer("t", ping.sent - ping.sent + 1),
    "caught": caught,
}


@pytest.mark.parametrize("use", USES)
def test_any_other_use_puts_the_time_into_the_states(use):
    result = roamcheck.check(stampers(USES[use], kind=Sleeper), max_states=100)
    assert result.system.learned.clock_readers
    assert not result.traces


def test_a_property_may_be_the_only_code_that_uses_a_stamp():
    def is_quick(node: Stamper):
        return all(entry.get("ms", 0) < 1500 for entry in node.log)

    assert roamcheck.check(stampers(printed, always=[is_quick]))[is_quick].failed


def is_short(node: Stamper):
    return len(node.log) < 3


def overfull():
    return stampers(printed, always=[is_short])


def test_a_trace_with_stamps_replays(tmp_path):
    trace = roamcheck.check(f"{__file__}:overfull")[is_short].trace
    assert "sent=OpaqueReading()" in str(trace)
    trace.save(path := tmp_path / "overfull.jsonl")
    assert "is_short is violated" in command("replay", path, f"--model={__file__}:overfull").stdout
