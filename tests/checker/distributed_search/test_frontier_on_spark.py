"""The distributed search on real Spark, including task, executor and driver failures.

Each level costs a Spark job, so the models are shallow. test_frontier.py runs deeper ones.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from roamcheck import Inject, Network, check, load
from roamcheck.checker.cluster.session import GATEWAY_VARIABLES, spark_session
from roamcheck.checker.distributed_search import cycles, engine
from roamcheck.checker.distributed_search.jobs import SparkCluster
from roamcheck.checker.distributed_search.replica import as_explored
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import EngineSetupError
from support.commands import start_command
from support.local_cluster import comparable_result
from support.spark_cluster import TWO_SLOT_EXECUTOR, StandaloneCluster

TWO_PARTITIONS = engine.SparkOptions(partitions=2)


def factory_for(name: str) -> Callable[[], Model]:
    # Load on each call: a system that has compiled its model cannot be sent to an executor.
    return lambda: load(name, protocol="mft-pubsub", world="ideal").with_model(as_explored)


def comparable(result: Exploration) -> tuple[Any, ...]:
    """Return the fields of an exploration on which all engines must agree."""
    return result.counts, result.verdicts, result.complete, result.steps_by_action, result.unfired


@pytest.fixture(scope="module")
def session() -> Iterator[Any]:
    """Start the active session, which the engine borrows."""
    with spark_session("local[2]", fast_start=True) as started:
        yield started


@pytest.mark.slow
def test_spark_engine_matches_reference_engine(session: Any) -> None:
    make_model = factory_for("child-above-parent")
    assert comparable(
        engine.explore(make_model(), model_factory=make_model, options=TWO_PARTITIONS)
    ) == comparable(reference.explore(make_model()))


@pytest.mark.slow
def test_cycle_detection_prunes_edges_on_spark_when_too_many_for_the_driver(
    session: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    make_model = factory_for("child-above-parent")
    monkeypatch.setattr(cycles, "MAX_DRIVER_EDGES", 1)
    monkeypatch.setattr(cycles, "reversible_changes", list)  # keep every change
    kept: list[int] = []
    trimmed = SparkCluster.trim_edges

    def counted(*args: Any) -> Any:
        table = trimmed(*args)
        kept.append(table.num_rows)
        return table

    monkeypatch.setattr(SparkCluster, "trim_edges", counted)
    assert comparable(
        engine.explore(make_model(), model_factory=make_model, options=TWO_PARTITIONS)
    ) == comparable(reference.explore(make_model()))
    assert 2 <= kept[0] < 92, "of 92 protocol steps"


def test_spark_engine_matches_reference_engine_with_more_partitions_than_cores(
    session: Any,
) -> None:
    make_model = factory_for("hunt-lost-control")
    assert comparable(
        engine.explore(
            make_model(),
            model_factory=make_model,
            options=engine.SparkOptions(partitions=5),
        )
    ) == comparable(reference.explore(make_model()))


@pytest.mark.slow
@pytest.mark.parametrize("event", ["raises", "exits"])
def test_spark_engine_retries_a_failed_task(event: str, session: Any, tmp_path: Path) -> None:
    make_model, marker = factory_for("broker-migration"), tmp_path / "marker"

    # Nested so that it is pickled by value: executors cannot import this file.
    def fails_once() -> Model:
        if not marker.exists():
            marker.touch()
            if event == "exits":
                os._exit(1)
            raise OSError("a cable was pulled")
        return make_model()

    assert comparable(
        engine.explore(make_model(), model_factory=fails_once, options=TWO_PARTITIONS)
    ) == comparable(reference.explore(make_model()))
    assert marker.exists()


def test_persistent_spark_task_failure_is_reported_in_one_line(session: Any) -> None:
    def fails() -> Model:
        raise OSError("a cable was pulled")

    result = engine.explore(
        factory_for("crash-durable")(), model_factory=fails, options=TWO_PARTITIONS
    )
    assert result.stopped == "Spark: OSError: a cable was pulled"
    assert not result.complete


def test_interrupted_spark_search_resumes_from_last_bfs_level(session: Any, tmp_path: Path) -> None:
    make_model, expected, sent = (
        factory_for("hunt-lost-control"),
        compiled.explore(factory_for("hunt-lost-control")()),
        [],
    )

    def interrupt(progress: Any) -> None:
        if progress.depth >= 2 and not sent:
            sent.append(progress.depth)
            signal.raise_signal(signal.SIGINT)

    result = engine.explore(
        make_model(),
        model_factory=make_model,
        observe=interrupt,
        options=engine.SparkOptions(partitions=2, folder=tmp_path),
    )
    assert (result.interrupted, result.complete) == (True, False)
    assert sent[0] <= result.counts.depth < expected.counts.depth
    depths: list[int] = []
    resumed = engine.explore(
        make_model(),
        model_factory=make_model,
        observe=lambda progress: depths.append(progress.depth),
        options=engine.SparkOptions(partitions=2, folder=tmp_path, resume=True),
    )
    assert comparable(resumed) == comparable(expected)
    assert {*depths} == {*range(result.counts.depth, expected.counts.depth + 1)}, (
        "progress is reported for every level, however short"
    )


SET_MODEL = """
from dataclasses import dataclass
from roamcheck import Network, Inject

NAMES = frozenset({"ann", "bob", "cy", "di"})

