"""The nightly job of docs/sweeps.md, with a few seeds: a good night, and then a bad one."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck.checker.cluster.session import spark_session
from support.commands import roamcheck

ROOT = Path(__file__).parents[2]
GUIDE = ROOT / "docs" / "sweeps.md"
MODEL = """
from roamcheck import Network, Node

class Greeter(Node):
    def __init__(self, near):
        self.near = tuple(near)
        self.heard = 0

    def start(self):
        self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.heard += INCREMENT

def hears_each_once(node: Greeter):
    return node.heard <= len(node.near)

def greeters(graph={"a": ["b"], "b": ["a"]}):
    nodes = {name: Greeter(near) for name, near in graph.items()}
    return Network(nodes, links=graph, transport="link", always=[hears_each_once])
"""


def arguments_on(date, script):
    """Return the arguments that a shell passes to roamcheck on that date."""
    stubs = f'date() {{ echo {date}; }}; roamcheck() {{ echo "$@"; }}\n'
    return subprocess.check_output(["sh", "-c", stubs + script], text=True).split()


@pytest.mark.slow
def test_the_nightly_job_gates_compares_and_repeats_a_failure(tmp_path):
    section = GUIDE.read_text(encoding="utf-8").split("## A nightly job")[1].split("\n## ")[0]
    script, query, test = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)
    script = re.sub(r"--seeds \w+", "--seeds 4", script)
    (tmp_path / "test_shown.py").write_text(test)
    for date, increment, code in [(20270101, "1", 0), (20270102, "100", 1)]:
        (tmp_path / "mine.py").write_text(MODEL.replace("INCREMENT", increment))
        swept = roamcheck(*arguments_on(date, script), "--master=none", cwd=tmp_path)
        assert swept.returncode == code, swept.stdout + swept.stderr
        command = [sys.executable, "-m", "pytest", "-q", "--rootdir=."]
        tested = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert tested.returncode == code, tested.stdout
    assert "hears_each_once" in tested.stdout
    with spark_session("local[1]", fast_start=True) as spark:
        good, bad = spark.sql(query.replace("`nights", f"`{tmp_path}/nights")).collect()
    assert good == (20270101, 4, 0, None)
    assert bad[:3] == (20270102, 4, 1)
    assert f"seed={bad.failing_seed}," in test
