"""The summary of each kind of sweep equals what plain Python makes of the stored rows."""

import json
from collections import Counter
from pathlib import Path
from statistics import median

import pytest

from roamcheck.checker.sweeps.plans.hunts import results
from roamcheck.checker.sweeps.report.engines import batches, on_arrow
from roamcheck.checker.sweeps.report.summaries import delivery
from roamcheck.checker.sweeps.runners import tasks
from roamcheck.checker.sweeps.runners.answers import CONCLUSION
from roamcheck.checker.sweeps.stores.parquet import read_rows
from roamcheck.checker.sweeps.stores.storage import LocalStore
from support.commands import roamcheck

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
TOSSING = """
import random
from roamcheck import Network, Program

class Tossing(Program):
    async def main(self):
        for _ in range(3):
            random.choice("ab")

def model():
    return Network({"a": Tossing()}, always=[lambda a: True])
"""
UNCHANGED = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1

def on_pub(i, z, m, rules):
    return alg1.on_pub(i, z, m, rules)

protocol = variant("mft-pubsub", replace={alg1.on_pub: on_pub})
"""


@pytest.fixture(autouse=True)
def small_parts(tmp_path, monkeypatch):
    """Make a few rows cross each size at which a sweep or its report splits its work."""
    monkeypatch.setattr(tasks, "ROWS_PER_TABLE", 2)
    monkeypatch.setattr(tasks, "MAX_TASK_BYTES", 1500)
    monkeypatch.setattr(batches, "BATCH_ROWS", 3)
    monkeypatch.setattr(on_arrow, "MAX_AGGREGATE_ROWS", 3)
    monkeypatch.setattr(delivery, "MAX_PAIRED_ROWS", 20)
    monkeypatch.setattr(results, "SHRUNK_PER_KIND", 1)
    monkeypatch.chdir(tmp_path)
    for name, limit in ("low", "1"), ("high", "2"):
        Path(f"{name}.py").write_text(MODEL.replace("LIMIT", limit))
    Path("unchanged.py").write_text(UNCHANGED)


def swept(*commands):
    """Run these sweeps into one folder. Return its summary, and its rows in the order of jobs."""
    for command in commands:
        done = roamcheck("sweep", *command.split(), "--master=none", "--out=d")
        assert done.returncode in (0, 1, 3), done.stderr
    summary = json.loads(roamcheck("report", "d", "--json=-").stdout)
    rows = [row for path in LocalStore(Path("d")).files() for row in read_rows(path)]
    return summary, sorted(rows, key=lambda row: (row["number"], row["seed"] or 0))


def where(rows, **values):
    return [row for row in rows if all(row[name] == value for name, value in values.items())]


def total(rows, column):
    return sum(row[column] or 0 for row in rows)


def seeds_of(rows, number):
    return [row for row in where(rows, number=number) if row["seed"] is not None]


def assert_totals(summary, rows):
    groups = {}
    for row in rows:
        groups.setdefault((row["seed"] is not None, row["outcome"]), []).append(row)
    assert {
        (each["searched"], each["outcome"]): (each["jobs"], each["states"], each["runs"])
        for each in summary["totals"]
    } == {key: (len(own), total(own, "states"), total(own, "runs")) for key, own in groups.items()}


def assert_causes(summary, rows):
    traces = [trace | {"number": row["number"]} for row in rows for trace in row["traces"] or ()]
    assert {each["cause"] for each in summary["causes"]} == {each["cause"] for each in traces}
    for cause in summary["causes"]:
        own = where(traces, cause=cause["cause"])
        assert cause["violations"] == len(own)
        assert cause["questions"] == len({each["number"] for each in own})
        assert cause["length"] == min(each["length"] for each in own)


def test_delivery():
    command = (
        "--protocol=mft-pubsub --protocol=mft-pubsub-r --brokers=2 --subscribers=1 --moves=1"
        " --events=2 --loss=0,0.3"
    )
    summary, rows = swept(f"{command} --seeds=4", f"{command} --seeds=9 --resume")
    assert (len(summary["cells"]), summary["missing_seeds"], summary["failed_runs"]) == (4, 0, 0)
    assert 0 < total(rows, "delivered") < total(rows, "wanted")
    counted = "wanted delivered owed owed_delivered duplicates sent lost converged restless"
    for number, cell in enumerate(summary["cells"]):
        own = where(rows, number=number)
        assert [row["seed"] for row in own] == [*range(cell["runs"])] == [*range(9)]
        sums = {name: total(own, name) for name in counted.split()}
        assert {name: cell[name] for name in sums} == sums
        assert cell["median_sent"] == median(row["sent"] for row in own)
        assert cell["overall"]["ratio"] == sums["delivered"] / sums["wanted"]
        assert cell["of_owed"]["ratio"] == sums["owed_delivered"] / sums["owed"]
    for published, repaired in zip(summary["cells"][:2], summary["cells"][2:], strict=True):
        more = repaired["delivered"] - published["delivered"]
        assert published["gain"] is None
        assert repaired["gain"]["difference"] == more / published["wanted"]


@pytest.mark.parametrize(
    ("command", "unit", "seeds"),
    [
        ("--brokers=3-4 --moves=6", "brokers", 16),
        ("--brokers=3 --moves=7 --protocol=unchanged.py --regressions", "brokers", 16),
        ("low.py --nodes=2-3 --strategy=swarm --steps=20", "nodes", 7),
    ],
)
def test_hunt(command, unit, seeds):
    summary, rows = swept(f"{command} --seeds={seeds}")
    assert where(rows, outcome="violated")
    for hunt in summary["hunts"]:
        own = seeds_of(rows, hunt["number"])
        assert [row["seed"] for row in own] == [*range(hunt["seeds"])] == [*range(seeds)]
        assert hunt["steps"] == total(own, "steps")
        assert hunt["violated"] == len(where(own, outcome="violated"))
        assert hunt["inherited"] == len(where(own, blame="inherited"))
        assert hunt["shrunk"] == len(where(rows, number=hunt["number"], seed=None))
        by_size = {each[unit]: each["seeds"] for each in hunt["sizes"]}
        assert by_size == Counter(row[unit] for row in own)


def test_scenarios():
    summary, rows = swept(
        "figure-1b loss-detected client-then-broker --protocol=mft-pubsub --protocol=phoenix"
        " --property=delivered --max-states=150 --seeds=2 --examples=2 --steps=30"
    )
    assert_totals(summary, rows)
    assert_causes(summary, rows)
    assert total(summary["outcomes"], "configurations") == summary["explored"] == 6
    violated = {row["number"] for row in where(rows, outcome="violated")}
    assert total(summary["outcomes"], "violated") == len(violated) > 0


def test_grid():
    summary, rows = swept("high.py --set=n=1,2,3 --max-states=10 --seeds=3 --examples=1")
    assert_totals(summary, rows)
    assert_causes(summary, rows)
    columns = ("number", "outcome", "states")
    assert [[each[name] for name in columns] for each in summary["combinations"]] == [
        [row[name] for name in columns] for row in where(rows, seed=None)
    ]
    assert summary["rates"]
    for rate in summary["rates"]:
        own = seeds_of(rows, rate["number"])
        assert rate["searches"] == len(own) == 3
        assert rate["violated"] == len(where(own, outcome="violated"))


def test_several_models():
    summary, rows = swept("low.py high.py --set=n=1,2")
    assert_totals(summary, rows)
    statuses = [cell["properties"]["quiet"]["status"] for cell in summary["table"]["cells"]]
    assert statuses == [row["outcome"] for row in rows]
    assert Counter(statuses) == {"holds": 3, "violated": 1}


def test_probabilities():
    summary, rows = swept("low.py --set=n=1,2 --loss=0.1,0.5")
    assert_totals(summary, rows)
    assert [float(each["loss"]) for each in summary["probabilities"]] == [r["loss"] for r in rows]
    columns = ("number", "outcome", "probabilities")
    assert [[each[name] for name in columns] for each in summary["probabilities"]] == [
        [row[name] for name in columns] for row in rows
    ]
    assert Counter(row["outcome"] for row in rows) == {"holds": 2, "violated": 2}


def test_deviations():
    Path("tossing.py").write_text(TOSSING)
    done = roamcheck("sweep", "tossing.py", "--deviations=1", "--master=none", "--out=d")
    assert done.returncode == 0, done.stderr
    summary = json.loads(roamcheck("report", "d", "--json=-").stdout)
    rows = [row for path in LocalStore(Path("d")).files() for row in read_rows(path)]
    (conclusion,) = where(rows, job=CONCLUSION)
    assert summary["jobs"] == len(rows) - 1 > 2
    assert summary["result"] == json.loads(conclusion["result"])["result"]


def test_scopes():
    summary, rows = swept(
        "--brokers=1 --concurrent-moves=1 --protocol=mft-pubsub-r --protocol=mft-pubsub"
        " --radio=reliable --radio=silent"
    )
    assert len(rows) == 4
    assert [(each["states"], each["exit_code"]) for each in summary["scopes"]] == [
        (row["states"], row["exit_code"]) for row in rows
    ]
