"""Spilling to disk, checkpoints and debug mode leave the compiled engine's results unchanged."""

from __future__ import annotations

import json
import resource
import shutil
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import load
from roamcheck.checker.core import checkpoints
from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled import memory, state_graph
from roamcheck.checker.engines.compiled.checkpoint import Checkpoint
from roamcheck.checker.engines.compiled.estimate import estimate_total_states
from roamcheck.checker.engines.compiled.memory import MemoryManager
from roamcheck.checker.engines.compiled.storage import store
from roamcheck.checker.engines.compiled.storage.manifest import CheckpointError
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.support.system_memory import MemoryLimitTooLow
from roamcheck.checker.verdicts.verdict import Exploration, Unknown, Violated
from roamcheck.model.interface import (
    SCENARIO_SEMANTICS,
    Disabled,
    Footprint,
    Layout,
    Model,
    PropertyKind,
    SlotSpec,
    Step,
    StepKind,
)
from support import random_models
from support.ideal_world import ideal_config
from support.profiles import examples
from support.tables import sample
from support.toys import counter, lossy_channel, never, ping_pong

PEERS = ideal_config(load_scenario("peers-b")).model()


def summary(result: Exploration) -> tuple[Any, ...]:
    """Return the parts of a result that depend on neither timing nor memoization order."""
    return (
        result.counts,
        result.verdicts,
        result.complete,
        result.steps_by_action,
        result.unfired,
        result.reductions,
        result.not_shortest,
    )


