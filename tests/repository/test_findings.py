"""The advertised bugs exist under the hop test of the pseudocode and under that of the prose."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from roamcheck import check, load

ROOT = Path(__file__).parents[2]
ROW = re.compile(r"\| `([\w-]+)` \| `([\w-]+)` \| (both|pseudocode only) \|$", re.MULTILINE)
FINDINGS = ROW.findall((ROOT / "FINDINGS.md").read_text(encoding="utf-8"))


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
