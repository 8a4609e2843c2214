"""Sweeps from end to end, on a standalone cluster and through Spark Connect."""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.cluster.actions import run_with_progress, task_slots
from roamcheck.checker.cluster.failures import package_versions
from roamcheck.checker.cluster.session import is_connect, spark_session
from roamcheck.checker.papers.variants.variant import load_variant
from roamcheck.checker.support.storage import sources
from roamcheck.checker.sweeps.runners.pipeline import SESSION_DEFAULTS
from support.commands import roamcheck as command
from support.shipped import SHARED_GLOBAL
from support.spark_cluster import EXECUTOR_PROPERTIES, SLOTS
from support.sweeps import DEADLY, DEADLY_OUTCOMES, stable_rows

COUNTER = """
from dataclasses import dataclass
from pathlib import Path
from roamcheck import Network, Inject

LIMIT = int(Path(__file__).with_name("limit.txt").read_text())

@dataclass(frozen=True)
class Counter:
    n: int = 0

    def receive(self, sender, message):
        from .tuning import STEP
        return Counter(self.n + STEP)

def small(c):
    return c.n <= LIMIT

def counter(events=1):
    return Network({"c": Counter()}, [], [Inject("c", i) for i in range(events)], always=[small])
"""
# On an executor, each job announces itself in the folder `started` and sleeps until `ready`.
SLEEPER = """
import os, time
from pathlib import Path
from field.model import counter

def sleeper(n=0):
    if {driver} not in (os.getpid(), os.getppid()):
        started, deadline = Path({folder!r}), time.monotonic() + 120
        with (started / str(n)).open("a") as file:
            file.write("x")
        arrival = len(os.listdir(started))
        while not ({ready}):
            assert time.monotonic() < deadline, "still waiting"
            time.sleep(0.05)
    return counter()
"""
SWEEP = ("sweep", "field.model:counter", "--set", "events=1..3")


@pytest.fixture(autouse=True)
def package(tmp_path, monkeypatch):
    """Create the package `field` in the driver's working directory, which no executor searches."""
    monkeypatch.chdir(tmp_path)
    Path("field").mkdir()
    files = {"__init__.py": "", "model.py": COUNTER, "tuning.py": "STEP = 1", "limit.txt": "2"}
    for name, text in files.items():
        Path("field", name).write_text(text)


def write_sleeper(ready):
    folder = Path("started").absolute()
    folder.mkdir()
    source = SLEEPER.format(driver=os.getpid(), folder=str(folder), ready=ready)
    Path("sleeper.py").write_text(source)
    return folder


def outcomes(frame):
    return [row.error or row.outcome for row in sorted(frame.collect(), key=lambda r: r.number)]


def session_state(spark):
    if is_connect(spark):
        return spark.conf.getAll, spark.getTags()
    context = spark.sparkContext
    return spark.conf.getAll, context.listFiles, context.getLocalProperty("spark.jobGroup.id")


def assert_refused(process, text):
    assert process.returncode == 2, process.stderr
    (line,) = process.stderr.splitlines()
    assert text in line


