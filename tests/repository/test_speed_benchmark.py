"""The speed benchmark verifies counts, keeps finished rows and computes its ratios per round."""

import json
from dataclasses import replace

import naive_bfs
import pytest
import speed
from doc_parts.speed import median_of
from harness import ROOT, BenchmarkError
from speed_cases import CASES, WINDOW, Case
from spin import pan

from roamcheck import check

SMALL = Case(WINDOW, "size=1 items=2", 13, naive=True)


@pytest.mark.integration
@pytest.mark.parametrize(
    "model", ["history.py senders=2", "window.py items=4", "raft.py terms=1", "ring.py size=4"]
)
def test_naive_bfs_and_reference_explorer_count_the_same_states(model):
    file, setting = model.split()
    network = naive_bfs.load_network(str(ROOT / "benchmarks" / "models" / file), setting)
    assert naive_bfs.NaiveSearch(network).run() == check(network, engine="reference").stats.states


@pytest.mark.integration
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
