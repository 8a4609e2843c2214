"""Clock readings in real runs and their logs, and in the other tools that do not hunt."""

import json
import time

import pytest

from roamcheck import Harness, Network, Node, check, probability, simulate, validate
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.logs.validation import Conformance
from roamcheck.checker.support.storage.files import FileError
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck
from support.logs import save_logs

pytestmark = pytest.mark.quick


class Cache(Node):
    def __init__(self, lasts=2):
        self.lasts, self.since, self.is_stale = lasts, None, False

    def start(self):
        self.since = time.monotonic()
        self.set_timer("look", 1)

    def age(self):
        return time.monotonic() - self.since

    def timeout(self, name):
        self.is_stale = self.age() > self.lasts

    def receive(self, sender, message):
        pass


def is_fresh(a):
    return not a.is_stale


def is_young(a):
    return a.age() < 5


def cache(lasts=2, always=(is_fresh,), **keywords):
    return Network({"a": Cache(lasts)}, latency=1, always=always, **keywords)


def readings(*values):
    return [["monotonic", value] for value in values]


def read(value):
    return {"do": "read", "clock": readings(value)}


def look(clock):
    return {"do": "timeout", "to": "look", "clock": clock}


def judge(folder, *lines, **keywords):
    save_logs(folder, {"a": [*lines]})
    return validate(folder, cache(**keywords))


@pytest.mark.parametrize(("then", "violated"), [(8.25, []), (9.25, ["is_fresh"])])
def test_the_logged_readings_decide(tmp_path, then, violated):
    result = judge(tmp_path, read(7.125), look(readings(then)))
    assert (result.verdict, [*result.violations]) == (Conformance.RUN, violated)
    assert "look" in str(result.trace)
    with pytest.raises(UsageError, match="cannot hold real clock readings"):
        result.trace.save(tmp_path / "trace.jsonl")


@pytest.mark.parametrize("clock", [[], readings(8, 8), [["time", 8]]])
def test_other_readings_are_no_run(tmp_path, clock):
    result = judge(tmp_path, read(7), look(clock))
    assert result.verdict is Conformance.NONE
    assert "other clock readings" in str(result)


def test_a_log_without_readings_is_not_judged(tmp_path):
    result = judge(tmp_path, {"do": "timeout", "to": "look"})
    assert result.exit_code == 3
    assert 'logs no "clock"' in str(result)


def test_a_property_that_reads_a_clock_is_undecided(tmp_path):
    result = judge(tmp_path, read(7), look(readings(8)), always=[is_fresh, is_young])
    assert (result.exit_code, result.undecided) == (3, ("is_young",))


def test_a_served_node_logs_its_readings_after_its_restart(tmp_path):
    assert judge(tmp_path, read(7), {"do": "restart"}, read(1), look(readings(2)), crashes=1).ok


@pytest.mark.parametrize(
    "clock", [8, [8], [["now", 8]], [["time_ns", 0.5]], readings("8"), readings(True, 10**400)]
)
def test_a_malformed_reading_is_refused(tmp_path, clock):
    with pytest.raises(FileError, match="ndjson:2: clock has "):
        judge(tmp_path, read(7), look(clock))


PINGS = """
from time import monotonic, perf_counter_ns, time
from roamcheck import Network, Node

class Ping(Node):
    def __init__(self, peer):
        self.peer, self.born, self.numbers = peer, perf_counter_ns(), (n for n in range(9))

    def start(self):
        self.began = monotonic()
        self.set_timer("ping", self.began + 0.02 - monotonic())

    def timeout(self, name):
        print(time())
        self.send(self.peer, (next(self.numbers), time()))

    def receive(self, sender, message):
        self.delay = time() - message[1]
        assert self.delay >= LEAST

def pings():
    return Network({"a": Ping("b"), "b": Ping("a")}, [("a", "b")], latency=0.2, time_limit=0.1)
"""


@pytest.mark.parametrize(("least", "code"), [(0, 0), (100, 1)])
def test_a_real_run_is_judged(tmp_path, least, code):
    model = tmp_path / "pings.py"
    model.write_text(PINGS.replace("LEAST", str(least)))
    result = roamcheck("run", model, "--tasks", "--seeds", "1", "--logs", tmp_path)
    assert result.returncode == code, result.stdout + result.stderr
    assert validate(tmp_path / "0000", str(model)).verdict is Conformance.RUN
    first = json.loads((tmp_path / "0000/a.ndjson").read_text().splitlines()[0])
    assert [name for name, _ in first["clock"]] == ["perf_counter_ns", "monotonic", "monotonic"]


@pytest.mark.parametrize(("lasts", "runs"), [(1, 3), (1.5, 0)])
def test_a_simulation_goes_past_the_time_limit(lasts, runs):
    assert simulate(cache(lasts, time_limit=0.5), runs=3)["is_fresh"].runs == runs


def test_probability_gives_no_odds():
    with pytest.raises(UsageError, match="reads a clock"):
        probability(cache(), loss=0.1)


@pytest.mark.parametrize(("lasts", "mark"), [(1, "can fail"), (2, "")])
def test_the_explorer_calls_no_step_safe(lasts, mark):
    explorer = Explorer(check(cache(lasts, time_limit=3)), "token")
    assert explorer.outlook_label(explorer.model.initial_states[0], "is_fresh") == mark
    assert "enabled" in explorer.respond(explorer.page, Execution((), 0), "is_fresh")


def test_a_harness_moves_its_clocks():
    before = time.monotonic()
    harness = Harness(Cache(lasts=1000))
    harness.start()
    assert before <= harness.node.since <= time.monotonic()
    for seconds, is_stale in (1000, True), (999.9, False):
        harness.wait(seconds)
        harness.timeout("look")
        assert harness.node.is_stale == is_stale
        harness.restart()
        assert harness.node.since == 1
    with pytest.raises(UsageError, match="finite number"):
        harness.wait(-1)
