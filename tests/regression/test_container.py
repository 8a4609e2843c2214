"""Run every command as in a container: read-only install, no home, unknown user, 64 MB of disk.

The environment is built with `unshare` and `mount`, which need Linux and root.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path
from shutil import rmtree
from tempfile import mkdtemp

import pytest

ROAMCHECK = [sys.executable, "-m", "roamcheck"]
SETUP_SCRIPT = """
set -e
mount --make-rprivate /
if [ -n "$PRIVATE_PARENT" ]; then # Python is below a folder that other users cannot enter
  mkdir -p "$SCRATCH/python"
  mount --bind "$PYTHON" "$SCRATCH/python"
  mount -t tmpfs -o mode=755 none "$PRIVATE_PARENT"
  mkdir -p "$PYTHON"
  mount --bind "$SCRATCH/python" "$PYTHON"
fi
mkdir -p "$SCRATCH/tmp"
mount -t tmpfs -o size=64m,mode=1777 none "$SCRATCH/tmp"
cd "$SCRATCH/tmp"
PLAIN="env -i PATH=$PATH COLUMNS=$COLUMNS TMPDIR=$SCRATCH/tmp"
exec setpriv --reuid 12345 --regid 12345 --clear-groups $PLAIN sh -c "$1"
"""
TRACE = "roamcheck-traces/child-above-parent.mft-pubsub.delivered.jsonl"
COMMANDS = [
    "check child-above-parent",
    "check peers-b --tell none",
    "check child-above-parent --tell none; {} replay " + TRACE,
    "hunt child-above-parent --seeds 50 --seed 1 --tell none",
    "simulate child-above-parent --seeds 5",
    "prove --filters overlap-queue",
    "sweep client-migration --out swept --master none; {} report swept --master none",
    "run broker-migration --logs runs > /dev/null && {} validate runs",
    "evaluate C2 --seeds 1 --speeds 2 --set publishes=5 --set lasts=10 --out runs.d --master none",
    "scenarios --enumerate --brokers 2 --kinds migrate",
    "list protocols",
]


@pytest.fixture
def run_in_container():
    """Yield a function that runs a shell script in the restricted environment."""
    scratch, python = mkdtemp(), Path(sys.base_prefix)
    os.chmod(scratch, 0o755)
    private_parent = next(
        (str(p) for p in reversed(python.parents) if not p.stat().st_mode & 1), ""
    )
    environment = {
        **os.environ,
        "SCRATCH": scratch,
        "PYTHON": str(python),
        "PRIVATE_PARENT": private_parent,
    }

    def run(script):
        argv = ["unshare", "--mount", "sh", "-c", SETUP_SCRIPT, "sh", script]
        return subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)

    try:
        if run("true").returncode:
            pytest.skip("cannot create a mount namespace")
        yield run
    finally:
        rmtree(scratch)


def normalize(process):
    """Return the output without timings and padding, and the exit code."""
    text = re.sub(r"\d+\.\d+|[\d,]+ states/s", "", process.stdout)
    return " ".join(text.split()), process.returncode


@pytest.mark.needs("unshare", "mount")
@pytest.mark.slow  # needs root and Linux namespaces
@pytest.mark.parametrize("command", COMMANDS)
def test_command_gives_the_same_output_in_a_container(command, run_in_container, tmp_path):
    roamcheck = " ".join(ROAMCHECK)
    script = f"{roamcheck} {command.replace('{}', roamcheck)}"
    on_host = subprocess.run(script, shell=True, cwd=tmp_path, capture_output=True, text=True)
    in_container = run_in_container(script)
    assert normalize(in_container) == normalize(on_host), in_container.stderr
    assert "Traceback" not in in_container.stderr
