"""Closed pipes, killed processes, exhausted memory and mistyped options lose no results."""

from __future__ import annotations

import json
import os
import resource
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path

import pytest

from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled import memory
from roamcheck.checker.engines.compiled.storage import shard
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.support import system_memory
from roamcheck.checker.verdicts.verdict import Violated
from support.ideal_world import ideal_config
from support.spark_cluster import processes

ROAMCHECK = [sys.executable, "-m", "roamcheck"]


def run(*args, cwd, **keywords):
    return subprocess.run(
        [*ROAMCHECK, *args], cwd=cwd, text=True, stderr=subprocess.PIPE, check=False, **keywords
    )


@pytest.mark.parametrize("channel", [os.pipe, os.openpty])
def test_json_file_is_written_after_stdout_closes(channel, tmp_path):
    """As with `| head -1`, or a closed terminal."""
    reader, output = channel()
    os.close(reader)
    names = ["child-above-parent", "client-migration"]
    process = run("check", *names, "--json", "result.json", cwd=tmp_path, stdout=output)
    os.close(output)
    assert process.returncode == 1
    assert "error" not in process.stderr.lower()  # a slow check may announce its violations
    result = map(json.loads, (tmp_path / "result.json").read_text().splitlines())
    assert [record["scenario"] for record in result] == names


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["sweep", "free-star", "--out", "new", "--master", "lokal"], "invalid Spark master"),
        (["check", "free-star", "--checkpoint", ""], "after --checkpoint"),
        (["check", "free-star", "--checkpoint="], "--checkpoint="),
    ],
)
def test_mistyped_option_creates_no_files(args, message, tmp_path):
    process = run(*args, cwd=tmp_path)
    assert (process.returncode, len(process.stderr.splitlines())) == (2, 1)
    assert message in process.stderr
    assert not list(tmp_path.iterdir())


def test_checkpoint_with_a_missing_file_is_not_resumed(tmp_path):
    args = ["check", "client-migration", "--json", "result.json", "--checkpoint", "kept"]
    assert run(*args, cwd=tmp_path).returncode == 0
    (tmp_path / "kept" / "steps.bin").unlink()
    process = run(*args, "--resume", cwd=tmp_path)
    assert process.returncode == 2
    assert "steps.bin: No such file or directory; start again" in process.stderr


def test_scratch_folder_of_a_killed_process_is_removed(tmp_path):
    """A search on Spark may leave gigabytes."""
    script = """if True:
        from roamcheck.checker.support.storage.scratch import scratch
        with scratch() as folder:
            print(folder, flush=True)
            input()
    """
    args = [sys.executable, "-c", script]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    folders = []
    with ExitStack() as stack:
        for _ in range(3):
            process = subprocess.Popen(args, env={**os.environ, "TMPDIR": str(tmp_path)}, **pipes)
            stack.enter_context(process)
            stack.callback(process.kill)
            folders.append(Path(process.stdout.readline().rstrip()))
            if len(folders) == 2:
                process.kill()
                process.wait()
        assert {*tmp_path.iterdir()} == {folders[0], folders[2]}


@pytest.mark.parametrize(
    "limit",
    [(resource.RLIMIT_FSIZE, 4096), (resource.RLIMIT_NOFILE, 16)],
    ids=["file-size", "open-files"],
)
def test_small_search_works_under_tight_os_file_limits(limit, tmp_path):
    """The partitions of the visited set must not open files until they spill."""
    args = ["check", "peers-b", "--debug", "--max-states", "200", "--json", "-"]
    kind, maximum = limit

    def apply_limit():
        resource.setrlimit(kind, (maximum, maximum))

    process = run(*args, cwd=tmp_path, stdout=subprocess.PIPE, preexec_fn=apply_limit)
    assert json.loads(process.stdout)["states"] == 200, process.stderr


@pytest.mark.parametrize("detected", ["by Python", "by the system"])
def test_compiled_engine_returns_partial_results_when_out_of_memory(detected, monkeypatch):
    grow = shard.Shard.grow

    def fail(part):
        if detected == "by Python" and part.count > 600:
            raise MemoryError
        grow(part)
        monkeypatch.setattr(memory, "available", lambda: 0 if detected == "by the system" else 1e12)

    monkeypatch.setattr(shard.Shard, "grow", fail)
    result = compiled.explore(ideal_config(load_scenario("peers-c")).model())
    assert (
        result.stopped
        == f"{system_memory.OUT_OF_MEMORY}; pass --max-memory SIZE to spill states to disk"
    )
    assert result.counts.states > 1000
    assert isinstance(result.verdicts["hop-count-exact"], Violated)


def test_page_cache_counts_as_free_container_memory(tmp_path):
    cgroup_files = {"max": "1000", "current": "990", "stat": "inactive_file 100\nactive_file 800\n"}
    for name, text in cgroup_files.items():
        (tmp_path / f"memory.{name}").write_text(text)
    assert system_memory.free(tmp_path) == 910


@pytest.mark.parametrize("engine", [reference, auto])
def test_python_engines_return_partial_results_when_out_of_memory(engine, monkeypatch):
    free_bytes = iter([1e12, 0])
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    monkeypatch.setattr(reference, "available", lambda: next(free_bytes))
    result = engine.explore(ideal_config(load_scenario("client-migration")).model())
    assert (result.stopped, result.complete) == (system_memory.OUT_OF_MEMORY, False)
    assert result.counts.states > 1


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["check", "huge.toml"], "3,000 brokers: 4,498,500 links"),
        (["check", "--enumerate", "--brokers", "99"], "--brokers 99: too many"),
    ],
)
def test_oversized_input_is_refused_before_the_search(args, message, tmp_path):
    """A 44 KB scenario could otherwise use up all memory."""
    brokers = [f"b{number}" for number in range(3000)]
    network = {"brokers": brokers, "leaders": ["b0"], "links": [*map(list, pairwise(brokers))]}
    lines = [f"{name} = {json.dumps(value)}" for name, value in network.items()]
    head = ['format = "roamcheck-scenario/1"', 'name = "huge"', "[network]"]
    text = "\n".join([*head, *lines, "[free]", "broker-moves = 1"])
    (tmp_path / "huge.toml").write_text(text)
    process = run(*args, cwd=tmp_path, timeout=60)
    assert (process.returncode, len(process.stderr.splitlines())) == (2, 1)
    assert message in process.stderr


def test_killed_jvm_is_named_once_and_leaves_a_resumable_checkpoint(tmp_path):
    args = ["check", "loss-silent-event", "--json", "result.json", "--checkpoint", "kept"]
    args += ["--engine", "spark"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    search = subprocess.Popen([*ROAMCHECK, *args], cwd=tmp_path, text=True, **pipes)
    while not (tmp_path / "kept" / "checkpoint.json").exists():
        assert search.poll() is None
        time.sleep(0.1)
    os.kill(next(pid for pid, parent, _ in processes() if parent == search.pid), signal.SIGKILL)
    stdout, stderr = search.communicate(timeout=300)
    assert stdout.count("Spark: the JVM has exited") == 1
    assert stderr.splitlines() == [
        "roamcheck: note: loss-silent-event: --resume continues from the last level"
    ]
    again = run(*args, "--resume", cwd=tmp_path, stdout=subprocess.PIPE)
    assert (search.returncode, again.returncode) == (3, 1)
