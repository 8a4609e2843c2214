"""A check that has tried only some values of a draw goes on with runs that draw for real."""

import json
import re
from fractions import Fraction

import pytest

import roamcheck
from roamcheck.checker.hunts.networks import real_runs
from roamcheck.checker.support import time_limit
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.stats import RealRuns
from tests.support import commands

# The search tries the batteries 0, 50 and 100, so only a real run makes a leaf.
SENSOR = """
import random
from roamcheck import Network, Node

class Sensor(Node):
    def start(self):
        self.send("head", {"battery": random.randint(0, MOST)})

    def receive(self, sender, role):
        self.role = role

class Head(Node):
    has_leaf = False

    def receive(self, sender, report):
        if 10 < report["battery"] < 40:
            self.has_leaf = True
            LEAF
        elif report["battery"] < 0:
            self.send(sender, "dead code")
        else:
            self.send(sender, "relay")

def assigned(sensor):
    return hasattr(sensor, "role")

def leaf(head):
    return head.has_leaf

def sane(sensor):
    return getattr(sensor, "role", "leaf") in ("leaf", "relay")

def model():
    nodes = {"sensor": Sensor(), "head": Head()}
    return Network(nodes, always=[sane], eventually_always=[assigned], OPTIONS)
"""
ELECTION = """
import random
from roamcheck import Network, Node

class Peer(Node):
    def __init__(self, other):
        self.other, self.leads = other, True
        self.priority = random.randint(1, 4)

    def start(self):
        self.set_timer("beacon", 1)

    def timeout(self, name):
        self.send(self.other, self.priority)
        self.set_timer("beacon", random.choice([1, 2]))

    def receive(self, sender, theirs):
        self.leads = WINS

def one_leader(a, b):
    return a.leads != b.leads

def model():
    return Network({"a": Peer("b"), "b": Peer("a")}, eventually_always=[one_leader], OPTIONS)
"""
NEIGHBOURS = """
import random
from roamcheck import LinkDown, Network, Node

class Peer(Node):
    def __init__(self, peers, gap):
        self.peers, self.gap, self.bad = peers, gap, False

    def start(self):
        self.number = random.randint(0, 20)
        for peer in self.peers:
            self.send(peer, [self.number])

    def receive(self, sender, theirs):
        self.bad = theirs[0] - self.number in range(self.gap, self.gap + 8)

def fine(peer: Peer):
    return not peer.bad

def model(graph, gap: int = 1):
    nodes = {name: Peer(peers, gap) for name, peers in graph.items()}
    links = [(a, b) for a in graph for b in graph[a] if a < b]
    return Network(nodes, links=links, always=[fine], may=[LinkDown], at_most=1)
"""
ANSWER = 'self.send(sender, "leaf")'
BREAKS_TIES = "(self.priority, self.name) > (theirs, sender)"


@pytest.fixture
def model(tmp_path, few_real_runs):
    def write(source=SENSOR, **parts):
        for name, text in ({"LEAF": ANSWER, "MOST": "100", "OPTIONS": ""} | parts).items():
            source = source.replace(name, text)
        (tmp_path / "m.py").write_text(source, encoding="utf-8")
        return tmp_path / "m.py"

    return write


def test_a_short_model_gets_a_thousand_runs_and_passes_as_bounded(model, monkeypatch):
    monkeypatch.undo()
    done = commands.roamcheck("check", "m.py", cwd=model().parent)
    assert done.returncode == 0
    text = " ".join(done.stdout.split())
    assert "holds (bounded) sane, assigned" in text
    assert "1,000 runs with real random values" in text
    assert "miss a failure of 1 run in 100 is 0.0043%" in text


@pytest.mark.parametrize("runs", [1, 150, 300, 457, 1000])
def test_the_printed_chance_is_that_of_missing_in_every_run(runs):
    counts = RealRuns("random values", runs, 200, {})
    printed = re.fullmatch(r".* 1 run in (\d+) is ([\d.]+)%", counts.fact())
    exact = (1 - Fraction(1, int(printed[1]))) ** runs
    assert float(printed[2]) == pytest.approx(100 * exact, rel=0.05)
    assert counts.to_json()["miss_chance"] == pytest.approx(exact)


def test_long_runs_end_at_the_least_number(model, monkeypatch):
    monkeypatch.setattr(real_runs, "STEP_BUDGET", 1)
    assert roamcheck.check(model()).stats.real_runs.runs == 20


def test_a_draw_whose_values_are_all_tried_gets_no_runs(model):
    result = roamcheck.check(model(MOST="5"))
    assert result.ok
    assert (result.stats.real_runs, result["sane"].bounded) == (None, False)


