"""Every version of every format has a stored sample, which today's code understands.

A sample's folder names the release or commit that wrote it, or for a scenario, that accepted it.
Of `0.4.0/many`, most files of jobs are left out: version 3 takes over 5,000 searches.
The samples that are only listed here are opened by the other tests of this folder.
"""

import asyncio
import json
import re
import socket
import tomllib

import pyarrow.parquet as pq
import pytest

from roamcheck.programs.searches.deviations.stored import Subtree
from roamcheck.server.broker.peers import parse_tree
from roamcheck.server.broker.service import BrokerService
from support.commands import roamcheck
from support.reports import report_json
from support.sources import FOLDERS, source_files
from support.stored import RESUMABLE, SAMPLES, copy_sample, json_lines, snapshot

ROOT = SAMPLES.parents[2]
# The file that bears each marker.
FILES = {
    "scenario/1": "c5a61bd/scenario.toml",
    "scenario/2": "0.2.0/two-way-chat.toml",
    "scenario/3": "0.5.0/free-filters.toml",
    "scenario/4": "0.6.0/twice.toml",
    "scenario/5": "accepting/nobody-listens.toml",
    "trace/1": "c5a61bd/traces/turn.jsonl",
    "trace/2": "0.2.0/two-way-chat.phoenix.delivered.jsonl",
    "trace/3": "0.5.0/free-filters.mft-pubsub.delivered.jsonl",
    "trace/4": "0.6.0/twice.mft-pubsub-r+untidy.only_neighbours.jsonl",
    "trace/5": "written/lost-hop.jsonl",
    "trace/6": "typed-parameters/trace.jsonl",
    "network-trace/1": "c5a61bd/network-trace.jsonl",
    "network-trace/2": "0.4.0/tally.is_small.jsonl",
    "network-trace/3": "0.6.0/deviations/traces/shop.sold_once.jsonl",
    "network-trace/4": "0.7.0/auction.rests.jsonl",
    "network-trace/5": "clocks/old-old.jsonl",
    "network-trace/6": "clocks/fresh-old.jsonl",
    "network-trace/7": "real-draws/dice.jsonl",
    "log/1": "0.2.0/logs/store.ndjson",
    "log/2": "0.2.0/logs/writer.ndjson",
    "log/3": "0.8.0/logs/n00.ndjson",
    "log/4": "listed-filters/logs/s1.ndjson",
    "network/1": "0.2.0/logs/network.json",
    "sweep/1": "c5a61bd/sweep/sweep.json",
    "sweep/2": "0.3.0/odds/sweep.json",
    "sweep/3": "0.4.0/many/sweep.json",
    "sweep/4": "0.5.0/hunt/sweep.json",
    "sweep/5": "0.6.0/deviations/sweep.json",
    "sweep/6": "0.7.0/scopes/sweep.json",
    "sweep/7": "0400f56d/warned/sweep.json",
    "sweep/8": "e5df41fe/bursts/sweep.json",
    "sweep/9": "62c91952/long/sweep.json",
    "sweep/10": "0.13.0/loss/sweep.json",
    "sweep/11": "0.14.0/sizes/sweep.json",
    "sweep/12": "one-gate/doubted/sweep.json",
    "sweep/13": "study/bursts/sweep.json",
    "sweep/14": "typed-parameters/sweep/sweep.json",
    "outcomes/1": "0.6.0/deviations/jobs/part-dcd90fea-f3ea-4995-a6df-343599f9d4ec.parquet",
    "outcomes/2": "0.7.0/outcomes.parquet",
    "grid/1": "b2185363/grid/grid.json",
    "probability/1": "0.3.0/odds/grid.jsonl",
    "comparison/1": "6d496dac/comparison/inputs.json",
    "comparison/2": "0.13.0/compare.json",
    "evaluation/1": "0.2.0/evaluation/runs.parquet",
    "database/1": "0.2.0/database/roamcheck-database.json",
    "checkpoint 1": "c5a61bd/checkpoint/checkpoint.json",
    "frontier 1": "e5db5db/frontier/checkpoint.json",
    "frontier 2": "c5a61bd/frontier/checkpoint.json",
    "broker/1": "listed-filters/connection.txt",  # only in the greeting that offers version 2
    "broker/2": "listed-filters/connection.txt",
    "broker-data/1": "stored-queues/b1.sqlite",
    "broker-data/2": "marked-commits/b1.sqlite",
    "result/1": "marked-records/check.jsonl",
}


def sample(version):
    return SAMPLES / FILES[version]


def copy_folder(version, tmp_path):
    release, folder, _ = FILES[version].split("/")
    return copy_sample(release, folder, tmp_path)


def output_of(*command):
    """Return what a successful command prints, with single spaces between the words."""
    result = roamcheck(*command)
    assert (result.returncode, result.stderr) == (0, "")
    return " ".join(result.stdout.split())


