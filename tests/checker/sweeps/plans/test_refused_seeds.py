"""The seed that is blamed for a hang, and the rows below it, do not depend on the order of jobs."""

import json
from pathlib import Path

import pytest

from roamcheck import ModelError
from roamcheck.app.sweeping import plan_of
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.search import GraphSearch
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import PYTHON
from roamcheck.checker.sweeps.jobs import Batch
from roamcheck.checker.sweeps.plans.hunts.plan import finding_job
from roamcheck.checker.sweeps.plans.networks import plan_network
from roamcheck.checker.sweeps.plans.rows import JobLimits
from roamcheck.checker.sweeps.runners.isolation import JobProcess
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.sweeps.stores.parquet import to_table
from support.commands import roamcheck

SEEDS = range(100)
TROUBLES = {"hang": "while True: pass", "impurity": "calls.append(1)"}
VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4

calls = []

def on_mig(i, z, m, rules):
    if m.h >= 3:
        {trouble}
    return alg4.on_mig(i, z, m, rules)

protocol = variant("mft-pubsub", replace={{alg4.on_mig: on_mig}})
"""
NETWORK = """
from roamcheck import Network, Node

calls = []

class Greeter(Node):
    def __init__(self, near):
        self.near = near
        self.heard = []
    def start(self):
        self.broadcast(self.near, "hello")
    def receive(self, sender, message):
        self.heard.append(sender)
        if len(self.heard) == 5:
            {trouble}

def hears_few(node: Greeter):
    return len(node.near) != 2 or len(node.heard) < 2

def network(graph):
    return Network({{n: Greeter(near) for n, near in graph.items()}}, graph, always=[hears_few])
"""
STAR = """
def star():
    nodes = {"hub": Greeter([])} | {name: Greeter(["hub"]) for name in "abcde"}
    return Network(nodes, links=[("hub", name) for name in "abcde"], always=[hears_few])
"""
PUBSUB = """
from roamcheck import Network, pubsub

calls = []

class Flooding(pubsub.Broker):
    def on_publish(self, event):
        self.on_message(None, event)
    def on_message(self, sender, event):
        if len(self.neighbours) == 4:
            {trouble}
        self.broadcast([n for n in self.neighbours + self.clients if n != sender], event)

class Plain(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)

def network(graph=None) -> Network:
    return pubsub.model(Flooding, Plain)(graph)
