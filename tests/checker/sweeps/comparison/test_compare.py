"""`compare` from end to end, with few seeds."""

import json
import os
from dataclasses import replace
from pathlib import Path

import pyarrow.parquet as pq
import pytest

import roamcheck as api
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.lockstep import LockstepHunter
from roamcheck.checker.support import forks
from roamcheck.checker.sweeps.comparison import pairs, stages
from roamcheck.checker.sweeps.jobs import Batch, Job
from roamcheck.checker.sweeps.runners.isolation import run_side_by_side
from support.commands import roamcheck

HEAD = """
from dataclasses import dataclass

from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.rules import Reaction
"""
DROPS_EVENTS = f"""{HEAD}
def on_pub(i, z, m, rules):
    return Reaction(i)

protocol = variant("mft-pubsub", replace={{alg1.on_pub: on_pub}})
"""
UNSENT = f"""{HEAD}
@dataclass(frozen=True)
class Ping:
    pass

def on_ping(i, z, m, rules):
    return Reaction(i)

protocol = variant("mft-pubsub", handlers={{Ping: on_ping}})
"""
REVERSES = f"""{HEAD}
from roamcheck.spec.algorithms import alg2_replay as alg2

def send_queued_messages(i, s, y, rules):
    return alg2.send_queued_messages(i.with_queue(s, i.queue(s)[::-1]), s, y, rules)

protocol = variant("mft-pubsub", replace={{alg2.send_queued_messages: send_queued_messages}})
"""
REVERSES_LONG_QUEUES = REVERSES.replace("[::-1]", "[:: -1 if len(i.queue(s)) > 3 else 1]")
AWAY = """
format = "roamcheck-scenario/1"
name = "away"
network = { brokers = ["b1"], leaders = ["b1"], links = [] }
filters.f1 = { f1 = 1 }
subscribers.s1 = { at = "b1", filters = ["f1"] }
publishers.p1 = { at = "b1" }
events.e1 = { from = "p1", attributes = { f1 = 1 } }
events.e2 = { from = "p1", attributes = { f1 = 1 } }
assume.world = "ideal"
start.subscriptions = "settled"
moves = [
    { id = "a", do = "detach", subscriber = "s1" },
    { id = "b", do = "publish", event = "e1", after = ["a"], when = "quiescent" },
    { id = "c", do = "publish", event = "e2", after = ["b"], when = "quiescent" },
    { id = "d", do = "attach", subscriber = "s1", to = "b1", after = ["c"], when = "quiescent" },
]
"""
SMALL = {"seeds": 10, "brokers": "2-3", "scenarios": "none"}
FLAGS = [f"--{name}={value}" for name, value in SMALL.items()]


