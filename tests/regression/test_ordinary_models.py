"""Ordinary bugs do not pass, correct models do, and neither answer comes late."""

import pytest

from roamcheck import Inject, LinkDown, LinkUp, Network, Node, check
from roamcheck.checker.core import early_answer, second_search
from roamcheck.checker.engines import reference
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from tests.support.commands import roamcheck

HUNT = "hunt", "--seeds=30", "--first", "--workers=1"


@pytest.fixture
def run(tmp_path):
    def command(source, verb="check", *options):
        (tmp_path / "m.py").write_text(source, encoding="utf-8")
        done = roamcheck(verb, "m.py", *options, cwd=tmp_path)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    return command


SHARED_READERS = """
from roamcheck import pubsub

class Broker(pubsub.Broker):
    def start(self):
        self.readers = set()

    def on_publish(self, event):
        self.broadcast(sorted(self.readers), event)

    def on_message(self, sender, wants):
        self.readers = self.readers | {sender} if wants else set()

    # HOOK

class Subscriber(pubsub.Subscriber):
    def on_attach(self):
        self.on_filters()

    def on_filters(self):
        if self.broker:
            self.send(self.broker, "a" in self.filters)

    def on_message(self, event):
        self.deliver(event)

protocol = pubsub.model(Broker, Subscriber, brokers=1, kinds="unsubscribe", topics="a")
"""


def test_a_bug_that_needs_two_subscribers_is_offered_by_a_check_and_fails_a_hunt(run):
    code, output = run(SHARED_READERS)
    assert (code, "subscribers=2" in output) == (0, True)
    assert run(SHARED_READERS, *HUNT)[0] == 1
    assert run(SHARED_READERS.replace("brokers=1", "brokers=1, subscribers=1"), *HUNT)[0] == 0


@pytest.mark.parametrize(
    ("hook", "reason"),
    [
        ("def on_disconnect(self, client): pass", "never called; the hooks are"),
        ("def on_link_up(self, client): return [(client, 1)]", "on_link_up returns a value"),
    ],
)
def test_code_that_would_be_ignored_is_refused(run, hook, reason):
    code, output = run(SHARED_READERS.replace("# HOOK", hook))
    assert (code, reason in output) == (2, True), output


DEAF = """
from roamcheck import Inject, Network, Node

class Till(Node):
    def receive(self, sender, payment):
        pass  # NOTE

class Audit(Node):
    total = 0

    def noted(self, payment):
        self.total += payment

def modest(audit):
    return audit.total < 5

def shop():
    return Network({"till": Till(), "audit": Audit()}, moves=[Inject("till", 1)], always=[modest])
"""


@pytest.mark.parametrize("command", [["check"], HUNT])
def test_a_monitor_without_notes_is_a_doubt(run, command):
    code, output = run(DEAF, *command)
    assert (code, "self.note('audit', ...)" in output) == (3, True), output
    assert run(DEAF.replace("pass  # NOTE", "self.note('audit', payment)"), *command)[0] == 0


BRIEFLY_WRONG = """
from roamcheck import Inject, Network, Node

class Router(Node):
    is_wrong = False

    def receive(self, sender, message):
        self.is_wrong = message == "go"
        if self.is_wrong:
            self.send(self.name, "mend")

def never_wrong(net):
    return not any(node.is_wrong for node in net.nodes.values())

def model(graph={"a": ["b"], "b": ["a"]}):
    nodes = {name: Router() for name in graph}
    return Network(nodes, links=graph, moves=[Inject(min(graph), "go")], always=[never_wrong])
"""


@pytest.mark.parametrize("nodes", [12, 60])
def test_a_brief_violation_fails_a_large_hunt(run, nodes):
    assert run(BRIEFLY_WRONG, *HUNT, f"--nodes={nodes}")[0] == 1


STOPWATCH = """
import time
from roamcheck import Network, Node

class Client(Node):
    is_slow = False

    def start(self):
        self.sent_at, self.rtt, self.history = time.monotonic(), None, []
        self.send("server", "ping")

    def receive(self, sender, message):
        self.rtt = time.monotonic() - self.sent_at
        USE

class Server(Node):
    def receive(self, sender, message):
        self.send(sender, "pong")

def answered(client):
    return client.rtt is not None and not client.is_slow

def model():
    return Network({"client": Client(), "server": Server()}, when_quiescent=[answered], LATENCY)
"""


@pytest.mark.parametrize("command", [["check"], HUNT])
@pytest.mark.parametrize("latency", ["", "latency=1"])
@pytest.mark.parametrize(
    ("use", "passes"),
    [
        ("pass", True),
        ("self.history.append(self.rtt * 1000)", True),
        ("self.is_slow = self.rtt > 0.5", False),
        ("self.history.append(self.rtt); self.is_slow = max(self.history) > 0.5", False),
    ],
)
@pytest.mark.usefixtures("few_real_runs")
def test_a_reading_of_the_clock_is_free_unless_it_decides(run, command, latency, use, passes):
    code, output = run(STOPWATCH.replace("USE", use).replace("LATENCY", latency), *command)
    assert (code == 0) == passes, output


