"""Sweeps on Spark in local mode, including task failures."""

from __future__ import annotations

import json
import os
import shutil
import signal
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from roamcheck import EngineSetupError, sweep
from roamcheck.checker.cluster import actions
from roamcheck.checker.cluster.failures import SparkJobError, require_same_versions
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.sweeps.jobs import PROVISIONAL
from roamcheck.checker.sweeps.plans import results
from roamcheck.checker.sweeps.plans.hunts import plan as hunt_plan
from roamcheck.checker.sweeps.plans.sweep import run_sweep
from roamcheck.checker.sweeps.report.opening import open_sweep
from roamcheck.checker.sweeps.runners import spark_runner
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores import local_store, parquet
from roamcheck.checker.sweeps.stores.sharing import FolderMark
from roamcheck.checker.sweeps.stores.storage import LocalStore, RemoteStore
from support import programs
from support.commands import roamcheck
from support.guide_queries import queried_shares, reported_shares
from support.reports import report_json
from support.stored import copy_sample
from support.sweeps import (
    DEADLY,
    DEADLY_OUTCOMES,
    outcomes,
    seeded_plan,
    small_plan,
    stable,
    stable_rows,
    sweep_into,
)
from support.timed_variants import EXPIRY

SCENARIO = ("child-above-parent",)


@pytest.fixture(scope="module")
def session() -> Iterator[Any]:
    with sweep_session("local[2]") as started:
        yield started


@pytest.fixture(scope="module")
def baseline(tmp_path_factory: pytest.TempPathFactory) -> LocalStore:
    """The folder of a small sweep that ran without Spark."""
    return sweep_into(tmp_path_factory.mktemp("plain") / "out", small_plan(SCENARIO))


def test_sweep_gives_the_same_results_on_spark_and_in_process(
    session: Any, baseline: LocalStore, tmp_path: Path
) -> None:
    assert stable_rows(sweep_into(tmp_path / "out", small_plan(SCENARIO), session)) == stable_rows(
        baseline
    )


@contextmanager
def expect_spark_jobs(session):
    """Fail unless the block runs a Spark job. Without one, it would be compared with itself."""
    tracker = session.sparkContext.statusTracker()
    earlier = set(tracker.getJobIdsForGroup())
    yield
    assert set(tracker.getJobIdsForGroup()) - earlier


def rows_by_job(folder):
    """Return each table's rows in the order of their keys. `stable` leaves shrinking jobs tied."""
    tables = stable_rows(folder)
    return {name: sorted(rows, key=lambda row: row["job"]) for name, rows in tables.items()}


@pytest.fixture
def sweep_both_ways(session, tmp_path, monkeypatch):
    """A function that sweeps and reports with and without Spark, and returns the report.

    It asserts that the exit codes, the rows and the reports are equal.
    """
    plain, on_spark = tmp_path / "plain", tmp_path / "spark"

    def run(options, exit_code):
        command = ("sweep", *options.split(), "--out")
        done = roamcheck(*command, plain, "--master=none", cwd=tmp_path)
        assert done.returncode == exit_code, done.stderr
        with expect_spark_jobs(session):
            done = roamcheck(*command, on_spark, "--master=local[2]", cwd=tmp_path)
        assert done.returncode == exit_code, done.stderr
        assert rows_by_job(on_spark) == rows_by_job(plain)
        # By default, the driver reads so few rows by itself, even if it has a session.
        monkeypatch.setattr(local_store, "MAX_DRIVER_ROWS", 0)
        monkeypatch.setattr(local_store, "READING_SLOTS", 0)
        with expect_spark_jobs(session), monkeypatch.context() as patch:
            patch.setattr("roamcheck.app.cli.commands.sweeps.report.needs_spark", lambda *_: True)
            report = report_json(on_spark, master="local[2]")
        assert report == report_json(on_spark, master="none")
        return report

    return run


@pytest.mark.slow
@pytest.mark.parametrize(("options", "exit_code"), [("--moves=10", 1), ("--loss=0", 0)])
def test_a_variants_timers_fire_alike_on_spark(sweep_both_ways, tmp_path, options, exit_code):
    (tmp_path / "expiry.py").write_text(EXPIRY, encoding="utf-8")
    assert sweep_both_ways(f"--protocol=expiry.py --brokers=3 --seeds=8 {options}", exit_code)


