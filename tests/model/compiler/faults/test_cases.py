"""Small protocols with known bugs and fixes, checked by roamcheck and by the oracle.

In cases/cases.json, `oracle_states` is the count of a separate prototype of the semantics.
`accept` names the doubts of a case whose verdicts need the defaults, which the oracle assumes.
"""

import json
import re
import runpy
from ast import literal_eval
from math import inf
from pathlib import Path

import pytest

from support.commands import roamcheck
from support.oracle.explorer import explore
from support.tables import sample

FOLDER = Path(__file__).with_name("cases")
CASES = json.loads((FOLDER / "cases.json").read_text())
# The oracle is slow. Each larger case has a smaller one of the same file.
MAX_ORACLE_STATES = 10_000


def cases_with(key, max_oracle_states=inf):
    return [
        pytest.param(case, id=" ".join([case["file"], *case["args"][1::2]]))
        for case in CASES
        if key in case and case.get("oracle_states", 0) <= max_oracle_states
    ]


def parse(text):
    try:
        return literal_eval(text)
    except ValueError:
        return text


@pytest.mark.parametrize("case", sample(cases_with("exit"), rows=11, seed=1))
def test_check_gives_the_expected_result(case, tmp_path):
    form = ["--json", "-"] if "verdicts" in case else []
    accept = [f"--accept={code}" for code in case.get("accept", ())]
    done = roamcheck("check", FOLDER / case["file"], *case["args"], *accept, *form, cwd=tmp_path)
    assert done.returncode in case["exit"], done.stderr
    if "says" in case:
        assert re.search(case["says"], done.stdout + done.stderr)
    if form:
        properties = json.loads(done.stdout)["properties"]
        assert [{name: prop["verdict"] for name, prop in properties.items()}] == case["verdicts"]


@pytest.mark.parametrize("case", sample(cases_with("oracle_states", MAX_ORACLE_STATES), rows=10))
def test_oracle_reproduces_the_verdicts_and_state_count(case):
    path, settings = FOLDER / case["file"], (arg.split("=") for arg in case["args"][1::2])
    build = runpy.run_path(str(path))[path.stem]
    graph = explore(build(**{name: parse(text) for name, text in settings}))
    assert [graph.verdicts()] == case["verdicts"]
    assert len(graph.states) == case["oracle_states"]
