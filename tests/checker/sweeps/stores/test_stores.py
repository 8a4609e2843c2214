"""Output locations, resuming, and sweeps of Python models, all without Spark."""

import json
import re
import shutil
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest

from roamcheck import UsageError, replay, sweep
from roamcheck.checker.sweeps.jobs import Job, signature
from roamcheck.checker.sweeps.plans.grid import expand_values
from roamcheck.checker.sweeps.runners.pipeline import run_jobs
from roamcheck.checker.sweeps.schema import BOOKKEEPING, JOBS, VIOLATIONS
from roamcheck.checker.sweeps.stores.storage import LocalStore, parse_location
from support.commands import roamcheck
from support.stored import snapshot
from support.sweeps import make_chunks, stable_rows

ROOT = Path(__file__).parents[4]
CAFE = ROOT / "examples" / "cafe.py"


def sweep_cafe(out, *args, **options):
    return roamcheck("sweep", CAFE, "--master=none", "--out", out, *args, **options)


@pytest.mark.parametrize(
    ("out", "location"),
    [
        ("file:///a/b%20c", Path("/a/b c")),
        ("FILE:/a", Path("/a")),
        ("file://localhost/a", Path("/a")),
        ("/a/run:1", Path("/a/run:1")),
        ("madeup://host/a/", "madeup://host/a"),
        ("madeup:/a", "madeup:/a"),
    ],
)
def test_location_is_a_local_path_or_a_uri(out, location):
    assert parse_location(out) == location


@pytest.mark.parametrize("out", ["file://relative/a", "file://", "madeup://", "madeup:///a"])
def test_unusable_uri_is_refused_and_creates_nothing(out, tmp_path):
    result = sweep_cafe(out, cwd=tmp_path)
    assert (result.returncode, result.stderr.count("\n")) == (2, 1)
    assert not [*tmp_path.iterdir()]


def test_users_files_survive_failed_and_resumed_sweeps(tmp_path):
    (tmp_path / "notes").write_text("mine")
    assert sweep_cafe(tmp_path, "--master=lokal").returncode == 2
    assert [path.name for path in tmp_path.iterdir()] == ["notes"]
    assert sweep_cafe(tmp_path.as_uri()).returncode == 1
    for name in ("jobs/.mine.parquet.1", "jobs/notes", "violations/mine.parquet"):
        (tmp_path / name).write_text("mine")
    before = snapshot(tmp_path)
    assert sweep_cafe(tmp_path, "--resume").returncode == 1
    assert snapshot(tmp_path) == before


def test_folder_with_a_foreign_table_is_refused(tmp_path):
    (tmp_path / "jobs").mkdir()
    assert "has an entry named jobs" in sweep_cafe(tmp_path, "--resume").stderr
    assert [path.name for path in tmp_path.iterdir()] == ["jobs"]


def test_resume_retries_errors_and_keeps_one_row_for_each_job(tmp_path):
    store = LocalStore(tmp_path, schema=pa.schema([*BOOKKEEPING, ("text", pa.string())]))
    jobs = [Job("a", 0, None), Job("b", 1, None)]
    calls = tmp_path / "calls"

    def execute(job):
        with calls.open("a") as file:  # jobs run in another process
            file.write(job.key)
        if job.key == "b" and job.attempt < 3:
            raise ValueError("not yet")
        return {"text": "caf\udce9"}

    run_jobs(store, jobs, execute)
    (path,) = store.files()
    shutil.copy(path, path.with_name(f"part-{'0' * 36}.parquet"))  # as a repeated task would
    assert [row["error"] for row in store.rows()] == [None, "roamcheck failed: ValueError: not yet"]
    for _ in range(3):
        run_jobs(store, jobs, execute)
    assert calls.read_text() == "abbb"
    assert [row["text"] for row in stable_rows(store)["jobs"]] == ["caf\\udce9"] * 2


