"""Sweeps and reports on Spark in local mode, including task failures."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from roamcheck.checker.files import FileError
from roamcheck.checker.pubsub.sweep import jobs as planning
from roamcheck.checker.pubsub.sweep import summary
from roamcheck.checker.pubsub.sweep.folder import SweepFolder
from roamcheck.checker.pubsub.sweep.spark_executor import spark_runner
from roamcheck.checker.pubsub.sweep.summary import Summary, coverage, trace_path
from roamcheck.checker.pubsub.sweep.tables import JOBS, VIOLATIONS
from roamcheck.checker.pubsub.sweep.worker import execute_job
from roamcheck.checker.pubsub.trace_format import loads
from roamcheck.checker.spark.failures import SparkJobError
from roamcheck.checker.spark.session import spark_session
from roamcheck.spec.errors import (
    EngineSetupError,
)
from support.commands import roamcheck
from support.recordings import replay_parsed
from support.sweeps import small_jobs, stable_rows, sweep_into

pytestmark = pytest.mark.xdist_group("spark")  # the tests share one slow-starting session


@pytest.fixture(scope="module")
def session() -> Iterator[Any]:
    with spark_session("local[2]", fast_start=True) as started:
        yield started


@pytest.fixture(scope="module")
def baseline(tmp_path_factory: pytest.TempPathFactory) -> SweepFolder:
    """The folder of a small sweep that ran without Spark."""
    return sweep_into(tmp_path_factory.mktemp("plain") / "out", small_jobs())


def failing_once(marker: Path, fail: Callable[[], None]) -> Callable[..., Any]:
    """Return a job function that calls `fail` on the first attempt at job 3."""

    # Nested so that it is pickled by value: executors cannot import this file.
    def execute(job: Any, limits: Any) -> Any:
        if job.number == 3 and not marker.exists():
            marker.touch()
            fail()
        return execute_job(job, limits)

    return execute


def test_sweep_gives_the_same_results_on_spark_and_in_process(
    session: Any, baseline: SweepFolder, tmp_path: Path
) -> None:
    assert stable_rows(
        sweep_into(tmp_path / "out", small_jobs(), spark_runner(session))
    ) == stable_rows(baseline)


@pytest.mark.skipif(not Path("/proc/self/cmdline").exists(), reason="processes are found in /proc")
@pytest.mark.integration
def test_spark_python_workers_start_with_engine_preloaded(session: Any) -> None:
    def inspect_worker(_: Any) -> Iterator[tuple[str, bool, int]]:
        import gc
        import os
        from pathlib import Path

        from roamcheck.checker.engines.compiled.warmup import load

        loaded = load.cache_info().currsize == 1
        yield Path(f"/proc/{os.getppid()}/cmdline").read_text(), loaded, gc.get_freeze_count()

    result = session.sparkContext.parallelize(range(2), 2).mapPartitions(inspect_worker).collect()
    assert all(
        "roamcheck.checker.pubsub.sweep.daemon" in parent and loaded and frozen > 90_000
        for parent, loaded, frozen in result
    ), result


@pytest.mark.integration
def test_sweep_retries_a_failed_spark_task(
    session: Any, baseline: SweepFolder, tmp_path: Path
) -> None:
    def raise_() -> None:
        raise OSError("once")

    assert stable_rows(
        sweep_into(
            tmp_path / "out",
            small_jobs(),
            spark_runner(session),
            failing_once(tmp_path / "marker", raise_),
        )
    ) == stable_rows(baseline)
    assert (tmp_path / "marker").exists()


@pytest.mark.integration
def test_killed_spark_python_worker_is_replaced(
    session: Any, baseline: SweepFolder, tmp_path: Path
) -> None:
    def die() -> None:
        import os

        os.kill(os.getpid(), 9)

    assert stable_rows(
        sweep_into(
            tmp_path / "out",
            small_jobs(),
            spark_runner(session),
            failing_once(tmp_path / "marker", die),
        )
    ) == stable_rows(baseline)
    assert (tmp_path / "marker").exists()


@pytest.mark.integration
def test_persistent_task_failure_is_reported_and_sweep_resumes(
    session: Any, baseline: SweepFolder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(planning, "MAX_CHUNK_JOBS", 12)

    def execute(job: Any, limits: Any) -> Any:
        if job.number == 3:
            raise OSError(28, "No space left on device")
        return execute_job(job, limits)

    with pytest.raises(SparkJobError, match=r"^OSError: \[Errno 28\] No space left on device$"):
        sweep_into(tmp_path / "out", small_jobs(), spark_runner(session), execute)
    job_rows = SweepFolder(tmp_path / "out").rows("jobs")
    assert 3 not in {row["number"] for row in job_rows}
    assert stable_rows(
        sweep_into(tmp_path / "out", small_jobs(), spark_runner(session), resume=True)
    ) == stable_rows(baseline)


@pytest.mark.parametrize(
    ("site_code", "message"),
    [
        (
            (
                "import sys\nfrom collections import namedtuple\nsys.version_info = namedtuple('V',"
                " 'major minor micro releaselevel serial')(3, 10, 13, 'final', 0)\n"
            ),
            r"the executors have Python 3\.10, the driver \d\.\d+: set PYSPARK_PYTHON",
        ),
        (
            (
                "from importlib import metadata\nreal = metadata.version\nmetadata.version = lambda"
                " name: '0.1' if name == 'numpy' else real(name)\n"
            ),
            r"versions differ: an executor has numpy 0\.1, the driver \d",
        ),
    ],
)
@pytest.mark.integration
def test_spark_executor_version_mismatch_is_reported(
    session: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, site_code: str, message: str
) -> None:
    (tmp_path / "sitecustomize.py").write_text(site_code)
    monkeypatch.setitem(session.sparkContext.environment, "PYTHONPATH", str(tmp_path))
    with pytest.raises(EngineSetupError, match=message):
        sweep_into(tmp_path / "out", small_jobs(), spark_runner(session))
    assert not SweepFolder(tmp_path / "out").finished_chunks()


# ---- report --------------------------------------------------------------------------------------


def wilson(violated: int, searches: int) -> tuple[float, float]:
    z, p = 1.959964, violated / searches
    middle, half = (
        p + z * z / (2 * searches),
        z * ((p * (1 - p) + z * z / (4 * searches)) / searches) ** 0.5,
    )
    return (middle - half) / (1 + z * z / searches), (middle + half) / (1 + z * z / searches)


@pytest.mark.integration
def test_documented_columns_match_parquet_schemas() -> None:
    page = Path(__file__).parents[4] / "docs" / "reference" / "files.md"
    text = page.read_text(encoding="utf-8").partition("\n## Sweeps\n")[2]
    documented = [
        line.split("|")[1].strip().strip("`")
        for line in text.splitlines()
        if line.startswith("| `")
    ]
    assert [name for name in documented if name in {*JOBS.names, *VIOLATIONS.names}] == [
        *JOBS.names,
        *(name for name in VIOLATIONS.names if name not in JOBS.names),
    ]


@pytest.mark.integration
def test_sweep_summary_counts_match_stored_rows(session: Any, baseline: SweepFolder) -> None:
    result, jobs = Summary(session, baseline).aggregate(), stable_rows(baseline)["jobs"]
    assert (
        result["explored"]
        == result["questions"]
        == len([row for row in jobs if row["seed"] is None])
    )
    assert {(row["searched"], row["outcome"]): row["jobs"] for row in result["totals"]} == {
        (searched, outcome): len(
            [1 for row in jobs if (row["seed"] is not None, row["outcome"]) == (searched, outcome)]
        )
        for searched, outcome in {(row["seed"] is not None, row["outcome"]) for row in jobs}
    }
    expected: dict[tuple[str, ...], list[Any]] = {}
    for row in jobs:
        for verdict in row["verdicts"] if row["seed"] is None else ():
            key = *(row[name] for name in summary.GROUP_COLUMNS.split(", ")), verdict["property"]
            expected.setdefault(key, []).append(verdict)
    assert len(result["verdicts"]) == len(expected)
    for row in result["verdicts"]:
        verdicts = expected[
            *(row[name] for name in summary.GROUP_COLUMNS.split(", ")), row["property"]
        ]
        lengths = [verdict["length"] for verdict in verdicts if verdict["length"] is not None]
        assert (row["jobs"], row["violated"], row["shortest"]) == (
            len(verdicts),
            len(lengths),
            min(lengths, default=None),
        )
    assert [row["place"] for row in result["errors"]] == ["bad.toml"]
    assert [row["seconds"] for row in result["slowest"]] == sorted(
        (row["seconds"] for row in result["slowest"]), reverse=True
    )


@pytest.mark.integration
def test_sweep_summary_is_the_same_with_sqlite_and_spark(
    session: Any, baseline: SweepFolder
) -> None:
    by_spark, by_sqlite = Summary(session, baseline), Summary(None, baseline)
    expected, result = by_spark.aggregate(), by_sqlite.aggregate()
    for row in expected["totals"]:  # floating-point sums depend on the order
        row["seconds"] = pytest.approx(row["seconds"])
    assert result == expected
    causes = list(by_sqlite.causes())
    assert causes == list(by_spark.causes())
    assert causes


@pytest.mark.integration
def test_sweep_summary_rates_have_wilson_confidence_intervals(
    session: Any, baseline: SweepFolder
) -> None:
    rates = Summary(session, baseline).aggregate()["rates"]
    assert any(row["violated"] for row in rates)
    assert not all(row["violated"] for row in rates)
    for row in rates:
        low, high = wilson(row["violated"], row["searches"])
        assert (row["low"], row["high"]) == (
            pytest.approx(max(0, low), abs=1e-9),
            pytest.approx(min(1, high), abs=1e-9),
        )
    assert wilson(0, 10) == (
        pytest.approx(0.0, abs=1e-9),
        pytest.approx(0.2775, abs=1e-4),
    ), "as in the literature"


@pytest.mark.integration
def test_sweep_summary_gives_the_shortest_trace_for_each_violation_cause(
    session: Any, baseline: SweepFolder
) -> None:
    violations, causes = (
        stable_rows(baseline)["violations"],
        list(Summary(session, baseline).causes()),
    )
    assert {row["cause"] for row in causes} == {row["cause"] for row in violations}
    for row in causes:
        matching = [violation for violation in violations if violation["cause"] == row["cause"]]
        assert row["length"] == min(violation["length"] for violation in matching)
        assert (row["violations"], row["questions"]) == (
            len(matching),
            len({violation["number"] for violation in matching}),
        )
        assert replay_parsed(loads(row["trace"], "trace")).length == row["length"]
        assert (
            trace_path(Path("x"), row).name
            == f"{row['protocol']}.{row['property']}.{row['cause']}.jsonl"
        )
    assert [row["promised"] for row in causes] == sorted(
        (row["promised"] for row in causes), reverse=True
    )


@pytest.mark.integration
def test_sweep_coverage_counts_each_pseudocode_line_once() -> None:
    (result,) = coverage(
        [
            {"protocol": "phoenix", "line": line, "jobs": 1}
            for line in ("TR19 Alg. 1 l.1", "TR19 Alg. 2 l.36")
        ]
    )
    assert result["passed"] == 2
    assert len(result["never"]) == result["lines"] - 2
    assert "TR19 Alg. 2 l.37" in result["never"]


@pytest.mark.parametrize("on_spark", [True, False])
@pytest.mark.integration
def test_sweep_summary_ignores_orphan_files_and_reports_corrupt_ones(
    session: Any, tmp_path: Path, on_spark: bool
) -> None:
    backend = session if on_spark else None
    folder = sweep_into(tmp_path / "out", small_jobs())
    before = list(Summary(backend, folder).causes())
    orphan = next(iter(sorted((folder.path / "violations").iterdir())))
    (folder.path / "violations" / "explore-999999.parquet").write_bytes(orphan.read_bytes())
    assert list(Summary(backend, folder).causes()) == before
    damaged = folder.path / "jobs" / "explore-000000.parquet"
    damaged.write_bytes(damaged.read_bytes()[:-20])
    with pytest.raises(
        FileError,
        match=(
            r"jobs/explore-000000.parquet: not a valid Parquet file.*; restore it, or move it out"
            r" of the folder"
        ),
    ):
        Summary(backend, folder).aggregate()


@pytest.mark.integration
def test_summary_rejects_folder_without_sweep(session: Any, tmp_path: Path) -> None:
    with pytest.raises(FileError, match=r"not a sweep folder \(it has no sweep.json\)"):
        Summary(session, SweepFolder(tmp_path))


@pytest.mark.integration
def test_sweep_and_report_commands_run_on_spark(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    session: Any,
) -> None:
    def call(*args: str) -> tuple[int, str]:
        process = roamcheck(*args)
        assert process.stderr == ""
        return process.returncode, process.stdout

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(
        "roamcheck.checker.spark.session.spark_session", lambda *_, **__: nullcontext(session)
    )
    sweep_args = (
        "child-above-parent",
        "peers-c",
        "--readings",
        "all",
        "--max-states",
        "300",
        "--seeds",
        "2",
        "--examples",
        "10",
        "--out",
    )
    assert call("sweep", *sweep_args, "here")[0] == 1
    assert call("sweep", *sweep_args, "there", "--master", "none")[0] == 1
    assert stable_rows(SweepFolder(tmp_path / "here")) == stable_rows(
        SweepFolder(tmp_path / "there")
    )
    code, stdout = call("report", "here", "--figures", "figures")
    assert code == 0
    for heading in (
        "violated of explored jobs (shortest)",
        "random searches",
        "distinct causes",
        "slowest jobs:",
        "not covered",
    ):
        assert heading in stdout
    code, stdout = call("report", "here", "--json", "-")
    result = json.loads(stdout)
    assert {"questions", "verdicts", "rates", "causes", "slowest", "coverage"} <= result.keys()
    assert sorted(path.name for path in (tmp_path / "figures").iterdir()) == [
        "rates.png",
        "rates.svg",
        "verdicts.png",
        "verdicts.svg",
    ]
    traces = sorted((tmp_path / "here" / "traces").iterdir())
    assert len(traces) == len(result["causes"])
    assert call("replay", str(traces[0]))[0] == 0
    assert sorted(os.listdir(tmp_path)) == ["figures", "here", "there"]
