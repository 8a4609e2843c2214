"""The speed benchmark verifies counts, keeps finished rows and computes its ratios per round."""

import json
import runpy
import sys
from dataclasses import replace

import pytest
import speed
from doc_parts.speed import comparison, median_of
from harness import ROOT, BenchmarkError, run_timed
from speed_cases import CASES, WINDOW, Case
from spin import pan

from roamcheck import check
from support.tables import sample

SMALL = Case(WINDOW, "size=1 items=2", 13, naive=True)


@pytest.mark.parametrize(
    ("file", "name", "value"),
    sample(
        [
            ("history.py", "senders", 2),
            ("window.py", "items", 4),
            ("raft.py", "terms", 1),
            ("ring.py", "size", 4),
            ("selective_repeat.py", "items", 3),
            ("shopping_cart.py", "edits", "1,1"),
        ],
        rows=4,
    ),
)
def test_naive_search_and_reference_explorer_count_the_same_states(file, name, value):
    path = ROOT / "benchmarks" / "models" / file
    naive = [sys.executable, str(ROOT / "benchmarks" / "naive.py"), str(path), f"{name}={value}"]
    network = runpy.run_path(str(path))[path.stem](**{name: value})
    assert int(run_timed(naive).output) == check(network, engine="reference").stats.states


def test_searches_are_compared_per_step():
    runs = {
        "roamcheck": [{"cpu": 1, "steps": 3_000, "megabytes": 1}],
        "baseline": [{"cpu": 2, "steps": 1_000, "megabytes": 1}],
    }
    row = {"runs": runs, "versions": {}, "processor": "", "cores": 1, "load_average": 0}
    cells = comparison({"hunt-network": row}).splitlines()[2].replace("|", " ").split()
    assert cells == ["hunt-network", "3,000", "1.00", "3,000", "500", "6.00×"]


def test_wrong_count_fails_the_benchmark_and_keeps_other_rows(monkeypatch, tmp_path, capsys):
    monkeypatch.setitem(CASES, "test-wrong", replace(SMALL, states=14))
    monkeypatch.setitem(CASES, "test-right", SMALL)
    out = tmp_path / "speed.json"
    out.write_text('{"cases": {"earlier": {}}}')
    assert speed.main(["--only=test-*", "--tools=naive", "--rounds=2", f"--out={out}"]) == 1
    rows = json.loads(out.read_text())["cases"]
    assert list(rows) == ["earlier", "test-right"]
    assert [run["states"] for run in rows["test-right"]["runs"]["naive"]] == [13, 13]
    assert "test-wrong: naive: expected 14 states, got 13" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("result", "message"),
    [
        ({"states": 13, "complete": False}, "stopped after 13"),
        ({"states": 5, "complete": True, "reductions": []}, "expected 13"),
        ({"states": 6, "complete": True, "reductions": ["symmetry"]}, "at most 5"),
        (
            {"states": 5, "complete": True, "reductions": ["ranks"], "closure": {"scopes": []}},
            "expected 13",
        ),
    ],
)
def test_incomplete_or_miscounted_search_is_rejected(result, message):
    with pytest.raises(BenchmarkError, match=message):
        speed.verify_check(replace(SMALL, max_reduced_states=5), result, "roamcheck")


def test_spin_search_that_reaches_its_depth_limit_is_rejected():
    output = "error: max search depth too small\nerrors: 0\n9 states, stored\n9 transitions ("
    with pytest.raises(BenchmarkError, match="depth too small"):
        pan.counts(output)


def test_ratio_pairs_the_rounds_and_includes_compilation():
    runs = {
        "roamcheck": [{"cpu": seconds} for seconds in (1, 2, 4)],
        "spin": [{"cpu": seconds, "compile": 1} for seconds in (7, 1, 11)],
    }
    assert median_of({"runs": runs}, "spin", "ratio") == 3
    assert median_of({"runs": runs}, "naive", "ratio") is None