@pytest.mark.parametrize("latency", ["", "latency=1"])
def test_a_real_run_with_stored_readings_is_a_run_of_the_model(run, latency):
    code, output = run(STOPWATCH.replace("USE", "").replace("LATENCY", latency), "run", "--seeds=2")
    assert code == 0, output


class Phone(Node):
    def opened(self, mast, instead_of):
        self.send(mast, "hello")


class Mast(Node):
    greeted = False

    def receive(self, sender, message):
        self.greeted = True

    def link_down(self, other):
        self.greeted = False


def is_boolean(mast):
    return mast.greeted in (True, False)


def test_any_number_of_reconnects_passes_and_states_its_bound():
    may = [LinkUp("phone", "mast"), LinkDown("phone", "mast")]
    result = check(Network({"phone": Phone(), "mast": Mast()}, [], may=may, always=[is_boolean]))
    assert result.exit_code == 0
    assert "capacity=2" in str(result)


LAZY_TYPO = """
lazy import colections
from roamcheck import Inject, Network, Node

class A(Node):
    def receive(self, sender, message):
        self.queue = colections.deque()

def model():
    return Network({"a": A()}, moves=[Inject("a", 1)])
"""
OWN_LOOP = """
import asyncio
from roamcheck import Network, Program

class Job(Program):
    async def main(self):
        asyncio.EventLoop().close()

def model():
    return Network({"job": Job()})
"""


@pytest.mark.parametrize("command", [["check"], HUNT])
@pytest.mark.parametrize("source", [LAZY_TYPO, OWN_LOOP], ids=["typo", "loop"])
def test_a_misspelt_import_and_a_second_loop_are_bad_input(run, source, command):
    code, output = run(source, *command)
    assert (code, "Exception ignored" in output) == (2, False), output


class Asker(Node):
    def start(self):
        self.timeout("b")

    def timeout(self, name):
        self.send("b", "ask")
        self.set_timer("b")

    def receive(self, sender, message):
        self.cancel_timer("b")


class Answerer(Node):
    def receive(self, sender, message):
        self.send(sender, "answer")


def test_the_second_search_ends_at_its_limit_of_calls(monkeypatch):
    def asking():
        return check(
            Network({"a": Asker(), "b": Answerer()}, capacity=2, always=[lambda b: b.name == "b"])
        )

    assert asking().exit_code == 0
    monkeypatch.setattr(second_search, "LEAST_CALLS", 0)
    monkeypatch.setattr(second_search, "TIMEOUT_GROWTH", 0)
    assert "grew too large" in asking().warnings[0]


GROWING = """
from roamcheck import Inject, Network, Node

class Server(Node):
    seq = 0

    def receive(self, sender, message):
        self.seq += 1

def positive(server):
    return server.seq >= 0

def model():
    return Network({"server": Server()}, may=[Inject("server", 1)], always=[positive])
"""


def test_a_growing_number_is_named_at_a_time_limit(run):
    code, output = run(GROWING, "check", "--seconds=0.5")
    assert (code, "server.seq" in output.partition("UNDECIDED")[2]) == (3, True), output


class Tally(Node):
    count = 0

    def receive(self, sender, message):
        self.count = (self.count + 1) % 12


def below_two(a):
    return a.count < 2


@pytest.mark.parametrize(("least", "is_whole"), [(10, False), (10_000, True)])
def test_a_large_finite_search_stops_once_all_has_failed(monkeypatch, least, is_whole):
    monkeypatch.setattr(early_answer, "LEAST_STATES", least)
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    nodes = {name: Tally() for name in "abc"}
    network = Network(nodes, may=[Inject(name, 1) for name in nodes], always=[below_two])
    result = check(network, engine="reference")
    assert result[below_two].failed
    assert (result.stats.complete, result.stats.stopped == ANSWERED_EARLY) == (
        is_whole,
        not is_whole,
    )


class Renewer(Node):
    def start(self):
        self.timeout("renew")

    def timeout(self, name):
        self.send("pool", "request")
        self.set_timer("renew", 30)


class Pool(Node):
    free = 12

    def receive(self, sender, message):
        self.free -= 1


def test_a_reduced_search_that_only_gets_deeper_yields_soon(monkeypatch):
    from roamcheck.checker.engines.memoized.partial_order.reduced_search import ReducedSearch

    depths, work = [], ReducedSearch.work
    monkeypatch.setattr(ReducedSearch, "work", lambda s: depths.append(len(s.levels)) or work(s))
    nodes = {"pool": Pool(), **{f"phone{k}": Renewer() for k in range(5)}}
    assert check(Network(nodes, always=[lambda pool: pool.free > 0]), first=True).exit_code == 1
    assert 0 < max(depths) < 3_000
