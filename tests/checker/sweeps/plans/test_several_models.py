"""The table of a sweep of several models."""

import json
import re
from pathlib import Path

import pytest

from roamcheck import pubsub
from roamcheck.checker.families.networks.system import hunt_of
from roamcheck.checker.hunts.networks.coverage.costs import measure_costs
from roamcheck.checker.sweeps.plans import networks
from roamcheck.checker.sweeps.plans.several import titles_of
from roamcheck.checker.sweeps.report.summaries.matrix import ConfigurationTotals
from support.commands import roamcheck

RIVALS = Path(__file__).parents[4] / "examples" / "rivals"
MODEL = """
from roamcheck import Network, Node

class Listener(Node):
    def __init__(self, near, greetings):
        self.near, self.greetings, self.heard = near, greetings, 0

    def start(self):
        for _ in range(self.greetings):
            self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.heard += 1

def quiet(node: Listener):
    return node.heard <= LIMIT

def protocol(graph=None, n=1):
    graph = graph or {"u": ["v"], "v": ["u"]}
    return Network({k: Listener(near, n) for k, near in graph.items()}, graph, always=[quiet])
"""


@pytest.fixture
def folder(tmp_path):
    for name, limit in ("low", "1"), ("high", "2"):
        (tmp_path / f"{name}.py").write_text(MODEL.replace("LIMIT", limit))
    return tmp_path


def sweep(folder, *args):
    return roamcheck("sweep", *args, "--master", "none", "--out", "d", cwd=folder)


def statuses(folder, *options):
    done = roamcheck("report", "d", "--json", "r.json", *options, cwd=folder)
    record = json.loads((folder / "r.json").read_text())
    assert done.returncode == record["exit_code"], done.stderr
    cells = record["table"]["cells"]
    return [(c["network"], *(p["status"] for p in c["properties"].values())) for c in cells]


@pytest.mark.parametrize(
    ("options", "passed"),
    [pytest.param([], "holds", marks=pytest.mark.slow), (["--nodes", 2, "--seeds", 2], "sampled")],
)
def test_each_model_has_a_row_and_each_failure_links_to_its_trace(folder, options, passed):
    arguments = "low.py", "high.py", "--set", "n=1,2", *options
    done = sweep(folder, *arguments)
    assert done.returncode == 1, done.stderr
    assert "a failure in 1 of 4 cells" in done.stdout
    found = statuses(folder, "--html", "p.html", "--model", "low.py", "--model", "high.py")
    assert found == [("low", passed), ("high", passed), ("low", "violated"), ("high", passed)]
    page = (folder / "p.html").read_text()
    (anchor,) = re.findall(r'<a href="#(\w+)">fails quiet', page)
    assert 'class="trace"' in page.partition(f'id="{anchor}"')[2]
    (folder / "high.py").write_text(MODEL.replace("LIMIT", "0"))
    assert "checksum of high" in sweep(folder, *arguments, "--resume").stderr


def test_one_event_says_nothing_about_order(tmp_path, monkeypatch):
    monkeypatch.setattr(networks, "COST_SIZES", range(2, 3))
    sizes = [f"--set={text}" for text in ("brokers=2", "moves=1", "events=1", "topics=a")]
    done = sweep(tmp_path, RIVALS / "jedi.py", RIVALS / "rebeca.py", *sizes)
    assert "duplicated; not lost; not judged: in_order; checked" in done.stdout
    assert statuses(tmp_path, "--html", "p.html") == [
        ("jedi", "holds", "violated", "not judged"),
        ("rebeca", "holds", "holds", "not judged"),
    ]
    assert "rebeca (3.0)" in (tmp_path / "p.html").read_text()  # hello, fetch and replay


def test_a_message_on_a_direct_line_counts_once():
    cost = measure_costs(hunt_of(str(RIVALS / "siena.py"), range(2, 4), (), "a test"))
    # Four floods, three messages on the radio, and two on the line.
    assert cost["messages"] == [[n, 4 * (n - 1) + 3 + 2] for n in (2, 3)]


def test_a_run_tests_order_only_with_two_wanted_events_of_one_publisher():
    network = pubsub.bundled("phoenix")()
    first = "publish", "b1", "a"
    assert not network.untested([first, ("publish", "b1", "ab")])
    assert network.untested([first, ("publish", "b2", "a")]) == ["in_order"]
    assert network.untested([first, ("publish", "b1", "b")]) == ["in_order"]


def test_a_cell_clears_a_property_only_on_evidence():
    rubric = {"criteria": {"p": {"goal": "owed"}}, "untested": [], "premises": ["rests"]}

    def status(*verdicts, **fields):
        return ConfigurationTotals(rubric=rubric, verdicts={*verdicts}, **fields).status("p")

    holds, owed = ("p", "holds"), ("owed", "comes-about")
    assert status(holds, owed) == "holds"
    assert status(holds, ("owed", "never")) == "not judged"
    assert status(holds, owed, ("rests", "violated")) == "not judged"
    assert status(holds, owed, has_error=True) == "not judged"
    assert status(("p", "holds-within"), owed) == "not judged"
    assert status(whole_runs=2, unjudged={"p": 1}) == "sampled"
    assert status(whole_runs=2, unjudged={"p": 2}) == "not judged"


def test_titles_are_short_and_distinct():
    assert titles_of(["x/a.py", "b.py:f"]) == ["a", "b:f"]
    assert titles_of(["a.py:f", "a.py:g"]) == ["f", "g"]
    assert titles_of(["x/a.py", "y/a.py"]) == ["x/a.py", "y/a.py"]
    assert titles_of([sweep, sweep]) == ["sweep-1", "sweep-2"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["low.py"], "named twice"),
        (["bundled"], "only with other Python"),
        (["high.py", "--loss", "0.1"], "takes one Python model"),
        (["high.py", "--set", "m=1"], "low.py: protocol has no parameter"),
    ],
)
def test_bad_input_is_refused(folder, arguments, message):
    done = sweep(folder, "low.py", *arguments)
    assert done.returncode == 2
    assert message in done.stderr
