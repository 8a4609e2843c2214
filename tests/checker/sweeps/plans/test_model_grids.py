"""A hunt of a user's model takes a list of sizes. Each cell must equal its own sweep."""

import json
from pathlib import Path

import pytest

from roamcheck import UsageError
from roamcheck.app.sweeping import plan_of
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import PYTHON
from support.commands import roamcheck
from support.sweeps import stable_rows

# Fails on every graph of more than two nodes. Its property has the name of a bundled one.
GREETERS = """
from roamcheck import Network, Node

class Greeter(Node):
    def __init__(self, near):
        self.near = tuple(near)
        self.heard = 0

    def start(self):
        self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.heard += 1

def delivered(node: Greeter):
    return node.heard <= 1

def greeters(graph={"a": ["b"], "b": ["a"]}):
    nodes = {name: Greeter(near) for name, near in graph.items()}
    return Network(nodes, links=graph, transport="link", always=[delivered])
"""
DEAF = """
from roamcheck import pubsub

class Broker(pubsub.Broker):
    def on_publish(self, event):
        pass

class Subscriber(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)

protocol = pubsub.model(Broker, Subscriber, kinds="client-move", topics="a")
"""


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("greeters.py").write_text(GREETERS)
    Path("deaf.py").write_text(DEAF)


def sweep(options, out="d"):
    return roamcheck("sweep", "--master=none", "--workers=1", f"--out={out}", *options.split())


def entries(*targets, **options):
    return plan_of(question_from(Entry("sweep", PYTHON), targets, options)).asked["configurations"]


def runs_of(out):
    rows = stable_rows(Path(out))["jobs"]
    return [row | {"number": 0, "label": ""} for row in rows if row["seed"] is not None]


def test_each_size_has_the_rows_of_its_own_sweep_and_a_column_of_the_table():
    done = sweep("greeters.py --nodes=2,3-4 --seeds=3")
    assert done.returncode == 1
    words = " ".join(done.stdout.split())
    assert "Failing runs by nodes" in words
    assert "2 3-4 any failure 0 (0–57) 100 (43–100) - delivered violated 0" in words
    assert sweep("greeters.py --nodes=2 --seeds=3", "small").returncode == 0
    assert sweep("greeters.py --nodes=3-4 --seeds=3", "large").returncode == 1
    assert runs_of("d") == runs_of("small") + runs_of("large")
    assert roamcheck("report", "d", "--figures=f", "--html=p.html").returncode == 1
    assert "delivered violated" in Path("f/failures.svg").read_text(encoding="utf-8")
    assert "Failing runs by nodes" in Path("p.html").read_text(encoding="utf-8")
    assert sweep("greeters.py --nodes=2,3 --seeds=3 --resume").returncode == 2
    assert sweep("greeters.py --nodes=2 --nodes=3-4 --seeds=4 --resume").returncode == 1
    assert len(runs_of("d")) == 8


def test_several_models_get_a_column_for_each_size():
    Path("lenient.py").write_text(GREETERS.replace("<= 1", "<= 9"))
    assert sweep("greeters.py lenient.py --nodes=2,3 --seeds=2").returncode == 1
    table = json.loads(roamcheck("report", "d", "--json=-").stdout)["table"]
    assert table["columns"] == ["nodes=2", "nodes=3"]
    failing = [c for c in table["cells"] if c["properties"]["delivered"]["status"] == "violated"]
    assert [(cell["network"], cell["column"]) for cell in failing] == [("greeters", "nodes=3")]


@pytest.mark.parametrize(
    ("nodes", "texts"),
    [("2-5", ["2-5"]), ((2, 5), ["2-5"]), ([2, 5], ["2", "5"]), ([2, "2-2"], ["2"])],
)
def test_a_range_is_one_cell_and_a_list_is_several(nodes, texts):
    assert [each["workload"]["nodes"] for each in entries("greeters.py", nodes=nodes)] == texts


def test_the_brokers_of_a_pubsub_model_are_its_nodes():
    assert entries("deaf.py", brokers="2,3") == entries("deaf.py", nodes="2,3")


@pytest.mark.parametrize(
    ("model", "options", "advice"),
    [
        ("greeters.py", {"brokers": 2}, "use --nodes"),
        ("deaf.py", {"brokers": 2, "nodes": 2}, "leave one out"),
        ("deaf.py", {"brokers": [2, 0]}, "--brokers: "),
        ("deaf.py", {"brokers": 2, "subscribers": 2}, "--set subscribers="),
        ("deaf.py", {"nodes": [2, 3], "moves": 1}, "takes one value"),
    ],
)
def test_a_refusal_says_what_to_do(model, options, advice):
    with pytest.raises(UsageError, match=advice):
        entries(model, **options)
