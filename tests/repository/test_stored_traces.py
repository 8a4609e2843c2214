"""Every trace in traces/ replays; there is one for each figure and each violated pair
(protocol, property).
"""

from __future__ import annotations

from pathlib import Path

import pytest

from roamcheck import replay
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.trace_format import dumps, loads
from support.figures import FIGURES, OVERLAYS
from support.stored_counts import TABLES

ROOT = Path(__file__).parent.parent.parent
TRACES = sorted((ROOT / "traces").glob("*.jsonl"))
TABLE = TABLES["real"]


@pytest.mark.parametrize("path", TRACES, ids=lambda path: path.stem)
def test_stored_trace_replays_and_round_trips_byte_for_byte(path):
    text = path.read_text(encoding="utf-8")
    trace = loads(text, path.name)
    replayed = replay(path)
    assert len(replayed.steps) == trace.header.length > 0
    assert dumps(trace) == text


def test_stored_traces_cover_each_paper_figure_and_each_shortest_violation():
    shortest: dict[str, int] = {}
    for key, row in TABLE.items():
        scenario, protocol, readings = key.split()
        has_heartbeats = load_scenario(scenario).overlay is not None
        if readings == "printed" and has_heartbeats == (protocol == "none"):
            for prop, length in row["violated"].items():
                name = f"{protocol}.{prop}"
                shortest[name] = min(shortest.get(name, length), length)
    lengths = {
        path.stem: loads(path.read_text(encoding="utf-8"), path.name).header.length
        for path in TRACES
    }
    assert {name: lengths[name] for name in shortest} == shortest
    assert set(lengths) == {*shortest, *FIGURES, *OVERLAYS}