def test_the_study_has_the_same_rows_on_spark(sweep_both_ways, tmp_path):
    shutil.copy(Path(__file__).parents[4] / "examples" / "variants" / "expiry.py", tmp_path)
    design = "--protocol=mft-pubsub-r --protocol=expiry.py --set=cap=1,4 --brokers=3 --seeds=3"
    _, small, large = sweep_both_ways(f"{design} --loss=PUB=10% --loss=burst=3", 0)["cells"]
    assert small["given_up"] > large["given_up"]


# The next two tests take over 5 s, but are not marked slow: CI must run these paths on real Spark.
@pytest.mark.quick
def test_hunt_sweep_and_its_report_are_the_same_on_spark(sweep_both_ways) -> None:
    options = "--brokers=3-4 --subscribers=1 --moves=6 --strategy=random --seeds=4"
    (hunt,) = sweep_both_ways(options, exit_code=1)["hunts"]
    assert 0 < hunt["violated"] <= hunt["seeds"] == 4


def test_delivery_and_its_report_are_the_same_on_spark(sweep_both_ways) -> None:
    options = "--brokers=3 --subscribers=1 --moves=0 --events=10 --loss=0,20% --seeds=3"
    reliable, lossy = sweep_both_ways(options, exit_code=0)["cells"]
    assert (reliable["wanted"], reliable["delivered"], reliable["lost"]) == (30, 30, 0)
    assert 0 < lossy["delivered"] < lossy["wanted"] == 30
    # Nothing is resent, and an event has one subscriber, so each lost message is one lost event.
    assert lossy["lost"] == lossy["wanted"] - lossy["delivered"]


@pytest.mark.parametrize(
    ("name", "losses"), [("odds", {(0, None), (0.2, None)}), ("keyed", {(None, "a→b=0.5")})]
)
def test_spark_reads_a_loss_that_was_stored_as_text(session, tmp_path, name, losses) -> None:
    folder = copy_sample("0.15.0", name, tmp_path)
    for location in (str(folder), folder.as_uri()):
        with open_sweep(location, session) as store:
            assert {*map(tuple, store.frame().select("loss", "keyed_loss").collect())} == losses
    assert (
        report_json(folder.as_uri(), master="local[2]")["probabilities"]
        == (report_json(folder)["probabilities"])
    )


@pytest.mark.parametrize(
    ("release", "name"),
    [
        ("0.5.0", "hunt"),
        pytest.param("0.7.0", "scopes", marks=pytest.mark.slow),
        pytest.param("0.6.0", "deviations", marks=pytest.mark.slow),
        pytest.param("e5db5db", "sweep", marks=pytest.mark.slow),
    ],
)
def test_spark_upgrades_old_rows_as_arrow_does(
    session, tmp_path, monkeypatch, release, name
) -> None:
    folder = copy_sample(release, name, tmp_path)
    columns = "job", "exit_code", "gate_facts", "warning_codes", "result", "keyed_loss"
    with open_sweep(str(folder), None) as store:
        expected = {row["job"]: row for row in store.rows(columns)}
    assert any("old-result" in text or "is_partial" in text for text in map(str, expected.values()))
    # `open_store` would take a file: URI for a local folder.
    monkeypatch.setattr("roamcheck.checker.sweeps.report.opening.open_store", RemoteStore)
    with expect_spark_jobs(session), open_sweep(folder.as_uri(), session) as store:
        frame = store.frame().select(*columns)
        assert {row.job: row.asDict() for row in frame.collect()} == expected
        assert store.stored().firsts


# A grid, since its JSON has the closing table too.
GRID_HUNT = "sweep --brokers=3,4 --subscribers=1 --moves=6 --strategy=random --seeds=12"


def closing_summary(folder, *options):
    done = roamcheck(*GRID_HUNT.split(), "--out", folder, "--json=-", *options)
    assert done.returncode == 1, done.stderr
    return json.loads(done.stdout) | {"seconds": None, "out": None}


@pytest.fixture
def small_tasks(monkeypatch):
    """Give a hunt several stages, and waves of several tasks whose totals are merged."""
    monkeypatch.setattr(hunt_plan, "FIRST_STAGE", 4)
    monkeypatch.setattr(hunt_plan, "SECONDS_PER_SEED", 0.5)
    monkeypatch.setattr(spark_runner, "WAVES_PER_CLUSTER", 0.5)


