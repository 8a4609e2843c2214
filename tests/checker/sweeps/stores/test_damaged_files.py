"""A sweep does not pass if a file of its rows is damaged after the sweep has counted them."""

import json
import os
from pathlib import Path

import pyarrow as pa
import pytest

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.plans.sweep import run_sweep
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores import parquet
from roamcheck.checker.sweeps.stores.storage import LocalStore, RemoteStore
from support.commands import roamcheck
from support.sweeps import seeded_plan

SWEEP = "sweep client-to-fresh-partition --strict --out d --master none --json out.json"
DAMAGE = {
    "emptied": lambda path: os.truncate(path, 0),
    "truncated": lambda path: os.truncate(path, path.stat().st_size // 2),
    "deleted": Path.unlink,
}


@pytest.fixture(scope="module")
def session():
    with sweep_session("local[1]") as started:
        yield started


def damage_after_a_stage(patch, kind, folder, how):
    """Damage the largest file once, when a stage's rows have been counted."""
    tidy = kind.tidy

    def tidy_and_damage(store):
        store.stored()
        tidy(store)
        patch.setattr(kind, "tidy", tidy)
        DAMAGE[how](max(folder.glob("jobs/part-*"), key=os.path.getsize))

    patch.setattr(kind, "tidy", tidy_and_damage)


@pytest.mark.parametrize("resume", [[], ["--resume"]])
@pytest.mark.parametrize("how", DAMAGE)
def test_the_command_is_undecided_and_its_advice_works(how, resume, tmp_path, monkeypatch):
    if resume:
        assert roamcheck(*SWEEP.split(), cwd=tmp_path).returncode == 0
    damage_after_a_stage(monkeypatch, LocalStore, tmp_path / "d", how)
    done = roamcheck(*SWEEP.split(), *resume, cwd=tmp_path)
    assert done.returncode == json.loads((tmp_path / "out.json").read_text())["exit_code"] == 3
    assert "PASSED" not in done.stdout
    for path in tmp_path.glob("d/jobs/part-*"):
        if path.name in done.stderr:
            path.unlink()
    assert roamcheck(*SWEEP.split(), "--resume", cwd=tmp_path).returncode == 0


@pytest.mark.parametrize("is_remote", [False, True])
@pytest.mark.parametrize("how", DAMAGE)
def test_a_file_that_spark_has_written(how, is_remote, session, tmp_path, monkeypatch):
    store = RemoteStore(tmp_path.as_uri(), session) if is_remote else LocalStore(tmp_path, session)
    damage_after_a_stage(monkeypatch, type(store), tmp_path, how)
    with pytest.raises(FileError, match=r"damaged|deleted|Parquet|Checksum"):
        run_sweep(seeded_plan(range(0)), store)


def test_a_file_is_on_the_disk_before_it_gets_its_name(tmp_path, monkeypatch):
    path = tmp_path / "rows"
    seen = []
    monkeypatch.setattr(os, "fsync", lambda fd: seen.append((os.fstat(fd).st_size, path.exists())))
    parquet.write_table(path, pa.table({"a": [1]}))
    assert seen == [(path.stat().st_size, False)]