@pytest.mark.parametrize("options", ["", "latency=0.1"])
@pytest.mark.parametrize(
    ("leaf", "name"),
    [("pass", "assigned"), ("self.send(sender, 0)", "sane"), ("1 / 0", "no_exception")],
)
def test_a_failing_run_is_a_violation_that_replays(model, leaf, name, options):
    folder = model(LEAF=leaf, OPTIONS=options).parent
    done = commands.roamcheck("check", "m.py", "--json", "result.json", cwd=folder)
    assert done.returncode == 1
    record = json.loads((folder / "result.json").read_text(encoding="utf-8"))
    assert [n for n, p in record["properties"].items() if p["verdict"] != "holds"] == [name]
    assert record["real_runs"]["runs"] == 40  # the other properties have had their runs
    [trace] = folder.glob("roamcheck-traces/*.jsonl")
    assert commands.roamcheck("replay", trace, "--model", "m.py", cwd=folder).returncode == 0


def test_the_runs_judge_only_the_selected_properties(model):
    assert roamcheck.check(model(LEAF="pass"), properties=["sane"]).ok


def test_first_leaves_the_other_properties_undecided(model):
    result = roamcheck.check(model(LEAF="pass"), first=True)
    assert result["assigned"].failed
    assert result["sane"].undecided


@pytest.mark.parametrize("options", ["", "latency=0.1"])
def test_a_run_reaches_a_goal_that_the_search_has_missed(model, options):
    result = roamcheck.check(model(OPTIONS=f"sometimes=[leaf], {options}"))
    assert result.ok
    assert result["leaf"].trace.length == 1


def test_a_trigger_that_only_a_run_meets_is_not_vacuous(model):
    assert roamcheck.check(model(OPTIONS="leads_to=[(leaf, assigned)]")).ok


@pytest.mark.parametrize("options", ["", "latency=0.1"])
def test_the_lines_that_a_run_executes_are_not_unreached(model, options):
    path = model(OPTIONS=options)
    lines = path.read_text().splitlines()
    missed = [
        lines[each.line - 1] for each in roamcheck.check(path).unreached if each.kind == "lines"
    ]
    assert [line.strip() for line in missed] == ['self.send(sender, "dead code")']


def test_the_runs_show_progress(model):
    seen = []
    roamcheck.check(model(), progress=seen.append)
    shares = [each.share_done for each in seen if each.task]
    assert shares == [pytest.approx(run / 40) for run in range(1, 41)]


@pytest.mark.parametrize(("last_run", "code"), [(10, ExitCode.UNDECIDED), (25, ExitCode.HOLDS)])
def test_a_time_limit_must_leave_the_least_number_of_runs(model, last_run, code):
    def use_up_time(snapshot):
        if snapshot.task and snapshot.share_done >= last_run / 40:
            time_limit.THREAD.time_limit.deadline = 0

    result = roamcheck.check(model(), seconds=1000, progress=use_up_time)
    assert result.exit_code is code


def test_runs_that_cannot_be_made_leave_no_pass(model):
    result = roamcheck.check(model(LEAF='open("written", "w")'), strict=False)
    assert result.exit_code is ExitCode.UNDECIDED
    assert not any(result[name].ok for name in ("sane", "assigned", "no_exception"))


def test_the_runs_settle_the_doubt_about_a_draw_in_a_constructor(model):
    result = roamcheck.check(model(ELECTION, WINS=BREAKS_TIES, OPTIONS="latency=0.1"))
    assert result.ok
    assert [each.code for each in result.warnings] == ["partly-tried"]


@pytest.mark.parametrize("options", ["capacity=1", "latency=0.1"])
def test_a_run_that_never_settles_keeps_the_check_from_passing(model, monkeypatch, options):
    """The draws keep a state from repeating, so no run with equal priorities shows a cycle."""
    monkeypatch.setattr(real_runs, "EXTENSIONS", (2,))
    result = roamcheck.check(model(ELECTION, WINS="self.priority >= theirs", OPTIONS=options))
    assert not result["one_leader"].ok
    assert result.lenient.stats.real_runs is not None


def test_the_doubt_stays_for_a_property_that_no_run_can_judge(model, monkeypatch):
    for name, value in ("RUN_STEPS", 3), ("DEPTH_FACTOR", 0), ("EXTENSIONS", ()):
        monkeypatch.setattr(real_runs, name, value)
    result = roamcheck.check(model(ELECTION, WINS=BREAKS_TIES, OPTIONS="latency=0.1"))
    assert [each.label for each in result.doubts] == ["unexplored-random:one_leader"]


@pytest.mark.parametrize("bounds", [{}, {"moves": 1}])
def test_a_check_of_scopes_goes_on_with_runs(model, bounds):
    path = model(NEIGHBOURS)
    result = roamcheck.check(path, nodes=2, **bounds)
    assert result["fine"].failed
    assert [each.name for each in result.findings] == ["fine"]
    result = roamcheck.check(path, nodes=2, params={"gap": 21}, **bounds)
    assert result.ok
    assert "40 runs with real random values" in str(result)


@pytest.mark.parametrize(
    ("source", "arguments"), [(SENSOR, []), (NEIGHBOURS, ["--nodes=2", "--concurrent-moves=1"])]
)
def test_a_sweep_goes_on_with_runs(model, source, arguments):
    folder = model(source, LEAF="pass").parent
    options = "--master=none", "--workers=1", "--out=rows"
    done = commands.roamcheck("sweep", "m.py", *arguments, *options, cwd=folder)
    assert done.returncode == 1, done.stdout + done.stderr
