"""Which failures a swept hunt shrinks, and how `--seconds` ends a sweep."""

import json
from math import inf

import pytest

from roamcheck import IN_RANGE, Network, Node
from roamcheck.checker.sweeps.jobs import Batch, Job, JobList
from roamcheck.checker.sweeps.plans.hunts import plan, results
from roamcheck.checker.sweeps.plans.hunts.verdict import judge_hunts
from roamcheck.checker.sweeps.runners import isolation, pipeline, tasks
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.sweeps.stores.parquet import to_table
from roamcheck.checker.verdicts.gate import Gate
from support.commands import roamcheck

HUNT = (f"{__file__}:model", "--nodes=2", "--strategy=random")


class Peer(Node):
    def __init__(self, most):
        self.left = most

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        self.left -= 1


def within_budget(peer: Peer):
    return peer.left >= 0


def model(graph=None, most=1):
    graph = graph or {"a": ["b"], "b": ["a"]}
    peers = {name: Peer(most) for name in graph}
    return Network(nodes=peers, links=graph, always=[within_budget])


def sweep(out, *words):
    done = roamcheck("sweep", *words, "--master=none", "--out", out, "--json=-")
    assert done.stdout, done.stderr
    return json.loads(done.stdout)


def rows(out):
    return {row["job"]: row | {"seconds": None} for row in LocalStore(out).rows()}


@pytest.mark.parametrize("first", [0, 2040, 10**12 + 1])
def test_more_seeds_add_to_the_choice_however_the_rows_are_split(first):
    kind = results.Kind(0, "safe", "", False)
    failing = range(first, first + 10**6, 101)
    whole = results.Tally()
    whole.add_lowest(kind, [*failing])
    merged = results.Tally()
    for start in (2, 0, 1):
        part = results.Tally()
        part.add_lowest(kind, [*failing[start::3]])
        merged.merge(part)
    assert merged == whole
    short, longer, longest = (
        plan.chosen_seeds(Job("", 0, None), range(first, first + count), whole, most=2)
        for count in (2000, 10**4, 10**6)
    )
    assert [len(short), len(longer), len(longest)] == [2, 6, 96]
    assert longest[:6] == longer


@pytest.mark.parametrize(
    ("count", "slots", "lengths"),
    [
        (1, 1, [1]),
        (513, 1, [512, 1]),
        (16_384, 1, [512, 7680, 8192]),
        (10**7, 1000, [512_000, 9_488_000]),
    ],
)
def test_stages_cover_the_seeds_and_absorb_a_short_rest(count, slots, lengths):
    stages = [*plan.stages(range(5, 5 + count), slots)]
    assert [*map(len, stages)] == lengths
    assert [5, *(stage.stop for stage in stages)] == [*(stage.start for stage in stages), 5 + count]


def test_later_stages_shrink_the_same_failures_after_a_kill(tmp_path, monkeypatch):
    monkeypatch.setattr(plan, "FIRST_STAGE", 2)
    monkeypatch.setattr(plan, "STAGE_GROWTH", 3)
    for module in (plan, results):
        monkeypatch.setattr(module, "BLOCK_SEEDS", 4)
    words = (*HUNT, "--set=most=0", "--seeds=10")
    (hunt,) = sweep(tmp_path, *words)["hunts"]
    assert [finding["seed"] for finding in hunt["findings"]] == [0, 1, 4, 8]
    expected = rows(tmp_path)
    store = LocalStore(tmp_path)
    kept = [row for row in store.rows() if row["seed"] in (0, 1, 5, 9)]
    for path in store.files():
        path.unlink()
    store.append(to_table(kept, JOBS))
    sweep(tmp_path, *words, "--resume")
    assert rows(tmp_path) == expected


@pytest.mark.parametrize(("refused", "shrunk"), [(None, [0, 1, 4, 8]), (7, [0, 1, 4]), (0, [])])
def test_findings_do_not_depend_on_the_number_of_slots(refused, shrunk, tmp_path, monkeypatch):
    monkeypatch.setattr(plan, "FIRST_STAGE", 2)
    monkeypatch.setattr(plan, "STAGE_GROWTH", 3)
    for module in (plan, results):
        monkeypatch.setattr(module, "BLOCK_SEEDS", 4)
    stages, add = plan.stages, tasks.RowBuffer.add

    def add_or_refuse(buffer, row):
        is_refused = refused is not None and row["seed"] == refused
        add(buffer, row | {"error": "invalid", "exit_code": 2} if is_refused else row)

    monkeypatch.setattr(tasks.RowBuffer, "add", add_or_refuse)
    for slots in (1, 2, 1000):
        monkeypatch.setattr(plan, "stages", lambda seeds, _, slots=slots: stages(seeds, slots))
        (hunt,) = sweep(tmp_path / str(slots), *HUNT, "--set=most=0", "--seeds=10")["hunts"]
        assert [finding["seed"] for finding in hunt["findings"]] == shrunk


