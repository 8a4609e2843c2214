"""A scenario's radio and its budget of losses imply each other, except in stored files."""

import tomllib
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.papers.families.hunt import DEFAULT_LOSSES
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.scenario_files import parse_stored
from roamcheck.checker.recordings import load_for_logs
from support.commands import roamcheck as run

SCENARIO = """\
format = "roamcheck-scenario/1"
name = "line"
protocol = "mft-pubsub-r"
network = { leaders = ["b1"], links = [["b1", "b2"]] }
filters = { hot = { topic = "heat" } }
subscribers = { s1 = { at = "b2", filters = ["hot"] } }
publishers = { p1 = { at = "b1" } }
events = { e1 = { from = "p1", attributes = { topic = "heat" } } }
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def written(radio=None, losses=None):
    text = SCENARIO + "[free]\npublish = 1\n"
    if losses is not None:
        text += f"losses = {losses}\n"
    if radio is not None:
        text += f'[assume]\nradio = "{radio}"\n'
    Path("scenario.toml").write_text(text)
    return text


def loss_of(system):
    return system.config.assume.radio, system.config.scenario.free.losses


@pytest.mark.parametrize(
    ("radio", "losses", "expected"),
    [
        (None, None, ("reliable", 0)),
        (None, 0, ("reliable", 0)),
        (None, 2, ("silent", 2)),
        ("detected", None, ("detected", 1)),
        ("detected", 2, ("detected", 2)),
        ("reliable", None, ("reliable", 0)),
    ],
)
def test_a_file_a_dict_and_the_options_agree(radio, losses, expected):
    text = written(radio, losses)
    assert loss_of(roamcheck.load("scenario.toml")) == expected
    assert loss_of(roamcheck.load(tomllib.loads(text))) == expected
    written()
    assumptions = radio and {"radio": radio}
    system = roamcheck.load("scenario.toml", assumptions=assumptions, losses=losses)
    assert loss_of(system) == expected
    assert roamcheck.check(system).exit_code == (1 if expected[0] == "silent" else 0)


@pytest.mark.parametrize(
    ("file", "options", "expected"),
    [
        (("detected", 2), {"losses": 3}, ("detected", 3)),
        (("detected", 2), {"radio": "silent"}, ("silent", 2)),
        (("silent", 2), {"radio": "reliable"}, ("reliable", 0)),
        (("silent", 2), {"losses": 0}, ("reliable", 0)),
        (("reliable", None), {"losses": 1}, ("silent", 1)),
    ],
)
def test_an_option_overrides_the_file_without_a_doubt(file, options, expected):
    written(*file)
    result = roamcheck.check("scenario.toml", **options)
    assert loss_of(result.system) == expected
    assert not result.warnings


def test_a_file_that_contradicts_itself_is_refused():
    written("reliable", 1)
    done = run("check", "scenario.toml")
    assert (done.returncode, "scenario.toml: a reliable radio" in done.stderr) == (2, True)


@pytest.mark.parametrize("option", ["--losses=1", "--radio=silent"])
@pytest.mark.parametrize(
    "line",
    [
        "check scenario.toml",
        "check --enumerate --brokers=2 --moves=0 --protocol=mft-pubsub-r",
        "sweep scenario.toml --master=none --out=swept",
    ],
)
def test_either_option_alone_loses_an_event(line, option):
    written()
    assert run(*line.split(), option).returncode == 1


def test_a_hunt_keeps_its_own_default():
    assert loss_of(load_hunt(brokers=2, assumptions={"radio": "silent"}))[1] == DEFAULT_LOSSES
    assert loss_of(load_hunt(brokers=2, losses=2)) == ("silent", 2)


@pytest.mark.parametrize(("radio", "losses"), [("reliable", 1), ("silent", None)])
def test_stored_logs_and_traces_keep_their_radio_and_budget(radio, losses):
    text = written(radio, losses)
    assert loss_of(load_for_logs(Path())) == (radio, losses or 0)
    moves = """
[[moves]]
id = "cut"
do = "link-down"
link = ["b1", "b2"]
"""
    stored = parse_stored(text + moves, "stored")
    result = roamcheck.check(stored, protocol="mft-pubsub", in_flight="lost")
    next(iter(result.traces.values())).save("trace.jsonl")
    assert loss_of(roamcheck.replay("trace.jsonl").system) == (radio, losses or 0)