@pytest.mark.usefixtures("session", "small_tasks")
@pytest.mark.parametrize("is_shared", [True, False])
def test_closing_summary_comes_from_the_totals_of_tasks(is_shared, tmp_path, monkeypatch) -> None:
    opened = []
    real = parquet.pq.ParquetFile

    def open_file(source, **options):
        file = real(source, **options)
        opened.append(local_store.has_traces(file.read()))
        return file

    with monkeypatch.context() as patch:
        patch.setattr(parquet.pq, "ParquetFile", open_file)
        patch.setattr(local_store, "MAX_DRIVER_ROWS", 0)
        patch.setattr(LocalStore, "frame_of", None)  # Spark must not reread the files either
        patch.setattr(LocalStore, "frame", None)
        if not is_shared:
            patch.setattr(LocalStore, "mark", lambda _: FolderMark(str(tmp_path), (0,)))
        from_tasks = closing_summary(tmp_path, "--master=local[2]")
    assert set(opened) == (set() if is_shared else {True})
    assert stable_rows(tmp_path)["violations"]
    assert from_tasks == closing_summary(tmp_path, "--master=none", "--resume")


@pytest.mark.usefixtures("session", "small_tasks")
def test_hunt_resumes_after_its_driver_has_lost_the_totals(tmp_path, monkeypatch) -> None:
    def die(*_):
        raise SystemExit(137)

    out = tmp_path / "out"
    with monkeypatch.context() as patch:
        patch.setattr(LocalStore, "accept_totals", die)
        patch.setattr(hunt_plan.HuntPlan, "export", die)
        assert roamcheck(*GRID_HUNT.split(), "--out", out, "--master=local[2]").returncode == 137
    assert 0 < LocalStore(out).stored().searches < 24
    resumed = closing_summary(out, "--master=local[2]", "--resume")
    assert resumed == closing_summary(tmp_path / "plain", "--master=none", "--workers=1")
    assert rows_by_job(out) == rows_by_job(tmp_path / "plain")
    report = report_json(out, master="none")
    assert report == report_json(out, master="local[2]")
    assert [h["rates"] for h in resumed["hunts"]] == [h["rates"] for h in report["hunts"]]


def test_task_that_is_repeated_after_writing_its_file_counts_once(session, tmp_path) -> None:
    def count_rows(tables):  # a task calls it after writing its file
        from pyspark import TaskContext

        if (task := TaskContext.get()) and task.attemptNumber() == 0:
            (tmp_path / "failed").touch()
            raise OSError("once")
        return sum(map(len, tables))

    store = LocalStore(tmp_path / "out", session)
    store.expect(count_rows, ("job",), sum)
    run_sweep(seeded_plan(range(8)), store)
    assert (tmp_path / "failed").exists()
    assert sum(store.summarize(count_rows, ("job",))) == 9
    assert sum(map(parquet.count_rows, store.files())) == 9


@pytest.mark.slow
@pytest.mark.skipif(not Path("/proc/self/cmdline").exists(), reason="processes are found in /proc")
def test_spark_python_workers_start_with_engine_preloaded(session: Any) -> None:
    def inspect_worker(_: Any) -> Iterator[tuple[str, bool, int]]:
        import gc
        import sys
        from pathlib import Path

        loaded = "roamcheck.checker.engines.compiled.engine" in sys.modules
        yield Path(f"/proc/{os.getppid()}/cmdline").read_text(), loaded, gc.get_freeze_count()

    result = session.sparkContext.parallelize(range(2), 2).mapPartitions(inspect_worker).collect()
    assert all(
        "roamcheck.checker.cluster.daemon" in parent and loaded and frozen > 10_000
        for parent, loaded, frozen in result
    ), result


def test_failed_task_and_killed_python_worker_are_retried(session, baseline, tmp_path) -> None:
    plan = small_plan(SCENARIO)

    def execute(job):  # nested, so that it is pickled by value
        marker = tmp_path / f"failed-{job.number}"
        if job.number in (2, 3) and not marker.exists():
            marker.touch()
            if job.number == 2:
                raise OSError("once")
            os.kill(os.getppid(), 9)  # Spark's worker
            os.kill(os.getpid(), 9)
        return plan.execute(job)

    sweep_into(tmp_path, replace(plan, execute=execute), session)
    assert stable_rows(tmp_path) == stable_rows(baseline)
    assert len([*tmp_path.glob("failed-*")]) == 2


