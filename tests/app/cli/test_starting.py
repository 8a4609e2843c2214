"""The command starts with the oldest click that it allows, and a failed start is no verdict."""

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from support.outside import skip_if_named

PROJECT = Path(__file__).parents[3] / "pyproject.toml"
MODULE = [sys.executable, "-m", "roamcheck"]
SCRIPT = [Path(sys.executable).with_name("roamcheck")]
# One process runs all the commands, since starting Python takes longer than most of them.
COMMANDS = """
import sys
sys.path.append(sys.argv[1])
import click
from roamcheck.app.cli.group import COMMANDS
from support.commands import roamcheck

assert click.__version__.startswith(sys.argv[2])
expected = {f"{name} --help": 0 for name in COMMANDS} | {
    "--help": 0,
    "check --help-all": 0,
    "hunt --help-all": 0,
    "sweep --help-all": 0,
    "": 2,
    "check --no-such-option": 2,
    "init --example": 0,
    "init": 0,
    "check protocol.py --max-memory 4G --max-states 5": 3,
    "check client-then-broker --traces found": 1,
    "hunt --brokers 2 --seeds 1 --workers 1 --kinds client-move --protocol mft-pubsub-r": 0,
}
for words, code in expected.items():
    done = roamcheck(*words.split())
    assert done.returncode == code, done
"""


def run(command, folder):
    environment = {**os.environ, "PYTHONPATH": str(folder / "site-packages")}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


def test_the_oldest_click_runs_the_commands(tmp_path):
    skip_if_named("oldest-click")
    needs = tomllib.loads(PROJECT.read_text(encoding="utf-8"))["project"]["dependencies"]
    (bound,) = re.findall(r"\bclick>=([\d.]+)", " ".join(needs))
    pip = [sys.executable, "-m", "pip", "install", "--no-deps", "--disable-pip-version-check"]
    done = run([*pip, "--target", "site-packages", f"click=={bound}"], tmp_path)
    assert done.returncode == 0, f"{done.stderr}Or set ROAMCHECK_SKIP=oldest-click."
    done = run([sys.executable, "-c", COMMANDS, PROJECT.with_name("tests"), bound], tmp_path)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("command", [MODULE, SCRIPT], ids=["module", "script"])
@pytest.mark.parametrize(
    ("error", "code"),
    [
        ("ImportError", 70),
        ("AttributeError", 70),
        ("SystemExit(1)", 70),
        ("KeyboardInterrupt", 130),
    ],
)
def test_a_dependency_fails_to_import(command, error, code, tmp_path):
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages" / "click.py").write_text(f"raise {error}")
    assert run([*command, "list"], tmp_path).returncode == code
