"""The command below a failure replays it when it is pasted into a shell."""

import re
import subprocess
import sys

import pytest

from support.tables import sample

MODEL = """
from roamcheck import Network, Node

class Counter(Node):
    def __init__(self, step):
        self.count, self.step = 0, step
    def start(self):
        self.set_timer("add", 1)
    def timeout(self, name):
        breakpoint()
        self.count += self.step

def small(node: Counter):
    return node.count < 2

def model(step=1):
    return Network({"a": Counter(step)}, always=[small])

def on_graph(graph):
    return Network({name: Counter(2) for name in graph}, links=graph, always=[small])
"""
TESTS = """
import pytest
import counter

@pytest.fixture
def network():
    return counter.model(2)

def test_file(roamcheck):
    roamcheck("counter.py:model", params={"step": 2}).holds()

def test_module(roamcheck):
    roamcheck("counter:model", params={"step": 2}).holds()

@pytest.mark.parametrize("text", ["it's $HOME"])
def test_fixture(roamcheck, network, text):
    roamcheck(network).holds()

def test_scenario(roamcheck):
    roamcheck("broker-migration-far").holds("no-routing-loop")

def test_variant(roamcheck):
    roamcheck("broker-migration-far", protocol="mine/same.py").holds("no-routing-loop")

def test_hunt(roamcheck):
    roamcheck(brokers="3-5", seed=1, examples=200, first=True).holds()

def test_network_hunt(roamcheck):
    roamcheck("counter.py:on_graph", nodes="2-3", seed=1, examples=5).holds()
"""
VARIANT = """
import roamcheck
from roamcheck.spec.algorithms import alg6_bmig

original = alg6_bmig.on_bmig

def same(*arguments):
    return original(*arguments)

protocol = roamcheck.variant("mft-pubsub", replace={original: same})
"""


def run(command, folder):
    return subprocess.run(
        command, shell=isinstance(command, str), cwd=folder, input="c\n" * 9, capture_output=True,
        text=True, timeout=120,
    )  # fmt: skip


def pasted(tmp_path, test, *options):
    """Run a failing test, and then the command that it prints, from another directory."""
    folder = tmp_path / "my project's"
    (folder / "mine").mkdir(parents=True)
    (folder / "counter.py").write_text(MODEL)
    (folder / "test_it.py").write_text(TESTS)
    (folder / "mine" / "same.py").write_text(VARIANT)
    output = run([sys.executable, "-m", "pytest", f"test_it.py::{test}", *options], folder).stdout
    commands = re.findall(r"^  help: +(.*)", output, re.MULTILINE)
    assert commands, output
    assert not (folder / "roamcheck-traces").exists()
    return run(commands[0].removesuffix(" --open"), tmp_path)


@pytest.mark.parametrize(
    "test",
    sample(
        [
            "test_file",
            "test_module",
            "test_scenario",
            "test_variant",
            "test_hunt",
            "test_network_hunt",
        ],
        rows=1,
        seed=1,
    ),
)
def test_a_model_that_a_command_can_load_is_replayed_by_roamcheck(tmp_path, test):
    result = pasted(tmp_path, test)
    assert result.returncode == 0, result.stderr
    assert re.search(r", \d+ steps?\b", " ".join(result.stdout.split()))


@pytest.mark.parametrize(
    "options",
    [
        (),
        ("--roamcheck-traces=kept",),
        pytest.param(("-p", "no:cacheprovider"), marks=pytest.mark.slow),
    ],
    ids=" ".join,
)
def test_a_network_of_the_test_is_replayed_by_pytest(tmp_path, options):
    result = pasted(tmp_path, "test_fixture", *options)
    assert "small is still violated by the saved counterexample" in result.stdout
    assert result.stdout.count("-> breakpoint()") == 1