@pytest.mark.slow
def test_each_deadly_job_becomes_one_row_also_after_resuming(session, tmp_path) -> None:
    (tmp_path / "deadly.py").write_text(DEADLY)
    options = {"params": {"size": range(7)}, "out": tmp_path / "out", "spark": session}
    for resume in (False, True):
        frame = sweep(tmp_path / "deadly.py", resume=resume, **options)
        assert outcomes(frame.collect()) == DEADLY_OUTCOMES


@pytest.mark.slow
@pytest.mark.parametrize("model", [programs.__file__, programs.echo], ids=["file", "function"])
def test_sweep_of_programs(session, model, tmp_path) -> None:
    frame = sweep(model, params={"gives_up": [True, False]}, out=tmp_path / "out", spark=session)
    assert outcomes(frame.collect()) == ["violated", "holds"]


def test_aborted_spark_job_keeps_its_finished_tasks_and_resumes(
    session, baseline, tmp_path
) -> None:
    plan = small_plan(SCENARIO)

    def execute(job):
        if job.payload.config is None:  # the cheapest job, which runs last
            raise OSError(28, "No space left on device")
        return plan.execute(job)

    with pytest.raises(SparkJobError, match=r"^OSError: \[Errno 28\] No space left on device$"):
        sweep_into(tmp_path, replace(plan, execute=execute), session)
    assert 0 < len(stable_rows(tmp_path)["jobs"]) < len(plan.jobs)
    assert stable_rows(sweep_into(tmp_path, plan, resume=True)) == stable_rows(baseline)


