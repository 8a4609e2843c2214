"""The advertised bugs exist, under the stated hop tests and through the lines that are blamed."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from roamcheck import check, load
from support.commands import roamcheck

ROOT = Path(__file__).parents[2]
ROW = re.compile(r"\| `([\w-]+)` \| `([\w-]+)` \| (both|pseudocode only) \|$", re.MULTILINE)
FINDINGS = ROW.findall((ROOT / "FINDINGS.md").read_text(encoding="utf-8"))
COUNTEREXAMPLES = re.findall(
    r"^\| `([\w-]+)` \| `([\w-]+)` \| (?:`(.*)` )?\| (\d+) \| (?:(Alg.*) )?\|$",
    (ROOT / "docs" / "appendix" / "findings.md").read_text(encoding="utf-8"),
    re.MULTILINE,
)


@pytest.mark.parametrize("rule", ["message", "listed"])
@pytest.mark.parametrize(("scenario", "name", "rules"), FINDINGS)
def test_summary_says_under_which_hop_tests_a_bug_exists(scenario, name, rules, rule):
    result = check(load(scenario, reading={"hop-test": rule}), properties=[name])
    is_expected = rules == "both" or rule == "message"
    assert result[name].status == ("violated" if is_expected else "holds")


def test_demo_shows_a_scenario_whose_bugs_all_exist_under_both_hop_tests():
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    (demo,) = re.findall(r"^demo:.*\n.*roamcheck check ([\w-]+)", makefile, re.MULTILINE)
    assert {rules for scenario, _, rules in FINDINGS if scenario == demo} == {"both"}
    assert (ROOT / "docs" / "pictures" / f"{demo}.svg").exists()


def test_the_appendix_lists_counterexamples():
    assert len(COUNTEREXAMPLES) == 18


def executed_lines(replay_output: str) -> set[str]:
    """Return the papers' lines in the legend of a replay, each in the form "Alg. 6 l.28"."""
    lines = set()
    legend = re.findall(r"^ +\d+[a-z]+  \w+ (Alg\. \d+) l\.([\d–, ]+)$", replay_output, re.M)
    for algorithm, ranges in legend:
        for first, last in re.findall(r"(\d+)(?:–(\d+))?", ranges):
            lines |= {f"{algorithm} l.{n}" for n in range(int(first), int(last or first) + 1)}
    return lines


@pytest.mark.parametrize(("scenario", "name", "options", "steps", "blamed"), COUNTEREXAMPLES)
def test_a_counterexample_has_the_listed_length_and_executes_the_blamed_lines(
    scenario, name, options, steps, blamed, tmp_path, monkeypatch
):
    monkeypatch.setenv("COLUMNS", "80")
    world = "" if "--world" in options else "--world ideal"
    command = f"check {scenario} --property {name} {world} {options} --traces . --json -"
    result = json.loads(roamcheck(*command.split(), cwd=tmp_path).stdout)["properties"][name]
    assert (result["verdict"], result["length"]) == ("violated", int(steps))
    executed = executed_lines(roamcheck("replay", result["trace"], cwd=tmp_path).stdout)
    assert set(re.findall(r"Alg\. \d+ l\.\d+", blamed)) <= executed