def versions_in_source():
    """Return each version up to the newest. Not every marker is in `model/support/formats.py`."""
    versions = set()
    for _, path in source_files(*FOLDERS):
        source = path.read_text(encoding="utf-8")
        for name, newest in re.findall(r'"roamcheck-([a-z-]+[/ ])(\d+)"', source):
            versions.update(f"{name}{number}" for number in range(1, int(newest) + 1))
    return versions


def test_every_version_that_the_source_knows_has_a_sample():
    assert versions_in_source() == set(FILES)
    for version in FILES:
        assert f"roamcheck-{version}".encode() in sample(version).read_bytes(), version


@pytest.mark.parametrize(
    ("version", "table"),
    [
        ("scenario/2", "events"),
        ("scenario/3", "free"),
        ("scenario/4", "expect"),
        ("scenario/5", "accept"),
    ],
)
def test_scenario_keeps_what_its_version_added(version, table):
    shown = json.loads(output_of("scenarios", "show", sample(version), "--json=-"))
    stored = tomllib.loads(sample(version).read_text(encoding="utf-8"))
    assert shown["format"] == "roamcheck-scenario/5"
    assert shown[table] == stored[table]


@pytest.mark.parametrize(
    ("version", "options"),
    [
        ("trace/2", ()),
        ("trace/3", ()),
        ("trace/4", ("--protocol", SAMPLES / "0.6.0/greeter.py:untidy")),
        ("trace/5", ()),
        ("trace/6", ("--protocol", SAMPLES / "0.17.0/parameters/capped.py:limited")),
        ("network-trace/3", ("--model", SAMPLES / "0.6.0/till.py:shop")),
        ("network-trace/4", ("--model", SAMPLES / "0.7.0/radio.py:auction")),
        ("network-trace/7", ("--model", SAMPLES / "real-draws/dice.py")),
    ],
)
def test_trace_replays_to_its_violation(version, options):
    header, *steps = json_lines(sample(version).read_text(encoding="utf-8"))
    result = roamcheck("replay", sample(version), *options)
    assert result.returncode == 0, result.stderr
    name = {"rests": "terminates"}.get(header["property"], header["property"])  # as users say it
    assert f"{name} is violated, {len(steps)} steps" in " ".join(result.stdout.split())


@pytest.mark.parametrize(
    ("release", "model", "steps"), [("0.2.0", "models.py:store", 4), ("0.8.0", "clocks.py", 7)]
)
def test_logs_are_a_run_of_their_model(release, model, steps):
    output = output_of("validate", SAMPLES / release / "logs", "--of", SAMPLES / release / model)
    assert output.startswith(f"a run of the model: 4 lines, {steps} steps")


def test_logs_of_acknowledged_links_are_a_run_of_their_scenario():
    folder = SAMPLES / "0.16.0" / "acknowledged"
    options = "--protocol=mft-pubsub-r", "--reading=acknowledged-links=on"
    output = output_of("validate", folder, "--of", "client-then-broker", *options)
    assert output.startswith("a run of the model")


REPORTED = {
    "grid/1": "losses=1 35 violated in 4 steps violated in 5 steps",
    "sweep/2": "copies=1 0.1 0.19 0.19 copies=2 0.1 0.0361 0.0361",  # records of probability/1
    "sweep/3": "searched undecided 327 3,128",
    "sweep/4": "mft-pubsub 77 of 93",  # the lines of pseudocode that the hunt reached
    "sweep/5": "sold_once violated 11",
    "sweep/6": "neighbours_agree in n2-concurrent1. The example has 2 nodes, 2 moves, 3 steps",
    "sweep/8": "the limit 65,535",
    "sweep/9": "Radio.sent still grew after 1,102 in a row",
    "sweep/10": "46.9 (0–99.6) mft-pubsub, 43.8% still stored",
    "sweep/11": "Failing runs by nodes",
    "sweep/12": "has a doubt in 1 configuration",
    "sweep/13": "expiry.cap-1.ttl-4 (bursts of 4), 31.2% given up",
    "sweep/14": "capped.limited.slots-0.ttl-inf.tag-_2_ violates delivered",
}


@pytest.mark.parametrize("version", REPORTED)
def test_report_shows_the_stored_results(version, tmp_path):
    result = roamcheck("report", copy_folder(version, tmp_path), "-v")
    assert result.returncode in (0, 1, 3), result.stderr
    assert REPORTED[version] in " ".join(result.stdout.split())


def test_stored_finding_keeps_the_length_of_its_burst(tmp_path):
    report = report_json(copy_folder("sweep/9", tmp_path))
    assert report["causes"][0]["burst"] == {"fails_with": 256, "passes_with": 255}


@pytest.mark.parametrize(
    ("version", "label"), [("sweep/7", "blind-property:blind"), ("sweep/12", "vacuous")]
)
def test_stored_warning_can_be_accepted(version, label, tmp_path):
    report = ("report", copy_folder(version, tmp_path))
    assert roamcheck(*report).returncode == 3
    assert roamcheck(*report, f"--accept={label}").returncode == 0


