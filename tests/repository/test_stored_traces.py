"""Every trace in traces/ replays, and shows what its name says. There is one for each figure and
each violated pair (protocol, property).
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

import pytest

from roamcheck import check, replay
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.trace_format import dumps, loads
from support.figures import FIGURES, OVERLAYS
from support.sources import files_in
from support.stored_counts import TABLES
from support.trace_flaws import flaws

ROOT = Path(__file__).parent.parent.parent
TRACES = files_in(ROOT / "traces", "*.jsonl")
COUNTEREXAMPLES = [path for path in TRACES if "." in path.stem]
TABLE = TABLES["real"]


@pytest.mark.parametrize("path", TRACES, ids=lambda path: path.stem)
@pytest.mark.quick
def test_stored_trace_replays_and_round_trips_byte_for_byte(path):
    text = path.read_text(encoding="utf-8")
    trace = loads(text, path.name)
    replayed = replay(path)
    assert len(replayed.steps) == trace.header.length > 0
    assert dumps(trace) == text


def flaws_of(trace):
    return {flaw for flaw, is_present in flaws(trace).items() if is_present}


@pytest.mark.parametrize("path", COUNTEREXAMPLES, ids=lambda path: path.stem)
def test_a_counterexample_shows_its_name_and_has_only_the_flaws_that_the_readme_lists(path):
    header = loads(path.read_text(encoding="utf-8"), path.name).header
    assert path.stem == f"{header.protocol}.{header.property}"
    readme = (ROOT / "traces/README.md").read_text(encoding="utf-8")
    listed = {
        flaw
        for patterns, flaw in re.findall(r"(?m)^\| `(.*)` \| (.*?) \|", readme)
        if any(fnmatchcase(path.stem, pattern) for pattern in patterns.split("`, `"))
    }
    assert flaws_of(replay(path)) == listed


def test_the_flaw_that_no_stored_trace_has_is_detected():
    trace = check("overlap-queue", properties=["no-duplicate"]).traces["no-duplicate"]
    assert flaws_of(trace) == {"literal text"}


def test_stored_traces_cover_each_paper_figure_and_each_violation():
    violated, scenario_of = set(), cache(load_scenario)
    for key, row in TABLE.items():
        scenario, protocol, readings = key.split()
        has_heartbeats = scenario_of(scenario).overlay is not None
        if readings == "printed" and has_heartbeats == (protocol == "none"):
            violated |= {f"{protocol}.{prop}" for prop in row["violated"]}
    assert {path.stem for path in TRACES} == {*violated, *FIGURES, *OVERLAYS}
