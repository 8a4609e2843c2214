"""Sweeps on a standalone cluster: killed processes and spark-submit. Slow: starts four JVMs."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from roamcheck.checker.pubsub.sweep.folder import SweepFolder
from roamcheck.checker.spark.gateway import find_java
from support.spark_cluster import SMALL_EXECUTORS, StandaloneCluster, standalone_cluster
from support.sweeps import stable_rows

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not Path("/proc/self/stat").exists(), reason="processes are found in /proc"),
]
ROOT = Path(__file__).parents[4]
SWEEP_ARGS = (
    "sweep",
    "bundled",
    "--protocol",
    "mft-pubsub",
    "--protocol",
    "phoenix",
    "--radio",
    "reliable",
    "--radio",
    "silent:1",
    "--max-states",
    "1000",
    "--seeds",
    "2",
    "--examples",
    "20",
)


def start_command(*args: str, cwd: Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "roamcheck", *args],
        cwd=cwd,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


def wait_for_exit(process: subprocess.Popen[str]) -> tuple[int, str]:
    _, stderr = process.communicate(timeout=400)
    return process.returncode, stderr


def wait_for_chunks(folder: SweepFolder, chunks: int, process: subprocess.Popen[str]) -> None:
    deadline = time.monotonic() + 200
    while (
        len(folder.finished_chunks()) < chunks
        and process.poll() is None
        and time.monotonic() < deadline
    ):
        time.sleep(0.05)
    assert process.poll() is None, process.communicate()


@pytest.fixture(scope="module")
def baseline(tmp_path_factory: pytest.TempPathFactory) -> SweepFolder:
    path = tmp_path_factory.mktemp("plain")
    code, stderr = wait_for_exit(
        start_command(*SWEEP_ARGS, "--out", "out", "--master", "none", cwd=path)
    )
    assert code == 1, stderr
    return SweepFolder(path / "out")


@pytest.fixture(scope="module")
def standalone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[StandaloneCluster]:
    with standalone_cluster(tmp_path_factory.mktemp("cluster")) as running:
        yield running


def test_spark_sweep_survives_killed_executor(
    standalone: StandaloneCluster, baseline: SweepFolder, tmp_path: Path
) -> None:
    process, folder = (
        start_command(
            *SWEEP_ARGS,
            "--out",
            "out",
            "--master",
            standalone.master,
            *SMALL_EXECUTORS,
            cwd=tmp_path,
        ),
        SweepFolder(tmp_path / "out"),
    )
    wait_for_chunks(folder, 3, process)
    executors = standalone.executors()
    assert executors
    os.kill(executors[0], signal.SIGKILL)
    code, stderr = wait_for_exit(process)
    assert code == 1, stderr
    assert stderr == ""
    assert stable_rows(folder) == stable_rows(baseline)
    assert [path.name for path in tmp_path.iterdir()] == ["out"]


@pytest.mark.parametrize("local", [True, False])
def test_spark_sweep_resumes_after_driver_is_killed(
    local: bool, standalone: StandaloneCluster, baseline: SweepFolder, tmp_path: Path
) -> None:
    master_args = (
        ("--master", "local[2]") if local else ("--master", standalone.master, *SMALL_EXECUTORS)
    )
    process, folder = (
        start_command(*SWEEP_ARGS, "--out", "out", *master_args, cwd=tmp_path),
        SweepFolder(tmp_path / "out"),
    )
    wait_for_chunks(folder, 3, process)
    process.send_signal(signal.SIGKILL)
    process.communicate()
    mtimes = {
        name: (folder.path / "jobs" / f"{name}.parquet").stat().st_mtime_ns
        for name in folder.finished_chunks()[:3]
    }
    code, stderr = wait_for_exit(
        start_command(*SWEEP_ARGS, "--out", "out", *master_args, "--resume", cwd=tmp_path)
    )
    assert code == 1, stderr
    assert {
        name: (folder.path / "jobs" / f"{name}.parquet").stat().st_mtime_ns for name in mtimes
    } == mtimes
    assert stable_rows(folder) == stable_rows(baseline)


def test_interrupted_sweep_keeps_finished_job_chunks(baseline: SweepFolder, tmp_path: Path) -> None:
    process, folder = (
        start_command(*SWEEP_ARGS, "--out", "out", "--master", "local[2]", cwd=tmp_path),
        SweepFolder(tmp_path / "out"),
    )
    wait_for_chunks(folder, 2, process)
    process.send_signal(signal.SIGINT)
    code, stderr = wait_for_exit(process)
    assert (code, stderr) == (
        130,
        "roamcheck: interrupted; finished jobs are kept; pass --resume to continue\n",
    )
    assert folder.finished_chunks()
    assert not list(folder.path.glob("*/.*"))
    assert (
        wait_for_exit(
            start_command(*SWEEP_ARGS, "--out", "out", "--master", "none", "--resume", cwd=tmp_path)
        )[0]
        == 1
    )
    assert stable_rows(folder) == stable_rows(baseline)


def test_sweep_runs_under_spark_submit_from_a_wheel(
    standalone: StandaloneCluster, baseline: SweepFolder, tmp_path: Path
) -> None:
    """The installed roamcheck is hidden, so driver and executors must import the wheel."""
    import pyspark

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
            "--conf",
            "spark.executor.memory=512m",
            "--conf",
            f"spark.executorEnv.PYTHONPATH={tmp_path / 'site'}",
            str(tmp_path / "run.py"),
            *SWEEP_ARGS,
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
    assert stable_rows(SweepFolder(tmp_path / "out")) == stable_rows(baseline)


HIDE_EDITABLE_INSTALL = """
import sys

sys.path[:] = [entry for entry in sys.path if "editable" not in entry]
"""