@pytest.mark.slow
def test_rows_are_fetched_if_an_executor_has_another_folder(
    session, baseline, tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr(LocalStore, "mark", lambda _: FolderMark(str(tmp_path), (0,)))
    store = sweep_into(tmp_path, small_plan(SCENARIO), session)
    assert not store.is_shared
    assert stable_rows(store) == stable_rows(baseline)
    assert stable(row.asDict(True) for row in store.frame().collect()) == stable(baseline.rows())


@pytest.mark.slow
def test_spark_resumes_and_summarizes_a_large_sweep(session, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(local_store, "MAX_DRIVER_ROWS", 0)
    monkeypatch.setattr(local_store, "READING_SLOTS", 0)
    monkeypatch.setattr(results, "MAX_LISTED", 0)
    plan = seeded_plan(range(60))
    plain = sweep_into(tmp_path / "plain", plan)
    store = sweep_into(tmp_path / "out", seeded_plan(range(20, 40)))
    for number, path in enumerate(store.files()):  # as repeated tasks would
        shutil.copy(path, path.with_name(f"part-{number:036}.parquet"))
    store = sweep_into(store.path, plan, session, resume=True)
    assert store.is_read_by_spark()
    assert stable_rows(store) == stable_rows(plain)
    assert results.count_outcomes(store) == results.count_outcomes(plain)


def test_slow_job_stalls_no_other_and_the_callers_group_cancels_it(session, tmp_path) -> None:
    context = session.sparkContext
    plan = seeded_plan(range(8))
    # Estimate a search at more than the longest task, so that each is a task of its own.
    plan = replace(plan, limits=replace(plan.limits, examples=10**6))

    def execute(job):
        while job.seed == 0:
            time.sleep(0.1)
        return plan.execute(job)

    def cancel_the_last_task(text):
        if text.startswith("search: 7 of 8 jobs, 1 running"):
            context.cancelJobGroup("mine")

    context.setJobGroup("mine", "my description")
    try:
        with pytest.raises(SparkJobError, match="cancelled"):
            run_sweep(
                replace(plan, execute=execute),
                LocalStore(tmp_path, session),
                on_progress=cancel_the_last_task,
            )
        job_id = max(context.statusTracker().getJobIdsForGroup("mine"))
        assert context._jsc.sc().statusStore().job(job_id).description().get() == "my description"
    finally:
        context._jsc.clearJobGroup()
    assert [row["seed"] for row in stable_rows(tmp_path)["jobs"]] == [None, *range(1, 8)]


def test_ctrl_c_keeps_the_row_of_a_job_that_is_shrinking(session, tmp_path) -> None:
    plan = seeded_plan(range(1))
    driver = os.getpid()

    def execute(job):
        row = plan.execute(job)
        if job.seed is not None:
            with shrinking():
                os.kill(driver, signal.SIGINT)
                while True:
                    time.sleep(0.01)
                    check_interrupt()
        return row

    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's `&` ignores it
    try:
        with pytest.raises(KeyboardInterrupt):
            sweep_into(tmp_path, replace(plan, execute=execute), session)
    finally:
        signal.signal(signal.SIGINT, before)
    assert sorted(row["attempt"] for row in LocalStore(tmp_path).rows()) == [PROVISIONAL, 1]
    assert not (tmp_path / "jobs" / "_temporary").exists()


def test_rows_that_spark_loses_are_an_error(session, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(LocalStore, "mark", lambda _: FolderMark(str(tmp_path), (0,)))
    monkeypatch.setattr(LocalStore, "add_file", lambda *_: tmp_path / "lost")
    with pytest.raises(SparkJobError, match="the results of 9 jobs did not arrive"):
        sweep_into(tmp_path, small_plan(SCENARIO), session)


def test_plain_path_is_local_whatever_the_default_file_system(session, tmp_path) -> None:
    out = tmp_path / "a [1] {b} 100%20#?"
    session.conf.set("fs.defaultFS", "madeup:///")
    try:
        frame = sweep("figure-1b", params={"readings": ["printed", "amended"]}, out=out)
        assert sorted(row.readings for row in frame.collect()) == ["amended", "printed"]
    finally:
        session.conf.unset("fs.defaultFS")
    assert [*tmp_path.iterdir()] == [out]


def test_command_refuses_an_unsupported_scheme_and_keeps_the_session(session, tmp_path) -> None:
    result = roamcheck("sweep", "figure-1b", "--out", "madeup:///out", cwd=tmp_path)
    assert (result.returncode, result.stderr.count("\n")) == (2, 1)
    assert "the scheme madeup is not supported" in result.stderr
    assert not [*tmp_path.iterdir()]
    assert session.range(3).count() == 3


@pytest.mark.slow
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
def test_spark_executor_version_mismatch_is_reported(
    session: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, site_code: str, message: str
) -> None:
    (tmp_path / "sitecustomize.py").write_text(site_code)
    monkeypatch.setitem(session.sparkContext.environment, "PYTHONPATH", str(tmp_path))
    with pytest.raises(EngineSetupError, match=message):
        sweep_into(tmp_path / "out", small_plan(SCENARIO), session)
    assert not LocalStore(tmp_path / "out").files()


def test_host_that_refuses_tasks_is_named_once_although_the_retries_succeed(session, caplog):
    def fail_once(error):
        def task(_):
            from pyspark import TaskContext

            if TaskContext.get().attemptNumber() == 0:
                error()
            return 1

        tasks = session.sparkContext.parallelize(range(2), 2).map(task)
        assert actions.run_with_progress(session, tasks.sum) == 2

    fail_once(lambda: 1 / 0)
    assert "refuses" not in caplog.text
    for _ in range(2):
        fail_once(lambda: require_same_versions({}))
    (note,) = [line for line in caplog.messages if "refuses its tasks" in line]
    assert "versions differ" in note
    assert socket.gethostname() in note


def test_sweep_that_has_lost_its_executors_ends_and_can_be_resumed(
    session: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    command = ("sweep", *SCENARIO, "--out", tmp_path / "out")
    answers = iter([True])
    with monkeypatch.context() as patch:
        patch.setattr(actions, "EXECUTOR_TIMEOUT", 0)
        patch.setattr(actions.ExecutorWatch, "has_executor", lambda *_: next(answers, False))
        patch.setattr(actions.Action, "progress", lambda _: actions.TaskProgress(total=1))
        patch.setattr(spark_runner, "POLL_SECONDS", 0)
        ended = roamcheck(*command)
    # The task does run, and may have stored its violation by then.
    assert ended.returncode in (1, 3)
    assert "no Spark executor ran a task" in ended.stderr
    assert "--resume" in ended.stderr
    assert roamcheck(*command, "--resume").returncode == roamcheck("check", *SCENARIO).returncode


def test_the_guides_query_gives_the_reports_shares(session: Any, tmp_path: Path) -> None:
    expected = reported_shares(tmp_path / "d")
    assert dict(queried_shares(tmp_path / "d", spark=session).collect()) == pytest.approx(expected)