@pytest.fixture(autouse=True)
def few_runs(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(stages, "LEAST_HUNTED", 4)
    monkeypatch.setattr(stages, "LEAST_MEASURED", 2)
    monkeypatch.setattr(stages, "SHRUNK_PER_KIND", 1)
    monkeypatch.setattr(forks, "unasked_workers", lambda: 1)  # each fork loads the protocols
    monkeypatch.setattr(pairs, "SHRUNK", {pairs.BASE: 1, pairs.VARIANT: 1})
    Path("drops.py").write_text(DROPS_EVENTS)
    Path("unsent.py").write_text(UNSENT)


def compare(protocol, *words):
    given = {word.partition("=")[0] for word in words}
    flags = [flag for flag in FLAGS if flag.partition("=")[0] not in given]
    return roamcheck("compare", protocol, "--out=out", *flags, *words)


def record():
    return json.loads(Path("out/compare.json").read_text())


def test_doing_nothing_breaks_scenarios_whose_traces_replay(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    done = compare("drops.py")
    assert done.returncode == 1
    assert roamcheck(*record()["broken"][0]["replay"]).returncode == 0
    lines = done.stdout.splitlines()
    assert any(line.startswith("FAILED  drops is") for line in lines)  # and names no doubt
    assert len(lines) < 24
    assert all(len(line) <= 80 for line in lines if "help:" not in line)


@pytest.mark.slow
def test_found_scenarios_are_saved_for_a_check_and_for_the_next_comparison():
    done = compare("drops.py", "-v")
    first = record()
    assert first["broken"]
    for change in first["broken"]:
        assert change["target"] in done.stdout
        assert roamcheck("check", change["target"], "--protocol=drops.py").returncode == 1
        of_base = roamcheck("check", change["target"], "--protocol=mft-pubsub")
        assert of_base.returncode == bool(change["base_violates"])
    second = api.compare("drops.py", out="next", **SMALL | {"scenarios": "out/found-scenarios"})
    assert (second.tried.listed, second.tried.found) == (first["tried"]["found"], 0)
    assert len(second.broken) == len(first["broken"])


def test_a_break_that_the_base_fails_too_is_qualified_everywhere():
    Path("raises.py").write_text(DROPS_EVENTS.replace("return Reaction(i)", "raise ValueError"))
    done = compare("raises.py", "--scenarios=client-then-broker")
    [change] = (each for each in record()["broken"] if not each["is_found"])
    assert change["property"] == "no_exception"
    assert "delivered" in change["base_violates"]
    files = (Path(f"out/compare.{suffix}").read_text() for suffix in ("html", "caption.txt"))
    assert all("mft-pubsub also fails" in text for text in (done.stdout, *files))


@pytest.mark.slow
def test_the_suggested_check_decides_a_scenario_with_too_many_states(monkeypatch):
    monkeypatch.setattr(stages, "LISTED_STATES", 2)
    for stage in stages.LATER_STATES:
        monkeypatch.setitem(stages.LATER_STATES, stage, 2)
    done = compare("unsent.py", "--scenarios=client-then-broker")
    assert record()["undecided"] == ["client-then-broker"]
    _, *words = done.stdout.splitlines()[-1].split()
    assert roamcheck(*words).returncode == 1


def test_unused_code_is_the_same_but_leaves_a_doubt():
    assert compare("unsent.py").returncode == 3
    assert (record()["verdict"], record()["failures"]["first"]) == ("same", [0, 0])
    assert record()["format"] == "roamcheck-comparison/2"
    assert record()["unreached"]
    failing, *_ = record()["measures"]
    assert failing["difference"] == 0 < failing["margin"]  # equal pairs are no certainty
    done = compare("unsent.py", "--resume", "--no-strict", "--json=-")
    assert (done.returncode, json.loads(done.stdout)) == (0, record())
    assert record()["accepted"][0].startswith("unused-function")


def test_a_variant_that_only_reorders_is_different(monkeypatch):
    monkeypatch.setattr(stages, "LEAST_MEASURED", 6)
    Path("reverses.py").write_text(REVERSES)
    Path("away.toml").write_text(AWAY)
    done = compare("reverses.py", "--scenarios=away.toml", "--brokers=2")
    assert (done.returncode, record()["verdict"]) == (0, "different")
    assert record()["format"] == "roamcheck-comparison/2"
    [change] = record()["unpromised"]
    assert change["property"] == "publisher-order"
    assert roamcheck(*change["replay"]).returncode == 0
    files = {path.suffix: path.read_text() for path in Path("out").glob("compare.[hct]*")}
    assert all("publisher-order" in text for text in (done.stdout, files[".html"], files[".txt"]))
    for text in (done.stdout, files[".html"], files[".csv"], files[".tex"]):
        assert "duplicated" in text
        assert "reordered" in text
    rows = pq.read_table("out/delivery/jobs").to_pylist()
    measures = {each["key"]: each for each in record()["measures"]}
    for side, number in (("base", 0), ("variant", 2)):
        counts = [row["reordered"] for row in rows if row["number"] == number]
        assert measures["reordered"][side] == pytest.approx(sum(counts) / 6)
    assert measures["reordered"]["difference"] > 0
    assert measures["delivery"]["difference"] == measures["duplicated"]["difference"] == 0
    # The scenario and the counts each suffice, so neither may hide a fault in the other.
    result = api.compare(
        "reverses.py", out="out", resume=True, seeds=10, brokers=2, scenarios="away.toml"
    )
    assert (result.fixed, result.broken) == ((), ())
    assert replace(result, measures=()).drawbacks == ["violates publisher-order (not required)"]
    assert replace(result, unpromised=()).drawbacks == ["has more reordered events"]


def test_a_variant_that_rarely_reorders_is_different_if_its_base_never_does(monkeypatch):
    monkeypatch.setattr(stages, "LEAST_MEASURED", 6)
    Path("rarely.py").write_text(REVERSES_LONG_QUEUES)
    result = api.compare("rarely.py", out="out", **SMALL | {"brokers": 2})
    rows = {each.key: each for each in result.measures if each.unit == "events"}
    # Neither a property nor a significant difference gives it away.
    assert not result.unpromised
    assert all(each.difference <= each.margin for each in rows.values())
    assert rows["reordered"].base == 0 < rows["reordered"].variant
    assert result.verdict == "different"


def test_a_stopped_comparison_with_a_break_has_failed(monkeypatch):
    def run_out_of_time(self, on_progress, deadline):
        self.stage("scenarios").run(on_progress, deadline, is_last_try=True)

    def press_ctrl_c(self, on_progress, deadline):
        raise KeyboardInterrupt

    Path("away.toml").write_text(AWAY)
    for stop, code in ((run_out_of_time, 1), (press_ctrl_c, 130)):
        monkeypatch.setattr(stages.Stages, "run", stop)
        done = compare("drops.py", "--scenarios=away.toml", "--resume")
        assert (done.returncode, record()["verdict"]) == (code, "worse")
        assert "FAILED" in done.stdout
        assert record()["unfinished"]


def test_a_protocol_without_some_moves_is_never_better():
    result = api.compare("simple-routing", out="out", **SMALL)
    assert "migrate" in result.unsupported
    assert result.exit_code == 1


@pytest.mark.slow
def test_a_stopped_comparison_is_undecided_and_resumes_to_the_same_record():
    def press_ctrl_c(text):
        if text.startswith("pairs") and "shrink" in text:
            raise KeyboardInterrupt

    options = SMALL | {"out": "out", "scenarios": "client-then-broker"}
    whole = api.compare("mft-pubsub-r", **options)
    assert (whole.verdict, whole.fixed[0].scenario) == ("better", "client-then-broker")
    os.rename("out", "whole")
    timed = api.compare("mft-pubsub-r", seconds=0.001, **options)
    assert (timed.verdict, timed.exit_code) == ("undecided", 3)
    stopped = api.compare("mft-pubsub-r", resume=True, progress=press_ctrl_c, **options)
    assert (stopped.verdict, stopped.exit_code, stopped.failures.pairs) == ("undecided", 130, 10)
    assert api.compare("mft-pubsub-r", resume=True, **options) == whole


def contents():
    return {path: path.read_bytes() for path in Path().glob("out/**/*") if path.is_file()}


def assert_refused(*words):
    before = contents()
    done = compare(*words)
    assert (done.returncode, done.stderr.count("error:"), contents()) == (2, 1, before)
    return " ".join(done.stderr.split())


def test_a_folder_is_resumed_only_with_the_same_variant_and_options():
    assert compare("unsent.py", "--seconds=0.001").returncode == 3
    assert_refused("unsent.py")
    for option in ("--brokers=2", "--seed=1", "--readings=amended", "--scenarios=figure-1b"):
        assert_refused("unsent.py", "--resume", option)
    assert_refused("unsent.py", "--resume", "--base=modular")
    Path("unsent.py").write_text(DROPS_EVENTS)
    assert "unsent, or Python's version, has changed" in assert_refused("unsent.py", "--resume")


@pytest.mark.parametrize("work", ["figure-1b --max-states=5", "--brokers=2 --seeds=1"])
def test_a_sweep_says_too_that_its_variant_has_changed(work):
    words = "sweep", *work.split(), "--protocol=unsent.py", "--master=none", "--out=out", "--resume"
    assert roamcheck(*words).returncode != 2
    Path("unsent.py").write_text(DROPS_EVENTS)
    assert "the variant mft-pubsub+unsent" in " ".join(roamcheck(*words).stderr.split())


def test_bad_input_writes_nothing():
    Path("bad.toml").write_text("[")
    assert_refused("missing.py")
    assert_refused("mft-pubsub")
    for option in ("--base=nothing", "--scenarios=bad.toml", "--brokers=0", "--out=s3a://a/b"):
        assert_refused("unsent.py", option)
    assert not Path("out").exists()
    Path("out").mkdir()
    Path("out/compare.tex").write_text("mine")
    assert_refused("unsent.py")
    Path("out/inputs.json").write_text('{"of": "another tool"}')
    assert_refused("unsent.py", "--resume")


def test_protocols_that_send_other_messages_make_the_same_moves():
    hunters = [
        LockstepHunter(load_hunt(protocol=name, brokers="2-5", moves="10-30").hunt)
        for name in ("mft-pubsub", "mft-pubsub-r")
    ]
    differing = 0
    for seed in range(30):
        first, second = (hunter.run(seed) for hunter in hunters)
        assert all(a == b for a, b in zip(first.moves, second.moves, strict=False))
        differing += not first.failures and first.steps != second.steps
    assert differing


def dies_at_seed_five(job):
    if job.seed == 5:
        os._exit(1)
    return {"error": None}


def test_forks_give_each_job_one_row_although_one_job_kills_its_process():
    batches = [Batch(Job("key", 0, None), range(100))]
    rows = [*run_side_by_side(dies_at_seed_five, batches, 3, float("inf"))]
    assert sorted(row["seed"] for row in rows) == [*range(100)]
    assert [row["seed"] for row in rows if row["error"]] == [5]


@pytest.mark.slow
@pytest.mark.needs("java")
def test_the_record_is_the_same_on_spark():
    assert compare("drops.py").returncode == 1
    without = record()
    os.rename("out", "without")
    assert compare("drops.py", "--master=local[2]").returncode == 1
    assert record() == without