"""
BROKERS = {"protocol": "variant.py", "brokers": "2-6", "moves": 4}
SWEEPS = {
    "papers' hunt": ([], BROKERS),
    "user's hunt": (["model.py"], {"nodes": "2-7"}),
    "papers' delivery": ([], BROKERS | {"loss": 0.1, "events": 2}),
    "user's delivery": (["flood.py"], {"brokers": "2-6", "moves": 0, "loss": 0.1, "events": 1}),
}


@pytest.fixture(autouse=True)
def short_timeout(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ROAMCHECK_HANDLER_TIMEOUT", "0.3")


def write_models(trouble):
    for name, text in {"variant.py": VARIANT, "model.py": NETWORK, "flood.py": PUBSUB}.items():
        Path(name).write_text(text.format(trouble=TROUBLES[trouble]))


def plan(kind):
    targets, options = SWEEPS[kind]
    return plan_of(question_from(Entry("sweep", PYTHON), targets, options))


def rows_of(planned, *tasks):
    """Give each range of seeds in turn to one new process, and return its rows by seed."""
    process = JobProcess(planned.execute)
    (job,) = planned.jobs
    try:
        rows = [row for seeds in tasks for row in process.run_all(Batch(job, seeds))]
    finally:
        process.close()
    return {row["seed"]: row | {"seconds": None, "gate_facts": None} for row in rows}


def blamed(rows):
    return min(seed for seed, row in rows.items() if row["exit_code"] == 2)


@pytest.mark.parametrize("trouble", TROUBLES)
@pytest.mark.parametrize("kind", SWEEPS)
def test_lower_seeds_run_after_a_refusal(kind, trouble):
    write_models(trouble)
    planned = plan(kind)
    start = 480 if kind == "papers' hunt" else 1  # shortly before a run that reaches the trouble
    expected = rows_of(planned, range(start, start + 100))
    first = blamed(expected)
    assert first > start + 1
    rows = rows_of(
        planned, range(first, first + 9), range(start + 1, first), range(start, start + 1)
    )
    assert blamed(rows) == first
    for seed in range(start, first):
        assert rows[seed] == expected[seed]


def test_an_error_while_shrinking_refuses_no_other_job(monkeypatch):
    def hang(*_):
        raise ModelError("did not return")

    write_models("hang")
    planned = plan("user's hunt")
    expected = rows_of(planned, SEEDS)
    seed, name = next((s, r["failed_property"]) for s, r in expected.items() if r["verdicts"])
    (job,) = planned.jobs
    with monkeypatch.context() as patch:
        patch.setattr(GraphHunter, "examine", hang)
        assert planned.execute(finding_job(job, seed, name))["error"] == "did not return"
    rows = rows_of(planned, SEEDS)  # its process is a fork of the one that met the error
    assert seed < blamed(rows) == blamed(expected)


def test_a_random_search_runs_after_a_hang():
    """The sweep of a fixed network keeps its model between seeds, but must not keep a hang."""
    Path("model.py").write_text(NETWORK.format(trouble="while sender in 'de': pass") + STAR)
    limits = JobLimits(max_states=5, strategy="random", examples=1, max_steps=40)
    planned = plan_network(["model.py:star"], [{}], limits)
    forwards = rows_of(planned, range(1, 7))
    backwards = rows_of(planned, *(range(seed, seed + 1) for seed in range(6, 0, -1)))
    outcomes = {seed: row["outcome"] for seed, row in forwards.items()}
    assert outcomes == {seed: row["outcome"] for seed, row in backwards.items()}
    assert {*outcomes.values()} > {"error"}


def sweep(out, *options):
    result = roamcheck("sweep", "--master=none", "--seeds=100", "--json=-", "--out", out, *options)
    assert result.returncode == 2, result.stderr
    return json.loads(result.stdout)


def test_workers_and_a_resume_change_neither_the_blame_nor_the_findings():
    def found(out, *options):
        (hunt,) = sweep(out, "model.py", "--nodes=2-7", *options)["hunts"]
        return [error["seed"] for error in hunt["errors"]], hunt["findings"]

    write_models("hang")
    seeds, findings = found("alone", "--workers=1")
    assert len(seeds) == 1
    assert findings
    assert found("shared", "--workers=2") == (seeds, findings)
    # A kill on Spark can leave a refused seed's row without the rows of the lower seeds.
    store = LocalStore(Path("shared"))
    kept = [row for row in store.rows() if row["seed"] == seeds[0] + 1]
    for path in store.files():
        path.unlink()
    store.append(to_table(kept, JOBS))
    assert found("shared", "--workers=1", "--resume") == (seeds, findings)


def test_a_measurement_of_delivery_blames_one_seed():
    write_models("impurity")
    options = "--brokers=2-6", "--moves=0", "--loss=0.1", "--events=1"
    first = blamed(rows_of(plan("user's delivery"), SEEDS))
    assert [error["seed"] for error in sweep("out", "flood.py", *options)["errors"]] == [first]


def test_a_local_hunt_finds_the_same_before_a_hang_with_any_workers():
    def found(workers):
        findings = []
        system = load_network_hunt("model.py", nodes="2-7")
        search = GraphSearch(system, examples=100, workers=workers, on_finding=findings.append)
        with pytest.raises(ModelError, match="did not return"):
            search.run()
        return search.runs, [finding.seed for finding in findings]

    write_models("hang")
    runs, seeds = found(1)
    assert seeds
    assert found(3) == (runs, seeds)
