"""A checkpoint or sweep folder serves one run at a time."""

import os

import pytest

from roamcheck import UsageError, check
from roamcheck.checker.support.storage import locks
from roamcheck.checker.support.storage.locks import exclusive
from roamcheck.checker.sweeps.plans.sweep import run_sweep
from roamcheck.checker.sweeps.stores.storage import LocalStore
from support.sweeps import SCENARIOS, small_plan, stable_rows

pytest.importorskip("fcntl")
IN_USE = "is in use by another run"


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch):
    monkeypatch.setattr(locks, "RETRY_SECONDS", 0)


def test_a_lock_that_is_about_to_be_released_is_waited_for(tmp_path, monkeypatch):
    held = [locks.lock(tmp_path)]
    monkeypatch.setattr(locks.time, "sleep", lambda _: os.close(held.pop()))
    with exclusive(tmp_path):
        assert not held


def test_a_checkpoint_in_use_is_refused_and_later_resumes(tmp_path):
    check(SCENARIOS[0], checkpoint=tmp_path, max_states=5)
    saved = {file: file.read_bytes() for file in tmp_path.iterdir()}
    with exclusive(tmp_path), pytest.raises(UsageError, match=IN_USE):
        check(SCENARIOS[0], checkpoint=tmp_path, resume=True)
    assert {file: file.read_bytes() for file in tmp_path.iterdir()} == saved
    resumed = check(SCENARIOS[0], checkpoint=tmp_path, resume=True)
    assert resumed.exit_code == check(SCENARIOS[0]).exit_code


def test_a_running_sweep_keeps_a_second_one_out(tmp_path):
    plan = small_plan(SCENARIOS[:1])
    refusals = []

    def start_second(_):
        with pytest.raises(UsageError, match=IN_USE) as raised:
            run_sweep(plan, LocalStore(tmp_path), resume=True)
        refusals.append(raised.value)

    run_sweep(plan, LocalStore(tmp_path), on_progress=start_second)
    assert refusals
    rows = stable_rows(tmp_path)
    run_sweep(plan, LocalStore(tmp_path), resume=True)
    assert stable_rows(tmp_path) == rows


def test_an_error_releases_the_lock(tmp_path):
    with pytest.raises(KeyError), exclusive(tmp_path / "new"):
        raise KeyError
    with exclusive(tmp_path / "new"):
        assert (tmp_path / "new").is_dir()
