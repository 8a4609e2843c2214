"""A copy of examples/suite/ passes, and each of its parts fails on a planted bug."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

ROOT = Path(__file__).parents[2]
SUITE = ROOT / "examples" / "suite"

BUGS = """
from dataclasses import replace

from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig
from roamcheck.spec.repaired import mftr_alg1_turns, mftr_alg2_events
from roamcheck.spec.rules import Reaction

def count_twice(i, z, m, rules):
    return alg6_bmig.on_bmig(i, z, replace(m, h=m.h + 1), rules)

def ignore(i, z, m, rules):
    return Reaction(i)

miscounts_hops = variant("mft-pubsub", replace={alg6_bmig.on_bmig: count_twice})
ignores_turns = variant("mft-pubsub-r", replace={mftr_alg1_turns.on_turn: ignore})
drops_returns = variant("mft-pubsub-r", replace={mftr_alg2_events.on_return: ignore})
"""
QUEUE = "self.queues.pop(subscriber, [])"
EDITS = [
    ("test_figure.py", '"mft-pubsub"', '"bugs.py:miscounts_hops"'),
    ("test_properties.py", '"mft-pubsub-r"', '"bugs.py:ignores_turns"'),
    ("test_machine.py", '"mft-pubsub-r"', '"bugs.py:drops_returns"'),
    ("mutable_broker.py", QUEUE, QUEUE.replace("pop", "get")),  # replays an event twice
    ("conftest.py", "{Phase.explain}", "{Phase.explain, Phase.shrink}"),  # only saves time
]
FAILURES = {
    "test_a_migration_takes_the_two_messages_of_figure_3": r"h=2\)",
    "test_events_eventually_arrive_once": r"eventual-delivery.*violated",
    "test_routes_lead_to_the_subscriber": r"(no-routing-loop|routing-converged).*violated",
    "runTest": r"delivered.*violated",
    "test_the_broker_sends_what_the_specification_sends": r"Left contains .*Rep\(",
}


@pytest.fixture
def suite(tmp_path):
    return shutil.copytree(SUITE, tmp_path / "suite", ignore=shutil.ignore_patterns(".*", "__*"))


def run_pytest(folder):
    """Run the tests in a process of their own, since they load a profile of Hypothesis."""
    command = [sys.executable, "-m", "pytest", "--roamcheck-strict", "--junitxml=report.xml"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def test_the_suite_passes(suite):
    process = run_pytest(suite)
    assert process.returncode == 0, process.stdout
    assert f"= {len(FAILURES)} passed in" in process.stdout


def test_each_part_fails_on_its_planted_bug(suite):
    (suite / "bugs.py").write_text(BUGS, encoding="utf-8")
    for name, old, new in EDITS:
        source = (suite / name).read_text(encoding="utf-8")
        assert source.count(old) == 1
        (suite / name).write_text(source.replace(old, new), encoding="utf-8")
    process = run_pytest(suite)
    report = ElementTree.parse(suite / "report.xml")
    for test, expected in FAILURES.items():
        failure = report.findtext(f".//testcase[@name='{test}']/failure", default="")
        assert re.search(expected, failure), f"{test}\n{process.stdout}"


def test_the_guide_quotes_the_suite():
    guide = (ROOT / "docs" / "guides" / "suite.md").read_text(encoding="utf-8")
    source = "".join(path.read_text(encoding="utf-8") for path in SUITE.glob("*.py"))
    excerpts = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    assert excerpts
    for excerpt in excerpts:
        assert " ".join(excerpt.split()) in " ".join(source.split())
