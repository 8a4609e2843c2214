"""Memory, files and checkpoints of the tabled engine: whatever it keeps where, and
however often it is ended, the answer is the same.
"""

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
from roamcheck.checker.engines import auto, dispatch, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled import memory, state_graph, store
from roamcheck.checker.engines.compiled.checkpoint import Checkpoint
from roamcheck.checker.engines.compiled.estimate import estimate_total_states
from roamcheck.checker.engines.compiled.manifest import CheckpointError
from roamcheck.checker.engines.compiled.memory import MemoryLimitTooLow, MemoryManager
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.verdict import Exploration, Unknown, Violated
from roamcheck.model.interface import (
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
from support.toys import counter, lossy_channel, never, ping_pong

PEERS = ideal_config(load_scenario("peers-b")).model()


def told(found: Exploration) -> tuple[Any, ...]:
    """All of an exploration but its time and what depends on the
    order in which tables were filled.
    """
    return (
        found.counts,
        found.verdicts,
        found.complete,
        found.steps_by_action,
        found.unfired,
        found.reductions,
        found.not_shortest,
    )


@pytest.fixture
def no_room(monkeypatch: pytest.MonkeyPatch) -> None:
    """Everything that can be moved to files is."""
    monkeypatch.setattr(MemoryManager, "room", property(lambda _: 0))


@pytest.mark.usefixtures("no_room")
@pytest.mark.parametrize("options", [{}, {"workers": 2}, {"wide": True}, {"reduce": True}], ids=str)
def test_the_answer_is_the_same_when_all_is_in_files(options: dict[str, Any]) -> None:
    assert told(compiled.explore(PEERS, max_memory=8 << 30, **options)) == told(
        compiled.explore(PEERS, **options)
    )


@pytest.mark.usefixtures("no_room")
@examples(40)
@given(random_models.models(), st.booleans())
@pytest.mark.integration
def test_random_models_in_files(model: Model, reduce: bool) -> None:
    assert told(compiled.explore(model, max_memory=8 << 30, reduce=reduce)) == told(
        compiled.explore(model, reduce=reduce)
    )


def test_too_little_memory_says_how_much_would_do() -> None:
    with pytest.raises(
        MemoryLimitTooLow,
        match=r"1 MiB is less than the search needs to start: give at least \d+ MiB",
    ):
        compiled.explore(PEERS, max_memory=1 << 20)


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("full", [0, 1, 6, None])
@pytest.mark.integration
def test_where_steps_lead_goes_to_a_file_when_it_is_much(
    monkeypatch: pytest.MonkeyPatch, workers: int, full: int | None
) -> None:
    """And stays in memory from the write on that finds no room, where memory is not limited."""
    want, written, write = told(compiled.explore(PEERS)), [], store.write

    def write_or_fail(file: Any, at: int, values: Any) -> None:
        if full is not None and len(written) >= full:
            raise store.StoreError("no room")
        written.append(len(values))
        write(file, at, values)

    monkeypatch.setattr(store, "write", write_or_fail)
    monkeypatch.setattr(memory, "MAX_RESIDENT_EDGE_BYTES", 0)
    monkeypatch.setattr(memory, "BATCH_ROWS", 1 << 8)
    monkeypatch.setattr(state_graph, "EDGE_BLOCK_SIZE", 1 << 10)
    assert told(compiled.explore(PEERS, workers=workers)) == want
    assert len(written) == full if full is not None else len(written) > 6


# ---- checkpoints ---------------------------------------------------------------------------------


def resumed(model: Model, folder: Path, depths: list[int], **options: Any) -> Exploration:
    """Stop at each of these depths, and go on from the checkpoint each time."""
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


@pytest.mark.parametrize("options", [{}, {"workers": 2}, {"wide": True}, {"reduce": True}], ids=str)
def test_a_search_goes_on_from_its_checkpoint(options: dict[str, Any], tmp_path: Path) -> None:
    assert told(resumed(PEERS, tmp_path, [0, 1, 7, 20], **options)) == told(
        compiled.explore(PEERS, **options)
    )


@examples(60)
@given(random_models.models(), st.booleans(), st.lists(st.integers(0, 8), max_size=3).map(sorted))
@pytest.mark.integration
def test_random_models_go_on_from_their_checkpoints(
    tmp_path_factory: pytest.TempPathFactory, model: Model, reduce: bool, depths: list[int]
) -> None:
    folder = tmp_path_factory.mktemp("checkpoint")
    assert told(resumed(model, folder, depths, reduce=reduce)) == told(
        compiled.explore(model, reduce=reduce)
    )


def test_a_search_that_has_ended_can_be_resumed(tmp_path: Path) -> None:
    for options in ({}, {"reduce": True}):
        folder = tmp_path / str(len(options))
        first = resumed(PEERS, folder, [], **options)
        assert told(resumed(PEERS, folder, [], **options)) == told(first)


def test_a_checkpoint_is_not_overwritten(tmp_path: Path) -> None:
    resumed(PEERS, tmp_path, [])
    with pytest.raises(CheckpointError, match="holds this checkpoint already; pass --resume"):
        compiled.explore(PEERS, checkpoint=Checkpoint(tmp_path, {"of": "it"}))


def test_a_checkpoint_of_something_else_is_refused(tmp_path: Path) -> None:
    resumed(PEERS, tmp_path, [3])
    with pytest.raises(CheckpointError, match='its of is "it", here it is "another"'):
        compiled.explore(PEERS, checkpoint=Checkpoint(tmp_path, {"of": "another"}, resume=True))


def test_a_checkpoint_of_another_model_under_the_same_name_is_refused(tmp_path: Path) -> None:
    resumed(counter(30), tmp_path, [9])
    with pytest.raises(CheckpointError, match="the steps that it holds lead elsewhere now"):
        resumed(lossy_channel(4, 2), tmp_path, [])


@pytest.mark.parametrize(
    "name", ["checkpoint.json", "parents.bin", "steps.bin", "degrees.bin", "edges.bin"]
)
@pytest.mark.parametrize("harm", ["flip", "cut"])
@pytest.mark.integration
def test_a_damaged_checkpoint_is_refused(name: str, harm: str, tmp_path: Path) -> None:
    resumed(PEERS, tmp_path, [20])
    path = tmp_path / name
    data = bytearray(path.read_bytes())
    data[len(data) // 3] ^= 4
    path.write_bytes(bytes(data) if harm == "flip" else bytes(data[: len(data) // 2]))
    with pytest.raises(CheckpointError, match=rf"{name}: damaged; begin anew in another folder"):
        resumed(PEERS, tmp_path, [])


def test_what_the_files_hold_beyond_the_manifest_is_ignored(tmp_path: Path) -> None:
    resumed(PEERS, tmp_path, [12])
    shutil.copy(tmp_path / "checkpoint.json", tmp_path / "kept")
    resumed(PEERS, tmp_path, [20])
    (tmp_path / "kept").replace(tmp_path / "checkpoint.json")
    assert told(resumed(PEERS, tmp_path, [])) == told(compiled.explore(PEERS))


def check(*arguments: str, cwd: Path, **options: Any) -> subprocess.CompletedProcess[str]:
    """The command line."""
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


@pytest.mark.integration
def test_a_killed_search_is_resumed(tmp_path: Path) -> None:
    words = [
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
        [sys.executable, "-c", KILLED, "roamcheck", "check", *words],
        cwd=tmp_path,
        capture_output=True,
        check=False,
    )
    assert killed.returncode == -signal.SIGKILL, killed.stderr
    ran = check(*words, "--resume", cwd=tmp_path)
    assert ran.returncode == 1, ran.stderr
    record = json.loads((tmp_path / "verdict.json").read_text())
    assert (record["complete"], record["states"], record["transitions"], record["depth"]) == (
        True,
        88_389,
        377_508,
        36,
    )


def test_what_other_sources_have_found_is_not_trusted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def about() -> dict[str, Any]:
        system = load("figure-1a", world="ideal")
        return system.with_model(lambda model: dispatch.checkpoint_inputs(system, model, False, 64))

    now = about()
    monkeypatch.setattr(dispatch, "version", lambda: "0.1.0, sources 0123")
    compiled.explore(PEERS, max_depth=3, checkpoint=Checkpoint(tmp_path, about()))
    compiled.explore(PEERS, max_depth=1, checkpoint=Checkpoint(tmp_path, now, resume=True))
    assert "sources 0123" in (tmp_path / "previous-1" / "checkpoint.json").read_text()


@pytest.mark.integration
def test_a_full_disk_ends_the_search_with_what_was_found(tmp_path: Path) -> None:
    def little_disk() -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (200_000, 200_000))

    words = ["peers-c", "--no-reduction", "--tell", "none", "--json", "-", "--checkpoint", "here"]
    ran = check(*words, cwd=tmp_path, preexec_fn=little_disk)
    record = json.loads(ran.stdout)
    assert (ran.returncode, record["complete"]) == (1, False)
    assert record["properties"]["well-formed"]["verdict"] == "holds-within"
    assert ".bin: File too large; --resume continues from the last level" in ran.stderr
    assert json.loads(check(*words, "--resume", cwd=tmp_path).stdout)["states"] == 88_389


@pytest.mark.parametrize(
    ("words", "said"),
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
            "Not a directory; name a folder that can be written to",
        ),
    ],
)
@pytest.mark.integration
def test_bad_input_is_one_line(words: list[str], said: str, tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    ran = check(*words, cwd=tmp_path)
    assert (ran.returncode, ran.stdout, len(ran.stderr.splitlines())) == (2, "", 1)
    assert said in ran.stderr
    assert not (tmp_path / "here").exists()


# ---- and besides ---------------------------------------------------------------------------------


def test_a_guess_at_the_number_of_states_comes_near_once_levels_shrink() -> None:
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
    guess = estimate_total_states(sizes[:14])
    assert guess is not None
    assert 0.8 < guess / sum(sizes) < 1.25


class Forgetful:
    """A step that remembers how often it was asked."""

    def __init__(self, act: Any) -> None:
        self.act, self.asked = act, 0

    def __call__(self, at: Any) -> Any:
        self.asked += 1
        return self.act(at) if self.asked % 3 else Disabled("forgotten")


def test_debug_mode_finds_a_step_that_is_not_pure() -> None:
    model = ideal_config(load_scenario("figure-1b")).model()
    number = next(
        k
        for k, step in enumerate(model.steps)
        if step.action == "deliver" and k not in compiled.explore(model).unfired
    )
    steps = list(model.steps)
    steps[number] = replace(steps[number], act=Forgetful(steps[number].act))
    found = compiled.explore(replace(model, steps=tuple(steps)), debug=True)
    assert found.failed is not None
    assert found.failed.step.action == "deliver"
    assert all(isinstance(verdict, Unknown | Violated) for verdict in found.verdicts.values())


def test_a_claim_that_raises_ends_the_search_and_is_named() -> None:
    spend = Step(
        "spend",
        (),
        StepKind.ENVIRONMENT,
        lambda at: None,
        Footprint(reads=(1,)),
        cost=(0, lambda left: left // 0),
    )
    layout = Layout((SlotSpec("left"), SlotSpec("at")))
    model = Model("toy", layout, ((3, 0),), (spend,), (), lambda slot, value: True)
    for found in (compiled.explore(model), reference.explore(model), auto.explore(model)):
        assert "spend() raised ZeroDivisionError" in str(found.failed)
        assert not found.complete


def test_debug_mode_finds_nothing_where_nothing_is() -> None:
    endless = never("endless", 0, lambda value: False, PropertyKind.RUN)
    for model in (
        ideal_config(load_scenario("figure-1b")).model(),
        ping_pong(endless),
        counter(30),
    ):
        assert told(compiled.explore(model, debug=True)) == told(compiled.explore(model))
