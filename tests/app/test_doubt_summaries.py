"""A summary and its JSON say which doubts were refused, and which were accepted."""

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


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "model.py").write_text(MODEL)


def output(command):
    process = roamcheck(*command.split())
    assert process.returncode == 0, process.stderr
    return " ".join(process.stdout.split())


@pytest.mark.parametrize("is_vacuous", [True, False])
@pytest.mark.parametrize("command", ["check", "check --world both", "probability --at-most 0.1"])
def test_summary_and_json_name_the_doubt(command, is_vacuous):
    command += f" model.py --set vacuous={is_vacuous}"
    done = roamcheck(*command.split())
    assert done.returncode == 3 * is_vacuous
    assert ("NOT PASSED  [vacuous]" in done.stdout) is is_vacuous
    assert ("accepted vacuous:" in output(f"{command} --no-strict")) is is_vacuous
    lines = roamcheck(*f"{command} --no-strict --json -".split()).stdout.splitlines()
    assert {json.loads(line)["passes_strict"] for line in lines} == {not is_vacuous}


def test_a_measured_probability_only_lists_its_doubts():
    assert "warnings vacuous" in output("probability model.py")
    assert roamcheck("probability", "model.py", "--accept=vacuous").returncode == 2


@pytest.mark.parametrize(
    ("events", "option", "code"), [(0, "", 0), (0, "delivered", 3), (1, "delivered", 0)]
)
def test_an_enumeration_agrees_with_the_checks_of_its_scenarios(events, option, code, tmp_path):
    sizes = f"--enumerate --brokers 2 --moves 0 --publishers {events} --events {events}"
    asked = [f"--property={option}"] if option else []
    output(f"scenarios {sizes} --out saved")
    codes = {roamcheck("check", file, *asked).returncode for file in tmp_path.glob("saved/*.toml")}
    assert codes == {roamcheck("check", *sizes.split(), *asked).returncode} == {code}


def test_an_enumeration_refuses_only_a_property_that_no_scenario_tests():
    words = ["check", "--enumerate", "--brokers=2", "--moves=1", "--kinds=unsubscribe"]
    refused = roamcheck(*words, "--json=out.json")
    assert refused.returncode == 3
    assert "NOT PASSED  [vacuous]" in refused.stdout
    held = refused.stdout.partition("  hold  ")[2].partition("publisher-order")[0]
    assert ("well-formed" in held, "eventual-delivery" in held) == (True, False)
    *rows, totals = map(json.loads, Path("out.json").read_text().splitlines())
    assert ([*totals["vacuous"]], totals["passes_strict"]) == (["eventual-delivery"], False)
    assert {row["properties"]["delivered"].get("vacuous") for row in rows} == {True, None}
    assert all(row["properties"]["eventual-delivery"]["why"] for row in rows)
    assert roamcheck(*words, "--accept=vacuous:eventual-delivery").returncode == 0


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ("--brokers 3 --kinds migrate --at-most 1 --protocol simple-routing", 3),
        ("--brokers 2 --moves 0 --accept vacous", 2),
    ],
)
def test_an_enumeration_must_judge_something_and_know_its_codes(options, code):
    assert roamcheck("check", "--enumerate", *options.split()).returncode == code