@dataclass(frozen=True)
class Picker:
    left: frozenset = NAMES

    def receive(self, sender, message):
        return Picker(self.left - {next(iter(self.left))})

def keeps_cy(ann):
    return "cy" in ann.left

def pickers():
    nodes, tells = {name: Picker() for name in NAMES}, [Inject(name, NAMES) for name in NAMES]
    return Network(nodes, may=tells, at_most=2, when_quiescent=[keeps_cy], terminates=True)
"""


@pytest.mark.slow
def test_network_built_from_sets_matches_under_another_hash_seed(
    session: Any, tmp_path: Path
) -> None:
    (path := tmp_path / "pickers.py").write_text(SET_MODEL)
    assert comparable_result(check(path, engine="spark")) == comparable_result(check(path))


@pytest.mark.slow
def test_network_defined_in_a_function_runs_on_spark(session: Any) -> None:
    done = object()

    @dataclass(frozen=True)
    class Worker:
        status: object = None

        def receive(self, sender: str, message: str) -> Any:
            return Worker(done)

    network = Network(
        {"a": Worker()}, moves=[Inject("a", 1)], eventually_always=[lambda a: a.status is done]
    )
    assert comparable_result(check(network, engine="spark")) == comparable_result(check(network))


@pytest.mark.slow
def test_two_phase_commit_has_its_published_count_on_spark(session: Any) -> None:
    system = load(
        Path(__file__).parents[3] / "examples" / "two_phase_commit.py", params={"workers": 3}
    )
    result = check(system, engine="spark")
    assert result.stats.states == 288
    assert comparable_result(result) == comparable_result(check(system, reduce=False))


def test_folder_that_differs_on_the_executors_is_refused(
    session: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # the executors keep their working directory
    with pytest.raises(EngineSetupError, match="an executor cannot see or write to this folder"):
        check("figure-1a", engine="spark", checkpoint="/proc/self/cwd/search")


def test_pyspark_gateway_environment_variables_do_not_leak_to_subprocesses(session: Any) -> None:
    assert not {*GATEWAY_VARIABLES} & {*os.environ}


# ---- subprocesses --------------------------------------------------------------------------------


KILLED_SCENARIO = "child-above-parent"  # of its 12 levels, most come after the kill
CHECK_ARGS = (
    "check",
    KILLED_SCENARIO,
    "--engine",
    "spark",
    "--partitions",
    "2",
    "--json",
    "-",
    "--checkpoint",
    "search.d",
)
LOCAL_MASTER = ("--master", "local[2]")


def wait_for_result(process: subprocess.Popen[str]) -> dict[str, Any]:
    out, error = process.communicate(timeout=300)
    assert process.returncode == 1, error
    result: dict[str, Any] = json.loads(out)
    # Spark stores fingerprints, and leaves a scenario no memo tables to audit.
    by_engine = ("seconds", "engine", "collision_bound", "audit")
    return {name: value for name, value in result.items() if name not in by_engine}


def wait_for_depth(depth: int, folder: Path, process: subprocess.Popen[str]) -> None:
    deadline = time.monotonic() + 200
    while (
        not [*(folder / "frontier").glob(f"{depth:05}-*")]
        and process.poll() is None
        and time.monotonic() < deadline
    ):
        time.sleep(0.05)
    assert process.poll() is None, process.communicate()


@pytest.fixture(scope="module")
def local_result(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    return wait_for_result(
        start_command(
            "check",
            KILLED_SCENARIO,
            "--no-reduction",
            "--json",
            "-",
            cwd=tmp_path_factory.mktemp("plain"),
        )
    )


@pytest.mark.slow
def test_spark_search_resumes_after_driver_is_killed(
    local_result: dict[str, Any], tmp_path: Path
) -> None:
    process = start_command(*CHECK_ARGS, *LOCAL_MASTER, cwd=tmp_path)
    wait_for_depth(3, tmp_path / "search.d", process)
    process.send_signal(signal.SIGKILL)
    process.communicate()
    assert (
        wait_for_result(start_command(*CHECK_ARGS, *LOCAL_MASTER, "--resume", cwd=tmp_path))
        == local_result
    )
    assert [path.name for path in tmp_path.iterdir()] == ["search.d"]


@pytest.mark.slow
def test_spark_search_survives_killed_executor(
    standalone: StandaloneCluster, local_result: dict[str, Any], tmp_path: Path
) -> None:
    process = start_command(
        *CHECK_ARGS, "--master", standalone.master, *TWO_SLOT_EXECUTOR, cwd=tmp_path
    )
    wait_for_depth(3, tmp_path / "search.d", process)
    executors = standalone.executors()
    assert executors
    os.kill(executors[0], signal.SIGKILL)
    assert wait_for_result(process) == local_result


@pytest.mark.slow
def test_search_on_a_spark_cluster_requires_a_shared_folder(
    standalone: StandaloneCluster, tmp_path: Path
) -> None:
    process = start_command(
        "check",
        "figure-1a",
        "--engine",
        "spark",
        "--master",
        standalone.master,
        *TWO_SLOT_EXECUTOR,
        cwd=tmp_path,
    )
    _, error = process.communicate(timeout=300)
    assert "needs a folder that all executors can access; pass --checkpoint DIR" in error
    assert (process.returncode, [*tmp_path.iterdir()]) == (2, [])
