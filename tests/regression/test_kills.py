"""Whenever a search is killed and however often, it ends with the undisturbed answer."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable
from multiprocessing import get_context
from pathlib import Path
from random import Random
from typing import Any

import pytest

from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled.checkpoint import Checkpoint
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.verdict import Exploration
from support import local_cluster
from support.ideal_world import ideal_config
from support.sweeps import small_jobs, stable_rows, sweep_into

KILLS = 67  # of each kind: 200 together


def told(found: Exploration) -> tuple[Any, ...]:
    return found.counts, found.verdicts, found.complete


def tabled(folder: Path) -> Any:
    model = ideal_config(load_scenario("peers-b")).model()
    return told(compiled.explore(model, checkpoint=Checkpoint(folder, {}, resume=True)))


def distributed(folder: Path) -> Any:
    model = ideal_config(load_scenario("free-star")).model()
    return told(local_cluster.explore(model, folder, resume=True))


def sweep(folder: Path) -> Any:
    return stable_rows(sweep_into(folder, small_jobs(("figure-1b",)), resume=True))


def killed(search: Callable[[Path], Any], folder: Path, after: float) -> bool:
    """Whether the search was killed, or had ended before."""
    child = get_context("fork").Process(target=search, args=(folder,))
    child.start()
    child.join(after)
    child.kill()
    child.join()
    assert child.exitcode in (0, -signal.SIGKILL), "it failed by itself"
    return child.exitcode != 0


@pytest.mark.slow
@pytest.mark.parametrize("search", [tabled, distributed, sweep])
def test_kills_never_change_the_answer(search, tmp_path):
    want = search(tmp_path / "first")  # loads what the others need
    began, random, kills, number = time.monotonic(), Random(0), 0, 0
    assert not killed(search, tmp_path / "calm", after=300)
    seconds = time.monotonic() - began
    while kills < KILLS:
        number += 1
        while killed(search, tmp_path / str(number), random.uniform(0, 1.5 * seconds)):
            kills += 1
        assert search(tmp_path / str(number)) == want
