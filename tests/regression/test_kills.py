"""A search that is killed at random times and resumed gives the uninterrupted result."""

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
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Exploration
from support import local_cluster
from support.ideal_world import ideal_config
from support.sweeps import small_plan, stable_rows, sweep_into

KILLS = 4  # per kind of search


def summary(result: Exploration) -> tuple[Any, ...]:
    return result.counts, result.verdicts, result.complete


def tabled(folder: Path) -> Any:
    model = ideal_config(load_scenario("free-chain-4")).model()
    return summary(compiled.explore(model, checkpoint=Checkpoint(folder, {}, resume=True)))


def distributed(folder: Path) -> Any:
    model = ideal_config(load_scenario("child-above-parent")).model()
    return summary(local_cluster.explore(model, folder, resume=True))


def sweep(folder: Path) -> Any:
    return stable_rows(sweep_into(folder, small_plan(("broker-migration",)), resume=True))


def run_and_kill(search: Callable[[Path], Any], folder: Path, after: float) -> bool:
    """Kill a forked search after `after` seconds; return whether it was still running."""
    child = get_context("fork").Process(target=search, args=(folder,))
    child.start()
    child.join(after)
    child.kill()
    child.join()
    assert child.exitcode in (0, -signal.SIGKILL), "the search crashed before it was killed"
    return child.exitcode != 0


@pytest.mark.parametrize("search", [tabled, distributed, sweep])
def test_randomly_killed_and_resumed_search_gives_the_same_result(search, tmp_path):
    expected = search(tmp_path / "first")  # also loads the kernels for the forked children
    began, random, kills, attempt = time.monotonic(), Random(0), 0, 0
    assert not run_and_kill(search, tmp_path / "calm", after=300)
    seconds = time.monotonic() - began
    while kills < KILLS:
        attempt += 1
        for _ in range(2):  # the second kill hits a resumed search
            kills += run_and_kill(search, tmp_path / str(attempt), random.uniform(0, seconds))
        assert search(tmp_path / str(attempt)) == expected
