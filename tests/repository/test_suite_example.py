"""Copies of the property suite and the lockstep example run alone, and fail on planted bugs."""

import ast
import re
import shutil
import subprocess
import sys
from pathlib import Path

from doc_parts.reference import MEMBERS

from support.sources import files_in

ROOT = Path(__file__).parents[2]
PROPERTIES, LOCKSTEP = ROOT / "tests" / "properties", ROOT / "examples" / "suite"

DROPS_RETURNS = """
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events
from roamcheck.spec.rules import Reaction

def ignore(i, z, m, rules):
    return Reaction(i)

protocol = variant("mft-pubsub-r", replace={mftr_alg2_events.on_return: ignore})
"""


def copied(folder, tmp_path):
    ignore = shutil.ignore_patterns(".*", "__pycache__")
    return shutil.copytree(folder, tmp_path / folder.name, ignore=ignore)


def edit(file, old, new):
    source = file.read_text(encoding="utf-8")
    assert source.count(old) == 1
    file.write_text(source.replace(old, new), encoding="utf-8")


def run_pytest(folder, *arguments):
    """Return the output of a process of its own, which has none of this repository's settings."""
    command = [sys.executable, "-m", "pytest", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout


def test_a_copy_of_the_state_machine_fails_on_a_variant_with_a_bug(tmp_path):
    suite = copied(PROPERTIES, tmp_path)
    (suite / "mine.py").write_text(DROPS_RETURNS, encoding="utf-8")
    edit(suite / "networks.py", '"mft-pubsub-r"', '"mine.py"')
    edit(suite / "networks.py", ", Phase.shrink", ",")  # only saves time
    assert re.search(r"^E .*lost event", run_pytest(suite, "-xk", "long_runs"), re.MULTILINE)


def test_the_lockstep_passes_until_the_broker_replays_an_event_twice(tmp_path):
    suite = copied(LOCKSTEP, tmp_path)
    assert "= 1 passed in" in run_pytest(suite)
    edit(suite / "mutable_broker.py", "queues.pop(subscriber, [])", "queues.get(subscriber, ())")
    edit(suite / "conftest.py", "{Phase.explain}", "{Phase.explain, Phase.shrink}")
    assert re.search(r"Left contains .*Rep\(", run_pytest(suite))


def test_the_suite_imports_only_what_the_api_reference_has():
    public = {*MEMBERS, *(f"{path}.{name}" for path, names in MEMBERS.items() for name in names)}
    for file in files_in(PROPERTIES, "**/*.py"):
        for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
            if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("roamcheck"):
                assert {f"{node.module}.{each.name}" for each in node.names} <= public
