"""Ordinary trouble loses nothing: an output that closes, a kill, a mistyped option.

Each test is the smallest case in which something was lost or misread.
"""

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

from roamcheck.checker.engines import auto, reference, system_memory
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled import memory, store
from roamcheck.checker.files import load_scenario
from roamcheck.checker.verdict import Violated
from support.ideal_world import question
from support.spark_cluster import processes

ROAMCHECK = [sys.executable, "-m", "roamcheck"]


def run(*words, cwd, **more):
    return subprocess.run(
        [*ROAMCHECK, *words], cwd=cwd, text=True, stderr=subprocess.PIPE, check=False, **more
    )


@pytest.mark.parametrize("channel", [os.pipe, os.openpty])
@pytest.mark.integration
def test_json_file_outlives_standard_output(channel, tmp_path):
    """As with `| head -1`, or when the terminal has gone."""
    reader, output = channel()
    os.close(reader)
    names = ["child-above-parent", "client-migration"]
    ran = run("check", *names, "--json", "found", cwd=tmp_path, stdout=output)
    os.close(output)
    assert (ran.returncode, ran.stderr) == (1, "")
    found = map(json.loads, (tmp_path / "found").read_text().splitlines())
    assert [record["scenario"] for record in found] == names


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["sweep", "free-star", "--out", "new", "--master", "lokal"], "no Spark master"),
        (["check", "free-star", "--checkpoint", ""], "after --checkpoint"),
        (["check", "free-star", "--checkpoint="], "--checkpoint="),
    ],
)
@pytest.mark.integration
def test_mistyped_option_leaves_nothing_behind(words, says, tmp_path):
    ran = run(*words, cwd=tmp_path)
    assert (ran.returncode, len(ran.stderr.splitlines())) == (2, 1)
    assert says in ran.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.integration
def test_checkpoint_that_misses_a_file_cannot_go_on(tmp_path):
    """It was said that --resume goes on."""
    words = ["check", "client-migration", "--json", "found", "--checkpoint", "kept"]
    assert run(*words, cwd=tmp_path).returncode == 0
    (tmp_path / "kept" / "steps.bin").unlink()
    ran = run(*words, "--resume", cwd=tmp_path)
    assert ran.returncode == 2
    assert "steps.bin: No such file or directory; begin anew" in ran.stderr


def test_folder_of_a_killed_process_is_removed(tmp_path):
    """A search on Spark may leave gigabytes."""
    held = """if True:
        from roamcheck.checker.scratch import scratch
        with scratch() as folder:
            print(folder, flush=True)
            input()
    """
    words = [sys.executable, "-c", held]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    folders = []
    with ExitStack() as stack:
        for _ in range(3):
            process = subprocess.Popen(words, env={**os.environ, "TMPDIR": str(tmp_path)}, **pipes)
            stack.enter_context(process)
            stack.callback(process.kill)
            folders.append(Path(process.stdout.readline().rstrip()))
            if len(folders) == 2:
                process.kill()
                process.wait()
        assert {*tmp_path.iterdir()} == {folders[0], folders[2]}


@pytest.mark.parametrize(
    "limit", [(resource.RLIMIT_FSIZE, 4096), (resource.RLIMIT_NOFILE, 16)], ids=["room", "files"]
)
@pytest.mark.integration
def test_small_search_needs_no_files(limit, tmp_path):
    """Before the first state, a file was written for each part of the visited set."""
    words = ["check", "peers-b", "--debug", "--max-states", "200", "--json", "-"]
    which, most = limit

    def little():
        resource.setrlimit(which, (most, most))

    ran = run(*words, cwd=tmp_path, stdout=subprocess.PIPE, preexec_fn=little)
    assert json.loads(ran.stdout)["states"] == 200, ran.stderr


@pytest.mark.parametrize("told", ["by Python", "by the system"])
def test_search_without_memory_ends_with_what_was_found(told, monkeypatch):
    """All of it was thrown away."""
    grow = store.Part.grow

    def fail(part):
        if told == "by Python" and part.count > 600:
            raise MemoryError
        grow(part)
        monkeypatch.setattr(memory, "available", lambda: 0 if told == "by the system" else 1e12)

    monkeypatch.setattr(store.Part, "grow", fail)
    found = compiled.explore(question(load_scenario("peers-c")).model())
    assert found.stopped == f"{system_memory.OUT_OF_MEMORY}: --max-memory SIZE goes on in files"
    assert found.counts.states > 1000
    assert isinstance(found.verdicts["hop-count-exact"], Violated)


def test_files_that_are_kept_in_memory_take_none(tmp_path):
    """In a container that had read many files a search ended at once."""
    told = {"max": "1000", "current": "990", "stat": "inactive_file 100\nactive_file 800\n"}
    for name, text in told.items():
        (tmp_path / f"memory.{name}").write_text(text)
    assert system_memory.free(tmp_path) == 910


@pytest.mark.parametrize("engine", [reference, auto])
def test_neither_do_the_small_engines_lose_it(engine, monkeypatch):
    """The system killed them."""
    left = iter([1e12, 0])
    monkeypatch.setattr(reference, "OFTEN", 0)
    monkeypatch.setattr(reference, "available", lambda: next(left))
    found = engine.explore(question(load_scenario("client-migration")).model())
    assert (found.stopped, found.complete) == (system_memory.OUT_OF_MEMORY, False)
    assert found.counts.states > 1


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["check", "huge.toml"], "3,000 brokers: 4,498,500 links"),
        (["check", "--enumerate", "--brokers", "99"], "--brokers 99: too many"),
    ],
)
@pytest.mark.integration
def test_number_too_large_is_named_at_once(words, says, tmp_path):
    """A file of 44 KB took all memory; an enumeration was silent for a minute."""
    brokers = [f"b{number}" for number in range(3000)]
    network = {"brokers": brokers, "leaders": ["b0"], "links": [*map(list, pairwise(brokers))]}
    lines = [f"{name} = {json.dumps(value)}" for name, value in network.items()]
    head = ['format = "roamcheck-scenario/1"', 'name = "huge"', "[network]"]
    text = "\n".join([*head, *lines, "[free]", "broker-moves = 1"])
    (tmp_path / "huge.toml").write_text(text)
    ran = run(*words, cwd=tmp_path, timeout=60)
    assert (ran.returncode, len(ran.stderr.splitlines())) == (2, 1)
    assert says in ran.stderr


@pytest.mark.slow
def test_killed_java_is_told_in_one_line(tmp_path):
    """There were pages of stacks, twice."""
    words = ["check", "free-crash", "--json", "found", "--checkpoint", "kept", "--engine", "spark"]
    search = subprocess.Popen([*ROAMCHECK, *words], cwd=tmp_path, stderr=subprocess.PIPE, text=True)
    while not (tmp_path / "kept" / "checkpoint.json").exists():
        assert search.poll() is None
        time.sleep(0.1)
    os.kill(next(pid for pid, parent, _ in processes() if parent == search.pid), signal.SIGKILL)
    _, told = search.communicate(timeout=300)
    assert told.splitlines() == [
        "roamcheck: warning: free-crash: the search ended early: Spark: the Java side has ended;"
        " --resume goes on from the last level"
    ]
    again = run(*words, "--resume", cwd=tmp_path, stdout=subprocess.PIPE)
    assert (search.returncode, again.returncode) == (3, 1)
