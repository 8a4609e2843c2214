"""Sweeps whose driver is a separate process: killed, interrupted or started by spark-submit."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from roamcheck.checker.cluster.gateway import FAST_START_FLAGS, find_java
from support.commands import start_command
from support.spark_cluster import (
    TWO_SLOT_EXECUTOR,
    StandaloneCluster,
)
from support.sweeps import stable_rows

ROOT = Path(__file__).parents[3]
# The free scenarios exceed the limit, so a phase of random searches follows the first chunks.
SWEEP_ARGS = (
    *("sweep", "figure-1a", "figure-1b", "child-above-parent", "client-migration"),
    *("free-crash", "free-merge", "free-star", "free-chain-4"),
    *("--max-states", "100", "--seeds", "1", "--examples", "5"),
)


def wait_for_exit(process: subprocess.Popen[str]) -> tuple[int, str]:
    _, stderr = process.communicate(timeout=400)
    return process.returncode, stderr


def finished_chunks(folder: Path) -> list[Path]:
    return sorted(folder.glob("jobs/[!._]*.parquet"))


def wait_for_chunks(folder: Path, chunks: int, process: subprocess.Popen[str]) -> None:
    deadline = time.monotonic() + 200
    while (
        len(finished_chunks(folder)) < chunks
        and process.poll() is None
        and time.monotonic() < deadline
    ):
        time.sleep(0.05)
    assert process.poll() is None, process.communicate()


@pytest.fixture(scope="module")
def baseline(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("plain")
    code, stderr = wait_for_exit(
        start_command(*SWEEP_ARGS, "--out", "out", "--master", "none", cwd=path)
    )
    assert code == 1, stderr
    return path / "out"


@pytest.mark.slow
def test_spark_sweep_resumes_after_driver_is_killed(
    standalone: StandaloneCluster, baseline: Path, tmp_path: Path
) -> None:
    master_args = ("--master", standalone.master, *TWO_SLOT_EXECUTOR)
    process, folder = (
        start_command(*SWEEP_ARGS, "--out", "out", *master_args, cwd=tmp_path),
        tmp_path / "out",
    )
    wait_for_chunks(folder, 3, process)
    process.send_signal(signal.SIGKILL)
    process.communicate()
    mtimes = {path: path.stat().st_mtime_ns for path in finished_chunks(folder)}
    code, stderr = wait_for_exit(
        start_command(*SWEEP_ARGS, "--out", "out", *master_args, "--resume", cwd=tmp_path)
    )
    assert code == 1, stderr
    assert {path: path.stat().st_mtime_ns for path in mtimes} == mtimes
    assert stable_rows(folder) == stable_rows(baseline)


@pytest.mark.slow
def test_interrupted_sweep_keeps_finished_job_chunks(baseline: Path, tmp_path: Path) -> None:
    process, folder = (
        start_command(*SWEEP_ARGS, "--out", "out", "--master", "local[2]", cwd=tmp_path),
        tmp_path / "out",
    )
    wait_for_chunks(folder, 2, process)
    process.send_signal(signal.SIGINT)
    code, stderr = wait_for_exit(process)
    assert (code, stderr) == (
        130,
        "roamcheck: interrupted; finished jobs are kept; pass --resume to continue\n",
    )
    assert finished_chunks(folder)
    assert not list(folder.glob("*/_temporary"))
    assert (
        wait_for_exit(
            start_command(*SWEEP_ARGS, "--out", "out", "--master", "none", "--resume", cwd=tmp_path)
        )[0]
        == 1
    )
    assert stable_rows(folder) == stable_rows(baseline)


@pytest.mark.slow
def test_sweep_runs_under_spark_submit_from_a_wheel(
    standalone: StandaloneCluster, tmp_path: Path
) -> None:
    """The installed roamcheck is hidden, so driver and executors must import the wheel."""
    import pyspark

    args = ("sweep", "figure-1b", str(ROOT / "model/scenarios/child-above-parent.toml"))
    wait_for_exit(start_command(*args, "--out", "plain", "--master", "none", cwd=tmp_path))

    process = subprocess.run(
        [
            sys.executable,
            "-m",
            "pip",
            "wheel",
            "--no-deps",
            "--no-build-isolation",
            "--wheel-dir",
            str(tmp_path),
            ".",
        ],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    (wheel,) = tmp_path.glob("*.whl")
    (tmp_path / "run.py").write_text(
        "import roamcheck\nprint(roamcheck.__file__, flush=True)\nfrom roamcheck.app.cli import"
        " main\nmain()\n"
    )
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "sitecustomize.py").write_text(HIDE_EDITABLE_INSTALL)
    environment = {
        **os.environ,
        "JAVA_HOME": str(Path(find_java()).resolve().parent.parent),
        "PYTHONPATH": str(tmp_path / "site"),
        "PYSPARK_PYTHON": sys.executable,
        "PYSPARK_DRIVER_PYTHON": sys.executable,
        "SPARK_LOCAL_IP": "127.0.0.1",
        "SPARK_SUBMIT_OPTS": " ".join(FAST_START_FLAGS),
    }
    process = subprocess.run(
        [
            "bash",
            str(Path(pyspark.__file__).parent / "bin" / "spark-submit"),
            "--master",
            standalone.master,
            "--py-files",
            str(wheel),
            "--conf",
            "spark.ui.enabled=false",
            *TWO_SLOT_EXECUTOR,
            "--conf",
            f"spark.executorEnv.PYTHONPATH={tmp_path / 'site'}",
            str(tmp_path / "run.py"),
            *args,
            "--out",
            str(tmp_path / "out"),
        ],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        env=environment,
        check=False,
        timeout=500,
    )
    assert f"{wheel.name}/roamcheck/__init__.py" in process.stdout, process.stderr[-3000:]
    assert process.returncode == 1, process.stderr[-3000:]
    assert stable_rows(tmp_path / "out") == stable_rows(tmp_path / "plain")


HIDE_EDITABLE_INSTALL = """
import sys

sys.path[:] = [entry for entry in sys.path if "editable" not in entry]
"""