@pytest.fixture
def spill_everything(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(MemoryManager, "movable_budget", property(lambda _: 0))


@pytest.mark.usefixtures("spill_everything")
@pytest.mark.parametrize(
    "options",
    sample([{}, {"workers": 2}, {"fingerprint_bits": 128}, {"reduce": True}], rows=2),
    ids=str,
)
def test_spilling_to_disk_does_not_change_the_search_result(options: dict[str, Any]) -> None:
    assert summary(compiled.explore(PEERS, max_memory=8 << 30, **options)) == summary(
        compiled.explore(PEERS, **options)
    )


@pytest.mark.usefixtures("spill_everything")
@examples(40)
@given(random_models.models(), st.booleans())
def test_spilling_to_disk_does_not_change_results_of_random_models(
    model: Model, reduce: bool
) -> None:
    assert summary(compiled.explore(model, max_memory=8 << 30, reduce=reduce)) == summary(
        compiled.explore(model, reduce=reduce)
    )


def test_too_low_memory_limit_reports_the_minimum() -> None:
    with pytest.raises(
        MemoryLimitTooLow,
        match=r"1 MiB is less than the search needs to start; allow at least \d+ MiB",
    ):
        compiled.explore(PEERS, max_memory=1 << 20)


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("full", sample([0, 1, 6, None], rows=3))
def test_large_edge_logs_spill_to_disk(
    monkeypatch: pytest.MonkeyPatch, workers: int, full: int | None
) -> None:
    """Without a memory limit, they stay in memory once the disk is full."""
    want, written, write = summary(compiled.explore(PEERS)), [], store.write

    def write_or_fail(file: Any, offset: int, values: Any) -> None:
        if full is not None and len(written) >= full:
            raise store.StoreError("disk full")
        written.append(len(values))
        write(file, offset, values)

    monkeypatch.setattr(store, "write", write_or_fail)
    monkeypatch.setattr(memory, "MAX_RESIDENT_EDGE_BYTES", 0)
    monkeypatch.setattr(memory, "BATCH_ROWS", 1 << 8)
    monkeypatch.setattr(state_graph, "EDGE_BLOCK_SIZE", 1 << 10)
    assert summary(compiled.explore(PEERS, workers=workers)) == want
    assert len(written) == full if full is not None else len(written) > 6


# ---- checkpoints ---------------------------------------------------------------------------------


def explore_with_resumes(
    model: Model, folder: Path, depths: list[int], **options: Any
) -> Exploration:
    """Stop at each of `depths` and resume from the checkpoint; return the final result."""
    for depth in depths:
        compiled.explore(
            model,
            max_depth=depth,
            checkpoint=Checkpoint(folder, {"of": "it"}, resume=True),
            **options,
        )
    return compiled.explore(
        model, checkpoint=Checkpoint(folder, {"of": "it"}, resume=True), **options
    )


@pytest.mark.parametrize(
    "options",
    sample([{}, {"workers": 2}, {"fingerprint_bits": 128}, {"reduce": True}], rows=2),
    ids=str,
)
def test_resumed_search_matches_uninterrupted_search(
    options: dict[str, Any], tmp_path: Path
) -> None:
    assert summary(explore_with_resumes(PEERS, tmp_path, [0, 1, 7, 20], **options)) == summary(
        compiled.explore(PEERS, **options)
    )


@examples(60)
@given(random_models.models(), st.booleans(), st.lists(st.integers(0, 8), max_size=3).map(sorted))
def test_random_models_resume_from_a_checkpoint_to_the_same_result(
    tmp_path_factory: pytest.TempPathFactory, model: Model, reduce: bool, depths: list[int]
) -> None:
    folder = tmp_path_factory.mktemp("checkpoint")
    assert summary(explore_with_resumes(model, folder, depths, reduce=reduce)) == summary(
        compiled.explore(model, reduce=reduce)
    )


def test_a_search_that_has_ended_can_be_resumed(tmp_path: Path) -> None:
    for options in ({}, {"reduce": True}):
        folder = tmp_path / str(len(options))
        first = explore_with_resumes(PEERS, folder, [], **options)
        assert summary(explore_with_resumes(PEERS, folder, [], **options)) == summary(first)


def test_new_search_does_not_overwrite_an_existing_checkpoint(tmp_path: Path) -> None:
    explore_with_resumes(PEERS, tmp_path, [])
    with pytest.raises(CheckpointError, match="holds this checkpoint already; pass --resume"):
        compiled.explore(PEERS, checkpoint=Checkpoint(tmp_path, {"of": "it"}))


def test_checkpoint_with_different_inputs_is_refused(tmp_path: Path) -> None:
    explore_with_resumes(PEERS, tmp_path, [3])
    with pytest.raises(CheckpointError, match='its of is "it", here it is "another"'):
        compiled.explore(PEERS, checkpoint=Checkpoint(tmp_path, {"of": "another"}, resume=True))


def test_a_checkpoint_of_another_model_under_the_same_name_is_refused(tmp_path: Path) -> None:
    explore_with_resumes(counter(30), tmp_path, [9])
    with pytest.raises(CheckpointError, match="no longer reach the same states"):
        explore_with_resumes(lossy_channel(4, 2), tmp_path, [])


@pytest.mark.parametrize(
    "name",
    sample(["checkpoint.json", "parents.bin", "steps.bin", "degrees.bin", "edges.bin"], rows=4),
)
@pytest.mark.parametrize("damage", ["flip", "cut"])
def test_a_damaged_checkpoint_is_refused(name: str, damage: str, tmp_path: Path) -> None:
    explore_with_resumes(PEERS, tmp_path, [20])
    path = tmp_path / name
    data = bytearray(path.read_bytes())
    data[len(data) // 3] ^= 4
    path.write_bytes(bytes(data) if damage == "flip" else bytes(data[: len(data) // 2]))
    with pytest.raises(CheckpointError, match=rf"{name}: damaged; start again in another folder"):
        explore_with_resumes(PEERS, tmp_path, [])


def test_resume_ignores_log_entries_written_after_the_last_checkpoint(tmp_path: Path) -> None:
    explore_with_resumes(PEERS, tmp_path, [12])
    shutil.copy(tmp_path / "checkpoint.json", tmp_path / "kept")
    explore_with_resumes(PEERS, tmp_path, [20])
    (tmp_path / "kept").replace(tmp_path / "checkpoint.json")
    assert summary(explore_with_resumes(PEERS, tmp_path, [])) == summary(compiled.explore(PEERS))


def run_check(*arguments: str, cwd: Path, **options: Any) -> subprocess.CompletedProcess[str]:
    """Run `roamcheck check` in a subprocess."""
    return subprocess.run(
        [sys.executable, "-m", "roamcheck", "check", *arguments],
        cwd=cwd,
        capture_output=True,
        text=True,
        check=False,
        **options,
    )


KILLED = """
import os, signal, sys
from roamcheck.app.cli import main
from roamcheck.checker.engines.compiled.checkpoint import Checkpoint

def save_or_die(self, search, save=Checkpoint.save):
    save(self, search)
    if len(search.levels) > 8:
        os.kill(os.getpid(), signal.SIGKILL)

Checkpoint.save, sys.argv = save_or_die, sys.argv[1:]
main()
"""


def test_a_killed_search_is_resumed(tmp_path: Path) -> None:
    arguments = [
        "peers-c",
        "--no-reduction",
        "--tell",
        "none",
        "--json",
        "verdict.json",
        "--checkpoint",
        "here",
    ]
    killed = subprocess.run(
        [sys.executable, "-c", KILLED, "roamcheck", "check", *arguments],
        cwd=tmp_path,
        capture_output=True,
        check=False,
    )
    assert killed.returncode == -signal.SIGKILL, killed.stderr
    process = run_check(*arguments, "--resume", cwd=tmp_path)
    assert process.returncode == 1, process.stderr
    record = json.loads((tmp_path / "verdict.json").read_text())
    assert (record["complete"], record["states"], record["transitions"], record["depth"]) == (
        True,
        88_497,
        378_111,
        36,
    )


def test_checkpoint_from_another_release_is_archived(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def inputs() -> dict[str, Any]:
        system = load("figure-1a", world="ideal")
        return system.with_model(
            lambda model: checkpoints.checkpoint_inputs(system.builder(), model, False, 64)
        )

    now = inputs()
    monkeypatch.setattr(checkpoints, "version", lambda: "0.1.0, sources 0123")
    compiled.explore(PEERS, max_depth=3, checkpoint=Checkpoint(tmp_path, inputs()))
    compiled.explore(PEERS, max_depth=1, checkpoint=Checkpoint(tmp_path, now, resume=True))
    assert "sources 0123" in (tmp_path / "previous-1" / "checkpoint.json").read_text()


@pytest.mark.slow
def test_full_disk_stops_the_search_with_partial_results(tmp_path: Path) -> None:
    def limit_file_size() -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (200_000, 200_000))

    arguments = [
        "peers-c",
        "--no-reduction",
        "--tell",
        "none",
        "--json",
        "-",
        "--checkpoint",
        "here",
    ]
    process = run_check(*arguments, cwd=tmp_path, preexec_fn=limit_file_size)
    record = json.loads(process.stdout)
    assert (process.returncode, record["complete"]) == (1, False)
    assert record["properties"]["well-formed"]["verdict"] == "holds-within"
    assert ".bin: File too large; --resume continues from the last level" in process.stderr
    assert json.loads(run_check(*arguments, "--resume", cwd=tmp_path).stdout)["states"] == 88_497


@pytest.mark.parametrize(
    ("arguments", "message"),
    sample(
        [
            (["peers-b", "--resume"], "--resume needs a folder: name it with --checkpoint DIR"),
            (["peers-b", "peers-c", "--checkpoint", "here"], "--checkpoint needs a single MODEL"),
            (
                ["peers-b", "--checkpoint", "here", "--engine", "reference"],
                "--checkpoint is an option of --engine tabled",
            ),
            (
                ["peers-b", "--debug", "--engine", "reference"],
                "--debug is an option of --engine tabled",
            ),
            (["peers-b", "--max-memory", "12"], "expected a size such as 4G or 800M, got '12'"),
            (["peers-b", "--max-memory", "10M"], "10 MiB is less than the search needs to start"),
            (
                ["peers-b", "--checkpoint", "file/here"],
                "Not a directory; pass a writable folder to --checkpoint",
            ),
        ],
        rows=3,
    ),
)
def test_invalid_storage_options_exit_with_a_one_line_error(
    arguments: list[str], message: str, tmp_path: Path
) -> None:
    (tmp_path / "file").touch()
    process = run_check(*arguments, cwd=tmp_path)
    assert (process.returncode, process.stdout, len(process.stderr.splitlines())) == (2, "", 1)
    assert message in process.stderr
    assert not (tmp_path / "here").exists()


# ---- estimates and debug mode --------------------------------------------------------------------


def test_estimate_of_total_states_is_close_once_bfs_levels_shrink() -> None:
    sizes = [
        1,
        3,
        8,
        20,
        50,
        110,
        220,
        400,
        650,
        930,
        1180,
        1320,
        1300,
        1130,
        870,
        590,
        350,
        180,
        80,
        30,
        9,
        2,
    ]
    assert estimate_total_states(sizes[:6]) is None
    assert estimate_total_states([2**k for k in range(12)]) is None
    assert estimate_total_states([int(1000 * 2 ** (k - k * k / 130)) for k in range(12)]) is None
    estimate = estimate_total_states(sizes[:14])
    assert estimate is not None
    assert 0.8 < estimate / sum(sizes) < 1.25


class ImpureAction:
    """Wraps a step's function and disables it on every third call."""

    def __init__(self, act: Any) -> None:
        self.act, self.calls = act, 0

    def __call__(self, context: Any) -> Any:
        self.calls += 1
        return self.act(context) if self.calls % 3 else Disabled("forgotten")


def test_debug_mode_finds_a_step_that_is_not_pure() -> None:
    model = ideal_config(load_scenario("figure-1b")).model()
    number = next(
        k
        for k, step in enumerate(model.steps)
        if step.action == "deliver" and k not in compiled.explore(model).unfired
    )
    steps = list(model.steps)
    steps[number] = replace(steps[number], act=ImpureAction(steps[number].act))
    result = compiled.explore(replace(model, steps=tuple(steps)), debug=True)
    assert result.failed is not None
    assert result.failed.step.action == "deliver"
    assert all(isinstance(verdict, Unknown | Violated) for verdict in result.verdicts.values())


def test_exception_while_computing_a_steps_budget_cost_is_reported_as_a_failed_step() -> None:
    spend = Step(
        "spend",
        (),
        StepKind.ENVIRONMENT,
        lambda context: None,
        Footprint(reads=(1,)),
        cost=(0, lambda left: left // 0),
    )
    layout = Layout((SlotSpec("left"), SlotSpec("at")))
    model = Model(
        "toy",
        layout,
        ((3, 0),),
        (spend,),
        (),
        lambda slot, value: True,
        semantics=SCENARIO_SEMANTICS,
    )
    for result in (compiled.explore(model), reference.explore(model), auto.explore(model)):
        assert "spend() raised ZeroDivisionError" in str(result.failed)
        assert not result.complete


def test_debug_mode_accepts_correct_models() -> None:
    endless = never("endless", 0, lambda value: False, PropertyKind.RUN)
    for model in (
        ideal_config(load_scenario("figure-1b")).model(),
        ping_pong(endless),
        counter(30),
    ):
        assert summary(compiled.explore(model, debug=True)) == summary(compiled.explore(model))
