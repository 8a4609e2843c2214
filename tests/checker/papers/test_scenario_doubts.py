"""A scenario is doubted only for what it was meant to test, and its file may accept a doubt."""

import json
from pathlib import Path

import pytest

from roamcheck import UsageError, check, load
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.model.papers.scenario import parse_scenario, to_toml
from support.commands import roamcheck

REPAIR = "mft-pubsub-r"
BUNDLED = sorted(
    path.stem for path in (Path(__file__).parents[3] / "model/scenarios").glob("*.toml")
)
TOO_LARGE = {"free-fork-4-two-subscribers", "peers-e", "peers-f"}
SCENARIO = """\
format = "roamcheck-scenario/5"
name = "mine"
{accept}
[network]
leaders = ["b1"]
links = [["b1", "b2"]]
[filters]
hot = {{ topic = "heat" }}
[subscribers.s1]
at = "b1"
filters = ["hot"]
[publishers.p1]
at = "b2"
[events.e1]
from = "p1"
attributes = {{ topic = "{topic}" }}
{more}
[free]
publish = 1
"""
OTHER_EVENT = '[events.e2]\nfrom = "p1"\nattributes = { topic = "cold" }'


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def write(topic="heat", accept="", more=""):
        Path("mine.toml").write_text(SCENARIO.format(topic=topic, accept=accept, more=more))
        return "mine.toml"

    return write


@pytest.mark.parametrize("name", [name for name in BUNDLED if name not in TOO_LARGE])
def test_bundled_scenario_that_the_repair_survives_passes(name):
    result = check(load(name, protocol=REPAIR), audit=0)
    assert result.exit_code in (ExitCode.HOLDS, ExitCode.VIOLATED), result.doubts


@pytest.mark.parametrize("name", ["delivered", "eventual-delivery"])
def test_scenario_without_events_is_doubted_only_if_delivery_is_named(name):
    assert check(load("figure-1a", protocol=REPAIR)).ok
    result = check(load("figure-1a", protocol=REPAIR), properties=[name])
    assert [each.label for each in result.doubts] == [f"vacuous:{name}"]


@pytest.mark.parametrize(("words", "code"), [("", 0), ("--property delivered", 3)])
def test_sweep_of_a_scenario_without_events(tmp_path, words, code):
    line = f"sweep figure-1a --protocol {REPAIR} --master none --out out {words}"
    assert roamcheck(*line.split(), cwd=tmp_path).returncode == code


def test_event_that_matches_no_filter_is_a_note_while_another_is_delivered(write):
    result = check(write(more=OTHER_EVENT))
    assert result.ok
    assert [each.label for each in result.warnings] == ["unmatched-event:e2"]


@pytest.mark.parametrize(
    ("accept", "code"),
    [
        ("", 3),
        ('accept = ["vacuous:delivered"]', 3),
        ('accept = ["vacuous:delivered", "vacuous:eventual-delivery"]', 0),
        ('accept = "vacuous"', 0),
    ],
)
def test_event_that_is_owed_to_nobody_is_a_doubt_unless_the_file_accepts_it(write, accept, code):
    file = write("haet", accept)
    assert check(file).exit_code == code
    assert roamcheck("check", file).returncode == code
    assert roamcheck("sweep", file, "--master", "none", "--out", "out").returncode == code
    assert roamcheck("report", "out").returncode == code


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ('["vacous"]', "the nearest is vacuous"),
        ('["unfinished-search"]', "no verdict to trust"),
        ('["vacuous:"]', "name a subject"),
        ("true", "accept takes the codes"),
    ],
)
def test_bad_accept_is_refused_with_its_line(write, value, problem):
    with pytest.raises(UsageError, match=f"mine.toml:3: accept = .*{problem}"):
        check(write(accept=f"accept = {value}"))


def test_accept_is_written_back_and_changes_no_digest(write):
    digest = load(write()).digest()
    file = write(accept='accept = ["vacuous"]')
    assert load(file).digest() == digest
    scenario = load_scenario(file)
    assert parse_scenario(to_toml(scenario), where="copy") == scenario


def test_trace_omits_accept(tmp_path):
    line = "check subscribe-here-then-there --property routing-converged --traces out"
    assert roamcheck(*line.split(), cwd=tmp_path).returncode == 1
    (path,) = (tmp_path / "out").glob("*.jsonl")
    header = json.loads(path.read_text().splitlines()[0])
    assert "accept" not in header["scenario"]
    assert roamcheck("replay", path).returncode == 0