def test_outcomes_of_a_job_are_decoded():
    rows = pq.read_table(sample("outcomes/2")).to_pylist()
    jobs = [Subtree.from_text(row["result"]) for row in rows]
    largest = max((job.outcomes for job in jobs), key=len)
    ends = [(outcome.end.value, outcome.steps) for outcome in largest.values()]
    assert ends == [("rest", 8), ("rest", 7), ("rest", 9)]


@pytest.mark.parametrize("version", ["checkpoint 1", "frontier 1", "frontier 2"])
def test_checkpoint_is_recognized_and_archived(version, tmp_path):
    folder = copy_folder(version, tmp_path)
    result = roamcheck("check", "two-brokers-subscribe", "--checkpoint", folder, "--resume")
    assert result.returncode == 0
    assert snapshot(folder / "previous-1") == snapshot(sample(version).parent)


def test_database_supplies_the_violation_that_one_run_misses(tmp_path):
    model = SAMPLES / "0.2.0/models.py:store"
    search = ("hunt", model, "--property=kept", "--seeds=1", "--seed=3", "--json=-")
    assert roamcheck(*search).returncode in (0, 3)
    assert roamcheck(*search, "--database", copy_folder("database/1", tmp_path)).returncode == 1


def test_evaluation_keeps_its_marker_and_columns(tmp_path):
    """Only the tools of users read this table, so it is the writer that must not change."""
    assert roamcheck(*RESUMABLE["evaluation"], tmp_path).returncode == 0
    new = pq.read_schema(tmp_path / "runs.parquet")
    old = pq.read_schema(sample("evaluation/1"))
    assert new.metadata[b"format"] == old.metadata[b"format"]
    assert set(new) >= set(old)


@pytest.mark.parametrize("version", ["broker-data/1", "broker-data/2"])
def test_broker_starts_with_the_filters_and_queues_that_it_has_stored(version, tmp_path):
    (tmp_path / "b1.sqlite").write_bytes(sample(version).read_bytes())
    broker = BrokerService("b1", parse_tree({"b1": "127.0.0.1:7001"}), None, print, tmp_path)
    broker.store.db.close()
    assert broker.router.state.filters("phone") == ('{"topic":"heat"}',)
    assert [json.loads(event)[2] for event in broker.router.backlogs["phone"].events] == [0, 1]


def test_broker_answers_a_recorded_client_as_the_first_broker_did(tmp_path):
    """The client subscribes, publishes an event, and receives it."""
    lines = [line.split(b" ", 1) for line in sample("broker/2").read_bytes().splitlines(True)]
    requests = [line for sender, line in lines if sender == b"client"]
    recorded = [line for sender, line in lines if sender == b"broker" and b'"ack"' not in line]

    async def converse(listener):
        host, port = listener.getsockname()
        broker = BrokerService("b1", parse_tree({"b1": f"{host}:{port}"}), None, print, tmp_path)
        serving = asyncio.create_task(broker.serve(listener))
        reader, writer = await asyncio.open_connection(host, port)
        # How many acknowledgements are sent, and when, depends on timing.
        answers = (json.loads(line) async for line in reader if b'"ack"' not in line)
        try:
            for line in requests:
                writer.write(line)
                # Wait for each answer, or the broker may put two into one frame.
                if b'"ack"' not in line:
                    expected = json.loads(recorded.pop(0))
                    answer = await anext(answers)
                    assert {key: answer.get(key) for key in expected} == expected
        finally:
            writer.close()
            serving.cancel()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        asyncio.run(asyncio.wait_for(converse(listener), timeout=30))
    assert not recorded


def test_comparison_of_another_release_is_archived_whole(tmp_path):
    folder = copy_folder("comparison/1", tmp_path)
    before = snapshot(folder)
    command = "compare", "phoenix", "--scenarios=none", "--seconds=0.001", "--out", folder
    assert (roamcheck(*command).returncode, snapshot(folder)) == (2, before)
    assert roamcheck(*command, "--resume").returncode == 1  # phoenix lacks some moves
    assert snapshot(folder / "previous-1") == before


@pytest.mark.slow
def test_comparison_is_resumed_to_its_verdict(tmp_path):
    """The sample leaves out the subfolders, which are ordinary sweeps. So they run again."""
    folder = copy_folder("comparison/1", tmp_path)
    stored = json.loads((folder / "compare.json").read_text(encoding="utf-8"))
    options = "--base=simple-routing", "--seeds=10", "--brokers=2", "--scenarios=none"
    result = roamcheck("compare", "phoenix", *options, "--out", folder, "--resume", "--json=-")
    record = json.loads(result.stdout)
    assert record["verdict"] == stored["verdict"]
    assert record.keys() >= stored.keys()
