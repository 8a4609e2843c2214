"""What release 0.17 stored with a variant's parameters in the name of its file still opens."""

import pytest

from roamcheck import check, replay
from support.commands import roamcheck
from support.stored import copy_sample

OPTIONS = "--protocol capped.py:limited --set slots=0 --set ttl=inf --set tag=2"


@pytest.fixture(autouse=True)
def sample(tmp_path, monkeypatch):
    monkeypatch.chdir(copy_sample("0.17.0", "parameters", tmp_path))


def test_a_trace_replays_with_its_values():
    trace = replay("trace.jsonl", protocol="capped.py:limited")
    assert (trace.property, trace.warnings) == ("delivered", ())
    assert OPTIONS in roamcheck("replay", "trace.jsonl").stderr


def test_a_found_scenario_names_its_values():
    [warning] = [each for each in check("found.toml").warnings if each.code == "other-protocol"]
    assert OPTIONS in warning


def test_a_sweep_is_reported_with_its_values():
    done = roamcheck("report", "sweep", "--traces=saved")
    assert (done.returncode, OPTIONS in done.stdout) == (1, True), done.stdout + done.stderr