def test_random_search_of_a_network_stores_a_replayable_trace(tmp_path):
    result = sweep_cafe(tmp_path, "--set=losses=1", "--max-states=3", "--seeds=2", "--examples=30")
    assert result.returncode == 1
    assert "violated 5 (seed 0)" in result.stdout
    tables = stable_rows(tmp_path)
    outcomes = [(row["seed"], row["outcome"]) for row in tables["jobs"]]
    assert outcomes == [(None, "undecided"), (0, "violated"), (1, "violated")]
    record = json.loads((tmp_path / "grid.jsonl").read_text())
    assert [search["seed"] for search in record["searches"]] == [0, 1]
    violation = tables["violations"][0]
    (tmp_path / "trace.jsonl").write_text(violation["trace"])
    assert replay(tmp_path / "trace.jsonl", CAFE).length == violation["length"]


def test_resume_with_other_values_keeps_earlier_rows_and_prints_the_requested_ones(tmp_path):
    sweep_cafe(tmp_path, "--set=losses=2,1")
    result = sweep_cafe(tmp_path, "--set=losses=-1,0,1,1", "--resume", "--json=-")
    records = map(json.loads, result.stdout.splitlines())
    assert [(r["set"]["losses"], r["exit_code"]) for r in records] == [
        ("-1", 2),
        ("0", 1),
        ("1", 1),
    ]
    numbers = {row["params"]["losses"]: row["number"] for row in stable_rows(tmp_path)["jobs"]}
    assert numbers == {"2": 0, "1": 1, "-1": 2, "0": 3}
    assert len((tmp_path / "grid.jsonl").read_text().splitlines()) == 4


def test_few_jobs_get_a_task_each():
    assert [*map(len, make_chunks([Job(str(n), n, None) for n in range(12)], 6))] == [1] * 12


def test_python_values_keep_their_types_as_parameters():
    combinations = expand_values({"a": ["x", "1", "true", 1, np.int64(2), (1, 2)], "b": "one"})
    assert [each["a"] for each in combinations] == ["x", "'1'", "'true'", "1", "2", "(1, 2)"]
    assert {combination["b"] for combination in combinations} == {"one"}


@pytest.mark.parametrize(
    ("target", "keywords", "message"),
    [
        (CAFE, {"params": {"losses": []}}, "losses must have from 1"),
        (CAFE, {"params": {"losses": [object()]}}, "must be a Python literal"),
        (CAFE, {"params": {"loses": [1]}}, "no parameter 'loses'"),
        (CAFE, {"params": [1]}, "params must map"),
        (CAFE, {"seeds": ["a"]}, "a seed must be"),
        (CAFE, {"seeds": 10**30}, "at most"),
        (CAFE, {"properties": "twice"}, "unknown property"),
        (CAFE, {"resume": True}, "resume needs a folder"),
        (CAFE, {"spark": "local"}, "expected a SparkSession"),
        ("figure-1b", {"params": {"n": [1]}}, "a parameter of a scenario must be one of"),
    ],
)
def test_sweep_function_refuses_bad_arguments(target, keywords, message):
    with pytest.raises(UsageError, match=message):
        sweep(target, **keywords)


def test_documented_columns_match_the_schemas():
    page = (ROOT / "docs" / "formats.md").read_text(encoding="utf-8")
    section = page.partition("Both tables begin with")[2].partition("###")[0]
    names = " ".join(re.findall(r"^\* (.*?): ", section, re.MULTILINE))
    documented = set(re.findall(r"`(\w+)`", names))
    assert documented == {*JOBS.names, *VIOLATIONS.names}


def test_the_types_of_the_rows_give_the_stored_schemas():
    # Editing an annotation can change the stored format. Only an added column keeps its version.
    hashes = [signature(*map(str, schema)) for schema in (JOBS, VIOLATIONS, BOOKKEEPING)]
    assert hashes == ["a1924bd481835cac", "8bfbbe2fb433a581", "13bb4a66fb9f9f1d"]
