"""`check --engine spark` for a network in a package that the executors cannot import."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from support.spark_cluster import SLOTS, SMALL_EXECUTORS

EXAMPLE = Path(__file__).parents[3] / "examples" / "two_phase_commit.py"


@pytest.mark.slow
@pytest.mark.parametrize(("deployment", "slots"), [("standalone", SLOTS), ("connect_url", 2)])
def test_packaged_network_has_the_local_result(deployment, slots, request, tmp_path):
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "__init__.py").touch()
    (tmp_path / "mine" / "commit.py").write_text(EXAMPLE.read_text())

    def check(*options):
        args = ["check", "mine.commit:two_phase_commit", "--set", "workers=2", "--json", "-"]
        command = [sys.executable, "-m", "roamcheck", *args, *options]
        process = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert process.returncode == 0, process.stderr
        result = json.loads(process.stdout)
        return [result[key] for key in ("states", "transitions", "quiescent", "properties")]

    server = request.getfixturevalue(deployment)
    master = [server] if isinstance(server, str) else [server.master, *SMALL_EXECUTORS]
    assert check("--engine", "spark", "--checkpoint", "search", "--master", *master) == check()
    manifest = json.loads((tmp_path / "search" / "checkpoint.json").read_text())
    assert manifest["search"]["partitions"] == slots
