"""A sweep without scenarios: its rows and findings, which depend on nothing but the options."""

import json
from collections import defaultdict
from contextlib import nullcontext

import pytest

import roamcheck as api
from roamcheck.app.cli.terminal import report
from roamcheck.checker.sweeps.plans.hunts import plan, results
from roamcheck.checker.sweeps.plans.hunts.worker import HuntWorker
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.checker.sweeps.stores.parquet import table_rows, to_table
from roamcheck.checker.sweeps.stores.storage import LocalStore
from roamcheck.model.support import formats
from support.commands import roamcheck
from support.contract import MUTANT

HUNT = ("sweep", "--master=none")
SEEDS = 24
IMPURE = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

calls = []

def is_closer(broker, subscriber, hops, listed_hops, rules):
    calls.append(1)
    return listed_hops <= broker.stamp(subscriber).h

protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
"""


@pytest.fixture(scope="module", autouse=True)
def short_stages():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(plan, "FIRST_STAGE", 16)
        patch.setattr(results, "SHRUNK_PER_KIND", 2)
        yield


@pytest.fixture(scope="module")
def finished(tmp_path_factory):
    out = tmp_path_factory.mktemp("hunt")
    assert hunt(out)["exit_code"] == 1
    return out


def with_brokers(*options):
    """Add the usual brokers unless some are given, since a repeated flag would make a grid."""
    is_given = any(str(each).startswith("--brokers") for each in options)
    return options if is_given else ("--brokers=2-5", *options)


def hunt(out, *options):
    if not any(str(each).startswith("--seeds") for each in options):
        options = (f"--seeds={SEEDS}", *options)
    result = roamcheck(*HUNT, "--out", out, "--json=-", *with_brokers(*options))
    assert result.stdout, result.stderr
    return json.loads(result.stdout)


def by_job(rows):
    return {row["job"]: row | {"seconds": None, "attempt": None} for row in rows}


def contents(out):
    files = {path.name: path.read_bytes() for path in (out / "findings").iterdir()}
    return by_job(LocalStore(out).rows()), files


def test_each_seed_has_a_row_and_the_lowest_of_each_kind_are_shrunk(finished):
    store = LocalStore(finished)
    assert store.manifest()["format"] == formats.SWEEP
    runs = [row for row in store.rows() if row["seed"] is not None]
    assert sorted(row["seed"] for row in runs) == [*range(SEEDS)]
    assert all(2 <= row["brokers"] <= 5 and row["moves"] <= row["steps"] for row in runs)
    assert len({tuple(row["lines"]) for row in runs}) > SEEDS / 2
    failing = defaultdict(list)
    for row in runs:
        if row["failed_property"]:
            failing[row["failed_property"], row["failed_conjunct"]].append(row["seed"])
    assert max(map(len, failing.values())) > 2
    shrunk = {row["shrunk_seed"] for row in store.rows()} - {None}
    assert shrunk == {seed for seeds in failing.values() for seed in sorted(seeds)[:2]}


def test_files_of_a_finding_replay_and_fail_a_check(finished):
    finding = hunt(finished, "--resume")["hunts"][0]["findings"][0]
    assert api.replay(finished / finding["trace"]).length > 0
    name = finding["failed_property"]
    assert api.check(finished / finding["scenario"], properties=name, first=True)[name].failed


def test_a_seed_counts_against_every_property_that_it_violates(tmp_path):
    # The leading failure of this seed shrinks to a run that lacks another of its failures.
    (entry,) = hunt(tmp_path, "--brokers=2-8", "--strategy=hypothesis", "--seed=7", "--seeds=1")[
        "hunts"
    ]
    violated = {kind["property"] for kind in entry["failures"]}
    assert len(violated) > len(entry["findings"]) > entry["cut_short"] == 1
    traces = {name: path for found in entry["findings"] for name, path in found["traces"].items()}
    for name in violated:
        assert api.replay(tmp_path / traces[name]).property == name


@pytest.mark.slow
def test_resume_with_more_seeds_and_gaps_gives_the_same_results(finished, tmp_path):
    hunt(tmp_path, "--seeds=19")
    # A kill on Spark leaves gaps, since tasks end in any order.
    store = LocalStore(tmp_path)
    kept = [row for row in store.rows() if row["seed"] not in range(3, 12)]
    for path in store.files():
        path.unlink()
    store.append(to_table(kept, JOBS))
    hunt(tmp_path, "--resume")
    assert contents(tmp_path) == contents(finished)


def test_interrupted_hunt_has_the_findings_of_its_finished_stages(tmp_path, monkeypatch):
    seed_columns = HuntWorker.seed_columns

    def interrupted(worker, number, seed):
        if seed == 17:
            raise KeyboardInterrupt
        return seed_columns(worker, number, seed)

    monkeypatch.setattr(HuntWorker, "seed_columns", interrupted)
    record = hunt(tmp_path, "--workers=1")
    assert (record["complete"], record["hunts"][0]["seeds"]) == (False, 17)
    assert (tmp_path / record["hunts"][0]["findings"][0]["trace"]).exists()


def test_axes_combine_and_a_hunt_without_failures_passes(tmp_path):
    radios = ("--radio=reliable", "--radio=silent:1", "--reading=acknowledged-links=on")
    record = hunt(tmp_path, "--seeds=2", "--protocol=mft-pubsub-r", *radios)
    assert record["exit_code"] == 0
    assert {entry["label"]: entry["outcomes"] for entry in record["hunts"]} == {
        "mft-pubsub-r radio=reliable": {"undecided": 2},
        "mft-pubsub-r radio=silent:1": {"undecided": 2},
    }


def test_mutant_has_lines_and_scenarios_but_no_traces(tmp_path):
    (entry,) = hunt(tmp_path, "--seeds=6", "--mutant", MUTANT)["hunts"]
    assert (entry["label"], entry["errors"]) == (f"mft-pubsub mutant={MUTANT}", [])
    assert {path.suffix for path in (tmp_path / "findings").iterdir()} == {".toml"}
    assert any(row["lines"] for row in LocalStore(tmp_path).rows())


def test_impure_variant_stops_after_one_stage_and_the_others_go_on(tmp_path):
    file = tmp_path / "impure.py"
    file.write_text(IMPURE)
    protocols = ("--protocol", file, "--protocol=mft-pubsub-r")
    record = hunt(tmp_path / "out", *protocols, "--kinds=migrate", "--strategy=random")
    assert record["exit_code"] == 2
    assert [entry["seeds"] for entry in record["hunts"]] == [16, SEEDS]
    (error,) = record["hunts"][0]["errors"]
    assert "calls" in error["error"]


@pytest.mark.parametrize(
    ("option", "text"),
    [
        ("--seeds=0", "at least one seed"),
        ("--mutant=nothing", "unknown mutant"),
        ("--seed=1", "its seed is 0"),
        ("--brokers=4", "its brokers are"),
        ("--world=ideal", "its world is"),
    ],
)
def test_bad_options_and_another_hunt_are_refused(finished, option, text):
    result = roamcheck(*HUNT, "--out", finished, "--resume", *with_brokers(option))
    assert result.returncode == 2
    assert text in " ".join(result.stderr.split())


@pytest.mark.parametrize(
    ("keywords", "text"),
    [
        ({}, "brokers="),
        ({"target": "figure-1b", "brokers": 3}, "is for a hunt"),
        ({"brokers": 3, "examples": 5}, "does not apply to a hunt"),
        ({"brokers": 3, "seeds": [1, 5]}, "consecutive"),
    ],
)
def test_api_refuses_keywords_that_do_not_apply(keywords, text):
    with pytest.raises(api.UsageError, match=text):
        api.sweep(**keywords)


@pytest.mark.slow
class TestOnSpark:
    def test_api_gives_the_rows_of_the_command_without_spark(
        self, connect_url, finished, monkeypatch
    ):
        monkeypatch.setattr("roamcheck.checker.sweeps.stores.local_store.MAX_DRIVER_ROWS", 0)
        with sweep_session(connect_url) as spark:
            table = api.sweep(brokers="2-5", seeds=SEEDS, spark=spark).toArrow()
            assert results.tally(LocalStore(finished, spark)) == results.tally(LocalStore(finished))
        assert by_job(table_rows(table)) == by_job(LocalStore(finished).rows())


def test_progress_counts_the_seeds_from_the_first_one(tmp_path, monkeypatch):
    lines = []
    monkeypatch.setattr(report, "status", lambda: nullcontext(lines.append))
    hunt(tmp_path, "--brokers=2", "--protocol=mft-pubsub-r", "--seed=7", "--seeds=2")
    assert any(line.startswith("first 2 of 2 seeds: ") for line in lines), lines