class AnyDeployment:
    """Tests for every kind of session. `master_args` make a command use the same deployment."""

    def test_package_model_is_swept_reported_and_replayed(self, spark, master_args):
        before = session_state(spark)
        swept = command(*SWEEP, "--out", Path("out").absolute().as_uri(), *master_args)
        assert swept.returncode == 1
        assert swept.stderr.endswith("stops)\n")  # the announcement, and nothing from Spark
        command(*SWEEP, "--out", "plain", "--master", "none")
        assert stable_rows(Path("out")) == stable_rows(Path("plain"))

        reported = command("report", "out", "--json", "report.json", *master_args)
        assert "small" in reported.stdout, reported.stderr
        assert "events=3" in Path("report.json").read_text()
        (trace,) = Path("out/traces").glob("*.jsonl")
        replayed = roamcheck.replay(trace, "field.model:counter")
        assert (len(replayed.steps), replayed.warnings) == (3, ())
        assert session_state(spark) == before
        assert len(spark.range(0, 3, 1, 1).collect()) == 3

    def test_local_function_is_swept_without_changing_the_session(self, spark):
        @dataclass(frozen=True)
        class Cell:
            value: int = 0

            def receive(self, sender, message):
                return Cell(message)

        def cell(value=0):
            moves = [roamcheck.Inject("c", value)]
            return roamcheck.Network({"c": Cell()}, [], moves, always=[lambda c: c.value < 2])

        before = session_state(spark)
        frame = roamcheck.sweep(cell, params={"value": [1, 2]}, spark=spark)
        assert outcomes(frame) == ["holds", "violated"]
        assert session_state(spark) == before

    def test_other_roamcheck_sources_are_refused(self, master_args, monkeypatch, request):
        request.addfinalizer(package_versions.cache_clear)
        package_versions.cache_clear()
        monkeypatch.setattr(sources, "digest", lambda *_: "edited")
        process = command("sweep", "figure-1b", "--out", "out", *master_args)
        assert_refused(process, "the driver edited")
        assert "holds" not in process.stdout

    def test_model_edited_between_two_sweeps_is_shipped_again(self, spark):
        assert outcomes(roamcheck.sweep("field/model.py", spark=spark)) == ["holds"]
        Path("field/tuning.py").write_text("STEP = 3")
        assert outcomes(roamcheck.sweep("field/model.py", spark=spark)) == ["violated"]

    def test_each_sweep_of_a_variant_sees_the_present_value_of_a_global(self, spark):
        Path("limited.py").write_text(SHARED_GLOBAL)
        protocol = load_variant("limited.py")
        limits = protocol.definition.broker.has_room.__globals__["LIMITS"]
        for limit, outcome in (5, "holds"), (0, "violated"), (5, "holds"):
            limits[0] = limit
            frame = roamcheck.sweep("figure-1b", protocol=protocol, spark=spark)
            assert outcomes(frame) == [outcome]

    def test_file_that_was_not_shipped_fails_the_sweep(self, master_args):
        Path("x").write_text("1")
        Path("field/tuning.py").write_text("STEP = int(open(chr(120)).read())")
        process = command(*SWEEP, "--out", "out", *master_args)
        assert_refused(process, "the model reads 'x', which was not shipped")

    def test_interrupt_cancels_only_its_own_action(self, spark, tmp_path):
        def wait_for_release(batches):
            (tmp_path / "running").touch()
            while not (tmp_path / "release").exists():
                time.sleep(0.05)
            yield from batches

        def collect():
            return spark.range(0, 1, 1, 1).mapInArrow(wait_for_release, "id long").collect()

        def own_action():
            try:
                collect()
            finally:
                (tmp_path / "cancelled").touch()

        def interrupt(progress):
            if progress.total:
                raise KeyboardInterrupt

        with ThreadPoolExecutor() as pool:
            other = pool.submit(collect)
            try:
                while not (other.done() or (tmp_path / "running").exists()):
                    time.sleep(0.05)
                with pytest.raises(KeyboardInterrupt):
                    run_with_progress(spark, own_action, interrupt)
                assert (tmp_path / "cancelled").exists()
            finally:
                (tmp_path / "release").touch()
            assert len(other.result()) == 1


@pytest.mark.slow
class TestStandalone(AnyDeployment):
    @pytest.fixture(scope="class")
    @staticmethod
    def spark(standalone):
        with spark_session(
            standalone.master, EXECUTOR_PROPERTIES, fast_start=True, defaults=SESSION_DEFAULTS
        ) as session:
            yield session

    @pytest.fixture
    def master_args(self, spark):
        return ()  # the command finds the active session

    def test_twelve_jobs_overlap_six_at_a_time(self, spark):
        """A job ends only when its group of six has started, so fewer slots would never finish."""
        started = write_sleeper("len(os.listdir(started)) >= (6 if arrival <= 6 else 12)")
        frame = roamcheck.sweep("sleeper.py", params={"n": range(12)}, spark=spark, out="out")
        assert outcomes(frame) == ["holds"] * 12
        assert [path.read_text() for path in started.iterdir()] == ["x"] * 12
        assert task_slots(spark) == SLOTS

    @pytest.mark.parametrize("option", [("--master", "local[1]"), ("--conf", "spark.a=b")])
    def test_option_that_contradicts_the_running_session_is_refused(self, spark, option):
        assert_refused(command(*SWEEP, "--out", "out", *option), "SparkSession")
        assert not Path("out").exists()

    def test_killed_executor_loses_only_unfinished_jobs(self, spark, standalone):
        started = write_sleeper("n < 2 or (started / 'killed').exists()")

        def kill_after_two_jobs(progress):
            stored = len([*Path("o/jobs").glob("*.parquet")])
            is_due = stored == 2 and ", 1 running" in progress and (started / "2").exists()
            if is_due and not (started / "killed").exists():
                (executor,) = standalone.executors()
                os.kill(executor, signal.SIGKILL)
                (started / "killed").touch()

        frame = roamcheck.sweep(
            "sleeper.py", params={"n": range(3)}, spark=spark, out="o", progress=kill_after_two_jobs
        )
        assert outcomes(frame) == ["holds"] * 3
        assert [(started / str(n)).read_text() for n in range(3)] == ["x", "x", "xx"]


@pytest.mark.slow
class TestConnect(AnyDeployment):
    @pytest.fixture(scope="class")
    @staticmethod
    def spark(connect_url):
        with spark_session(connect_url) as session:
            yield session

    @pytest.fixture
    def master_args(self, connect_url):
        return "--master", connect_url

    def test_each_deadly_job_becomes_one_row(self, spark):
        """sweeps/test_spark_runner.py does the same in a classic session."""
        Path("deadly.py").write_text(DEADLY)
        frame = roamcheck.sweep("deadly.py", params={"size": range(7)}, spark=spark)
        assert outcomes(frame) == DEADLY_OUTCOMES

    def test_slots_are_those_of_the_server(self, spark):
        assert task_slots(spark) == 2

    def test_property_of_the_server_is_refused(self, master_args):
        process = command(*SWEEP, "--out", "out", *master_args, "--conf", "spark.executor.cores=1")
        assert_refused(process, "spark.executor.cores")
