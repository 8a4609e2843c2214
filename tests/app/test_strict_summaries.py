"""A summary says that a pass would fail `--strict` if, and only if, it would."""

import json
from pathlib import Path

import pytest

from support.commands import roamcheck

MODEL = """
from roamcheck import Network, Node

class Peer(Node):
    def __init__(self):
        self.got = 0

    def start(self):
        if self.name == "a":
            self.send("b", "hello")

    def receive(self, sender, message):
        self.got += 1

def is_greeted(b):
    return b.got == 1

def is_flooded(b):
    return b.got > 1

def protocol(vacuous=True):
    premise = is_flooded if vacuous else is_greeted
    nodes = {"a": Peer(), "b": Peer()}
    return Network(nodes, [("a", "b")], leads_to=[(premise, is_greeted)])
"""
DOUBT = "would fail --strict"


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "model.py").write_text(MODEL)


def output(command):
    process = roamcheck(*command.split())
    assert process.returncode == 0, process.stderr
    return " ".join(process.stdout.split())


@pytest.mark.parametrize("is_vacuous", [True, False])
@pytest.mark.parametrize(
    "command", ["check", "check --world both", "probability", "probability --at-most 0.1"]
)
def test_summary_and_json_agree_with_strict_mode(command, is_vacuous):
    target = f"model.py --set vacuous={is_vacuous}"
    assert roamcheck("check", *target.split(), "--strict").returncode == 3 * is_vacuous
    assert (DOUBT in output(f"{command} {target}")) is is_vacuous
    lines = roamcheck(*f"{command} {target} --json -".split()).stdout.splitlines()
    assert {json.loads(line)["passes_strict"] for line in lines} == {not is_vacuous}


@pytest.mark.parametrize(
    ("arguments", "printed"),
    [
        ("model.py --set vacuous=true,false", f"passed, but {DOUBT}: vacuous=true "),
        ("model.py --set vacuous=true,false --loss 0.1", f"but 1 of those {DOUBT}"),
        ("publisher-roams two-brokers-subscribe", f"pass, but {DOUBT} 1"),
    ],
)
def test_sweep_and_its_report_count_the_doubtful_passes(arguments, printed, tmp_path):
    assert printed in output(f"sweep {arguments} --out results --master none")
    assert f"but 1 of those {DOUBT}" in output("report results -v --html report.html")
    assert DOUBT in output("report results")
    assert DOUBT in (tmp_path / "report.html").read_text()


@pytest.mark.parametrize("events", [0, 1])
def test_an_enumeration_counts_the_vacuous_passes_that_strict_mode_refuses(events, tmp_path):
    sizes = f"--enumerate --brokers 2 --moves 0 --publishers {events} --events {events}"
    output(f"scenarios {sizes} --out saved")
    codes = [roamcheck("check", file, "--strict").returncode for file in tmp_path.glob("saved/*")]
    summary = output(f"check {sizes}")
    if events:
        assert set(codes) == {0}
        assert "vacuous" not in summary
    else:
        assert set(codes) == {3}
        assert f"{len(codes)} scenarios with vacuous" in summary
    assert {roamcheck("check", *sizes.split(), "--strict").returncode} == set(codes)
    assert (DOUBT in summary) == (not events)


def test_an_enumeration_refuses_only_a_property_that_no_scenario_tests():
    words = ["check", "--enumerate", "--brokers=2", "--moves=1", "--kinds=unsubscribe", "--strict"]
    refused = roamcheck(*words, "--json=out.json")
    assert refused.returncode == 3
    assert "NOT PASSED  [vacuous]" in refused.stdout
    held = refused.stdout.partition("  hold  ")[2].partition(": in ")[0]
    assert ("well-formed" in held, "deliver" in held) == (True, False)
    *rows, totals = map(json.loads, Path("out.json").read_text().splitlines())
    assert ([*totals["vacuous"]], totals["passes_strict"]) == (["eventual-delivery"], False)
    assert {row["properties"]["delivered"].get("vacuous") for row in rows} == {True, None}
    assert all(row["properties"]["eventual-delivery"]["why"] for row in rows)
    assert roamcheck(*words, "--accept=vacuous:eventual-delivery").returncode == 0


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--brokers 3 --kinds migrate --at-most 1 --protocol simple-routing", 3),
        ("--brokers 2 --moves 0 --property publisher-order", 3),
        ("--brokers 2 --moves 0 --accept vacous", 2),
    ],
)
def test_a_strict_enumeration_must_judge_something_and_know_its_codes(options, code):
    assert roamcheck("check", "--enumerate", "--strict", *options.split()).returncode == code
