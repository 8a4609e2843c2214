"""A stop during any kind of shrinking leaves the violation, and a trace that replays."""

import json
import os
import signal
import time
from pathlib import Path

import pytest

from roamcheck.checker.core.results import early
from roamcheck.checker.executions.shrinking import _Shrinker
from roamcheck.checker.hunts.networks import slow_path
from roamcheck.checker.hunts.networks.counterexamples.shrinking import Shrinker
from roamcheck.checker.hunts.sampling.sampler import Sampler
from roamcheck.checker.hunts.search import SeedSearch
from roamcheck.checker.papers.families import shrinking as papers
from roamcheck.checker.scopes.networks import confirmation
from roamcheck.checker.support import winding_up
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.sweeps import jobs
from roamcheck.checker.sweeps.plans.rows import JobChecker
from roamcheck.checker.sweeps.runners.tasks import RowBuffer
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.nodes.guards.barrier import uncontained
from roamcheck.programs.live.replays import LiveShrinker
from roamcheck.programs.searches.hunting import ProgramHunt
from support import always_failing
from support.commands import press_ctrl_c, roamcheck

pytestmark = pytest.mark.usefixtures("only_random_runs")
FILE = always_failing.__file__
RANDOM = "--strategy=random"
LOCAL = "sweep --master=none --out=out"
SWEEP = f"{LOCAL} --seeds=1 {RANDOM}"
# The model, the command, and the function of the shrinker after whose first call the stop comes.
KINDS = {
    "search": ("fixed_nodes", f"hunt --first {RANDOM}", _Shrinker, "delete_chunk"),
    "search-programs": ("fixed_programs", f"hunt --first {RANDOM}", LiveShrinker, "shrink"),
    "hunt": ("nodes", f"hunt --nodes=3 --workers=1 {RANDOM}", Shrinker, "try_edit"),
    "hunt-timed": ("timed", f"hunt --nodes=3 --workers=1 {RANDOM}", Shrinker, "try_edit"),
    "hunt-workers": (
        "nodes",
        f"hunt --nodes=3 --workers=2 --seeds=1 {RANDOM}",
        Shrinker,
        "try_edit",
    ),
    "hunt-graphs": ("programs", f"hunt --nodes=3 --seed=1 {RANDOM}", slow_path, "graph_size"),
    "hunt-deviations": (
        "programs",
        f"hunt --nodes=2 --seed=1 {RANDOM}",
        ProgramHunt,
        "drop_deviations",
    ),
    "hunt-papers": (None, "hunt --brokers=3 --workers=1", papers.Shrinker, "improve"),
    "scope": (None, "check --brokers=2 --workers=1", papers.Shrinker, "improve"),
    "sweep-scope": (None, f"{LOCAL} --brokers=2 --concurrent-moves=1", papers.Shrinker, "improve"),
    "sweep-graphs": ("nodes", f"{LOCAL} --nodes=2 --moves=0", confirmation, "shrunk"),
    "sweep-hunt": ("nodes", f"{SWEEP} --nodes=2", Shrinker, "try_edit"),
    "sweep-search": ("nodes", f"{SWEEP} --max-states=1", _Shrinker, "delete_chunk"),
}
COSTLY = {"hunt-graphs", "hunt-deviations", "search-programs", "sweep-scope"}


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(winding_up, "MIN_SHRINKING_SECONDS", 0)
    monkeypatch.setattr(early, "QUIET_SECONDS", 0)


def run(kind, *options):
    model, command, _, _ = KINDS[kind]
    given = {option.partition("=")[0] for option in options}
    words = [word for word in command.split() if word.partition("=")[0] not in given]
    return roamcheck(*words, *([f"{FILE}:{model}"] if model else []), *options)


def stopped(kind, stop, *options):
    """Run a command whose shrinker calls `stop`, and would then go on for ever."""
    _, _, owner, name = KINDS[kind]
    original = getattr(owner, name)

    def endless(*arguments):
        original(*arguments)
        check_interrupt()
        with uncontained():
            stop()
        while True:
            check_interrupt()

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, name, endless)
        return run(kind, *options)


def signalling(number):
    """Return a function that signals a worker and its parent, as a terminal would."""
    main = os.getpid()
    return lambda: [os.kill(pid, number) for pid in {os.getpid(), main}]


def assert_reported(kind, done):
    assert "FAILED" in done.stdout, done.stderr
    assert "violated" in done.stderr or "fails" in done.stderr  # the announcement
    if kind in ("sweep-search", "sweep-scope", "sweep-graphs"):  # whose traces are only in its rows
        entry = next(entry for row in LocalStore(Path("out")).rows() for entry in row["traces"])
        Path("trace.jsonl").write_text(entry["trace"])
    trace = min(path for path in Path().rglob("*.jsonl") if path.parent.name != "out")
    model = KINDS[kind][0]
    replayed = roamcheck("replay", trace, *([f"--model={FILE}:{model}"] if model else []))
    assert replayed.returncode == 0, replayed.stderr


@pytest.mark.parametrize(
    "kind",
    [pytest.param(kind, marks=pytest.mark.slow if kind in COSTLY else ()) for kind in KINDS],
)
def test_a_signal_ends_the_shrinking(kind):
    done = stopped(kind, signalling(signal.SIGTERM))
    assert done.returncode == 130, done.stderr
    assert_reported(kind, done)


@pytest.mark.parametrize("kind", ["search", "hunt", "sweep-search"])
def test_the_time_limit_ends_the_shrinking(kind, monkeypatch):
    def pass_time():
        monkeypatch.setattr(Sampler, "elapsed", 1e6)
        monkeypatch.setattr(SeedSearch, "elapsed", 1e6)
        monkeypatch.setattr(jobs, "time", lambda: 1e12)

    done = stopped(kind, pass_time, "--seconds=1000")
    assert done.returncode == 1, done.stderr
    assert_reported(kind, done)


def test_a_sweep_does_not_wait_for_a_job_without_a_failure(monkeypatch):
    stop = signalling(signal.SIGTERM)

    def passing(*_):
        check_interrupt()
        stop()
        for _ in range(1000):
            time.sleep(0.01)
            check_interrupt()
        Path("finished").touch()

    monkeypatch.setattr(JobChecker, "run", passing)
    assert run("sweep-search").returncode == 130
    assert not Path("finished").exists()


def test_a_workers_progress_is_kept():
    done = stopped("hunt-workers", signalling(signal.SIGINT), "--nodes=2-8", "--json=-")
    (finding,) = json.loads(done.stdout)["findings"]
    assert len(finding["graph"]) < finding["found_nodes"]


@pytest.mark.slow
def test_a_sweep_confirms_a_seed_that_awaits_shrinking_and_resumes(monkeypatch):
    def attempts():
        return [row["attempt"] for row in LocalStore(Path("out")).rows() if row["seed"] is None]

    def interrupt(_):
        monkeypatch.setattr(RowBuffer, "is_due", is_due)
        press_ctrl_c()

    is_due = RowBuffer.is_due
    monkeypatch.setattr(RowBuffer, "is_due", interrupt)
    assert_reported("sweep-hunt", run("sweep-hunt"))
    assert attempts() == [jobs.PROVISIONAL]
    assert run("sweep-hunt", "--resume").returncode == 1
    assert attempts() == [1]
    assert len([*Path("out/findings").iterdir()]) == 2