@pytest.fixture
def time_for(monkeypatch):
    """Return a function that lets an hour pass after so many more rows."""
    left = inf
    add = tasks.RowBuffer.add
    clock = pipeline.monotonic

    def allow(count):
        nonlocal left
        left = count

    def counted(buffer, row):
        add(buffer, row)
        allow(left - 1)

    monkeypatch.setattr(tasks.RowBuffer, "add", counted)
    # Only one process stops after an exact number of rows.
    monkeypatch.setattr(pipeline, "may_fork_unasked", lambda: False)
    monkeypatch.setattr(isolation, "begun_within", lambda _, jobs: jobs[:1])
    monkeypatch.setattr(pipeline, "monotonic", lambda: clock() + 3600 * (left <= 0))
    return allow


def timed(out, *words):
    """Return the exit code, with which the report must agree, and each hunt's number of runs."""
    options = "--seconds=3000", "--resume", "--master=none", "--json=-"
    done = roamcheck("sweep", *words, *options, "--out", out)
    assert roamcheck("report", out).returncode == done.returncode, done.stderr
    records = map(json.loads, done.stdout.splitlines())
    return done.returncode, [hunt["seeds"] for each in records for hunt in each.get("hunts", ())]


def test_a_timed_hunt_passes_once_each_configuration_has_run(tmp_path, time_for):
    for more, code, runs in [(0, 3, [0, 0]), (1, 3, [1, 0]), (4, 0, [3, 2])]:
        time_for(more)
        assert timed(tmp_path, *HUNT, "--set=most=1,2") == (code, runs)


def test_a_timed_hunt_that_is_killed_does_not_pass(tmp_path, time_for, monkeypatch):
    def kill(*_):
        raise KeyboardInterrupt

    time_for(2)
    assert timed(tmp_path, *HUNT) == (0, [2])
    monkeypatch.setattr(plan, "jobs_for_missing_traces", kill)
    assert not sweep(tmp_path, *HUNT, "--seconds=3000", "--resume")["passes_strict"]
    assert roamcheck("report", tmp_path).returncode == 3


@pytest.mark.parametrize(
    ("words", "runs", "code", "says"),
    [
        ((*HUNT, "--set=most=1,2"), 1, 3, "1,999 seeds missing"),
        ((*HUNT, "--set=most=1,2"), 3, 0, "3 of the 2,000 requested runs"),
        (("--brokers=1", "--loss=0,0.1"), 1, 3, "1,999 runs missing"),
        (("--brokers=1", "--loss=0,0.1"), 3, 0, "3 of the 2,000 requested runs"),
    ],
)
def test_a_stopped_sweep_counts_the_requested_seeds(tmp_path, time_for, words, runs, code, says):
    time_for(runs)
    options = "--seed=7", "--seeds=1000", "--seconds=3000", "--master=none", "--out", tmp_path
    done = roamcheck("sweep", *words, *options)
    assert done.returncode == code
    assert says in done.stdout
    assert says in roamcheck("report", tmp_path).stdout
    fewer = roamcheck("sweep", *words, "--seed=7", "--seeds=1", *options[3:], "--resume")
    assert (fewer.returncode, "time was up" in fewer.stdout) == (0, False)


def test_a_seed_with_an_error_is_no_run_of_a_stopped_sweep(tmp_path, time_for, monkeypatch):
    add = tasks.RowBuffer.add

    def failing(buffer, row):
        add(
            buffer,
            row | {"outcome": "error", "error": "lost", "exit_code": 2}
            if row["seed"] == 2
            else row,
        )

    monkeypatch.setattr(tasks.RowBuffer, "add", failing)
    time_for(3)
    roamcheck("sweep", *HUNT, "--seeds=1000", "--seconds=3000", "--master=none", "--out", tmp_path)
    stopped = judge_hunts(LocalStore(tmp_path), Gate()).stopped
    assert stopped.endswith("2 of the 1,000 requested runs; resume the sweep for the other 998")


def test_the_time_limit_ends_an_enumeration(tmp_path):
    words = "--enumerate", "--brokers=3", "--moves=2", "--seconds=0.2", "--master=none"
    done = roamcheck("sweep", *words, "--out", tmp_path / "d")
    assert (done.returncode, "nothing was checked" in done.stdout) == (3, True)
    assert not (tmp_path / "d").exists()


def test_failures_are_shrunk_after_the_deadline(tmp_path, time_for):
    time_for(1)
    assert timed(tmp_path, *HUNT, "--set=most=0") == (1, [1])
    assert len([*(tmp_path / "findings").iterdir()]) == 1


@pytest.mark.parametrize("kind", [(), ("--loss=0",), ("--nodes=2", "--moves=0")])
def test_exhaustive_jobs_that_are_left_are_undecided(tmp_path, time_for, kind):
    for more, code in [(0, 3), (1, 3), (1, 0)]:
        time_for(more)
        assert timed(tmp_path, HUNT[0], "--set=most=1,2", *kind) == (code, [])


@pytest.mark.parametrize("words", [["--seconds=0"], ["--seconds=1", "--deviations=1"]])
def test_seconds_that_cannot_apply_are_refused(tmp_path, words):
    done = roamcheck("sweep", HUNT[0], *words, "--master=none", "--out", tmp_path)
    assert done.returncode == 2
    assert "seconds" in done.stderr


def test_tasks_shorten_towards_the_deadline():
    queue = tasks.TaskQueue(JobList([Batch(Job("", 0, None), range(10**8))]))
    queue.seconds_left = 6
    assert len(queue.take(slots=1000).batches[0]) == 20
    queue.seconds_left = 0
    assert queue.take(slots=1000) is None
