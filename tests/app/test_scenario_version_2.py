"""Subscribers that publish, and replay by timestamp, in each command, engine and stored file."""

import json

import pytest

from roamcheck import check, load
from support.commands import roamcheck

SINCE = ("--protocol", "phoenix", "--reading", "replay=since-timestamp")
CORRECT = [("two-way-chat", "--protocol", "mft-pubsub-r"), ("unseen-at-hand-off", *SINCE)]


def saved_trace(folder, *target):
    assert roamcheck("check", *target, cwd=folder).returncode == 1
    return min(folder.rglob("*.jsonl"))


@pytest.mark.parametrize(
    "target", [("two-way-chat",), ("overlap-queue", *SINCE), ("overlap-queue",)]
)
def test_trace_replays_and_shows_timestamps_only_if_it_has_them(target, tmp_path):
    path = saved_trace(tmp_path, *target)
    header = json.loads(path.read_text(encoding="utf-8").splitlines()[0])
    assert header["property"] in roamcheck("replay", path).stdout
    assert ("last timestamp" in roamcheck("replay", path, "--to", "html").stdout) == (
        SINCE[-1] in target
    )
    itf = roamcheck("replay", path, "--to", "itf").stdout
    assert json.loads(itf)["states"]
    assert ("histories" in itf) == (SINCE[-1] in target)


def test_trace_with_replay_by_timestamp_under_another_protocol_is_refused(tmp_path):
    path = saved_trace(tmp_path, "overlap-queue", *SINCE)
    path.write_bytes(path.read_bytes().replace(b'"phoenix"', b'"mft-pubsub"'))
    result = roamcheck("replay", path)
    assert result.returncode == 2
    assert "replay=since-timestamp" in result.stderr


@pytest.mark.parametrize("target", CORRECT)
def test_logs_of_a_tcp_run_validate(target, tmp_path):
    result = roamcheck("run", *target, "--logs", "logs", cwd=tmp_path)
    assert result.returncode == 0, result
    manifest = min(tmp_path.rglob("scenario.toml"))
    assert "roamcheck-scenario/5" in manifest.read_text(encoding="utf-8")
    assert roamcheck("validate", manifest.parent, cwd=tmp_path).returncode == 0


@pytest.mark.parametrize("target", CORRECT)
def test_simulation_finds_no_violation(target, tmp_path):
    assert roamcheck("simulate", *target, "--seeds", 20, cwd=tmp_path).returncode == 0


@pytest.mark.parametrize(
    ("target", "prop"),
    [
        (("two-way-chat", "--protocol", "phoenix-2016"), "delivered"),
        (("overlap-queue", *SINCE), "no-duplicate"),
    ],
)
def test_search_finds_a_violation(target, prop, tmp_path):
    options = ("--property", prop, "--strategy", "swarm", "--seeds", 500, "--seed", 1)
    assert roamcheck("hunt", *target, *options, cwd=tmp_path).returncode == 1


@pytest.mark.parametrize("replay", ["wanted", "since-timestamp"])
@pytest.mark.parametrize("links", ["queued", "instant"])
def test_engines_agree_with_the_reference_explorer(replay, links):
    options = {"reading": {"replay": replay}, "assumptions": {"client-links": links}}
    system = load("two-way-chat", protocol="phoenix", **options)
    reference = check(system, engine="reference")
    for reduce in (False, True):
        result = check(system, reduce=reduce)
        assert [*map(type, result.verdicts.values())] == [*map(type, reference.verdicts.values())]
        assert reduce or result.stats.states == reference.stats.states
