"""The report of a hunt with several workloads agrees with its rows, and fits on the last screen."""

import json
import re
from collections import Counter
from math import sqrt

import pyarrow.parquet as pq
import pytest

from roamcheck.checker.sweeps.report.summaries.rates import with_rate
from roamcheck.checker.sweeps.report.wording.hunt_rates import rate_text
from support.commands import roamcheck
from support.reports import report_json
from support.stored import copy_sample

LINKED = """
from roamcheck import variant
from roamcheck.spec.state import Broker


def never_alone(b: Broker):
    return len(b.neighbours) > 0


protocol = variant("mft-pubsub", always=[never_alone])
"""
KINDS = "--kinds=link-down", "--kinds=client-move", "--kinds=migrate", "--kinds=link-down,merge"
HIDING = "may fill several rows or hide another"


def run(folder, *words):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("COLUMNS", "80")
        return roamcheck(*words, cwd=folder)


def sweep(folder, *options):
    (folder / "linked.py").write_text(LINKED)
    return run(folder, "sweep", *options, "--master=none", "--out=out", "--json=sweep.json")


@pytest.fixture(scope="module")
def grid(tmp_path_factory):
    """The folder of a sweep with twelve cells, and the sweep's output."""
    folder = tmp_path_factory.mktemp("grid")
    options = "--protocol=linked.py", "--property=never_alone", "--regressions"
    done = sweep(folder, *options, "--brokers=2,3,4", "--moves=4", *KINDS, "--seeds=3")
    assert done.returncode == 1, done.stderr
    return folder, done.stdout


def last_screen(text):
    rows = [line[i : i + 80] for line in text.splitlines() for i in range(0, len(line) or 1, 80)]
    return "\n".join(rows[-24:])


def calls_it_a_regression(text):
    return re.search(r"(?<!--)regression", text) is not None


def test_the_shares_and_moves_agree_with_the_rows(grid):
    folder, _ = grid
    rows = [r for r in pq.read_table(folder / "out/jobs").to_pylist() if r["seed"] is not None]
    reported = report_json(folder / "out")["hunts"]
    swept = json.loads((folder / "sweep.json").read_text())["hunts"]
    assert len(reported) == 12
    assert 0 < sum(row["outcome"] == "violated" for row in rows) < len(rows)
    for hunt in (*reported, *swept):
        own = [row for row in rows if dict(row["workload"]) == hunt["workload"]]
        rate = hunt["rates"]["never_alone"]
        failed = sum(row["failed_property"] == "never_alone" for row in own)
        assert (rate["violated"], rate["searches"]) == (failed, 3)
        for end in rate["low"], rate["high"]:  # Wilson's ends are 1.96 standard errors away
            error = sqrt(end * (1 - end) / 3)
            assert abs(failed / 3 - end) == pytest.approx(1.96 * error, abs=1e-3)
        made = [{move for move, count in row["move_counts"] if count} for row in own]
        assert +Counter(hunt["runs_with_move"]) == Counter(m for each in made for m in each)


def test_the_last_screen_has_the_table_and_the_verdict(grid):
    folder, swept = grid
    hunts = report_json(folder / "out")["hunts"]
    for text in swept, run(folder, "report", "out").stdout:
        screen = last_screen(text)
        assert "Failing runs by kinds" in screen
        assert HIDING in screen
        assert "FAILED  your property never_alone is violated" in screen
        assert "assumes" in text
        cells = re.findall(r"\d+ \(\d+–\d+\)", "".join(re.findall(r"(?m)^brokers=.*", screen)))
        assert cells == [rate_text(hunt, "any failure") for hunt in hunts]
        counts = re.findall(r"(?<!of )\b\d+", " ".join(re.findall(r"runs with the move.*", screen)))
        kinds = [(h, k) for h in hunts for k in h["workload"]["kinds"].split(",")]
        moves = [h["runs_with_move"][k.replace("client-move", "detach")] for h, k in kinds]
        assert [*map(int, counts)] == moves


def test_a_table_that_overflows_the_screen_and_its_summary_differ_in_title(grid, monkeypatch):
    monkeypatch.setattr("roamcheck.app.cli.commands.sweeps.rates.SCREEN_ROWS", 5)
    text = run(grid[0], "report", "out").stdout
    assert re.findall(r"(?m)^(.*) by kinds, in %", text) == ["Each kind of failure", "Failing runs"]
    assert text.count(HIDING) == 1


def test_a_cause_is_told_once_for_all_cells(grid):
    folder, _ = grid
    causes = report_json(folder / "out")["causes"]
    text = run(folder, "report", "out").stdout
    shrunk = Counter()
    for cause in causes:
        shrunk[cause["cause"]] += cause["shrunk"]
    assert len(shrunk) < len(causes)
    assert sorted(map(int, re.findall(r"(\d+) shrunk seed", text))) == sorted(shrunk.values())
    assert len(text.splitlines()) < 80


def test_an_added_property_is_no_regression(grid):
    folder, swept = grid
    verbose = run(folder, "report", "out", "-v", "--html=page.html", "--model=linked.py").stdout
    page = (folder / "page.html").read_text()
    for text in swept, verbose, page:
        assert "your property never_alone is violated" in text
        assert not calls_it_a_regression(text)
    assert HIDING in page
    assert {cause["blame"] for cause in report_json(folder / "out")["causes"]} == {"own"}


def test_an_added_property_is_no_regression_in_a_scope(tmp_path):
    sizes = "--brokers=2", "--subscribers=1", "--concurrent-moves=1", "--kinds=link-down"
    swept = sweep(tmp_path, "--protocol=linked.py", *sizes)
    assert swept.returncode == 1
    report = run(tmp_path, "report", "out", "-v", "--html=page.html").stdout
    for text in report, (tmp_path / "page.html").read_text():
        assert "your property never_alone is violated" in text
        assert not calls_it_a_regression(text + swept.stdout)


def test_a_regression_beside_an_added_property_keeps_its_name(tmp_path):
    lossy = "alg6_bmig.is_closer: is_closer"
    (tmp_path / "both.py").write_text(
        LINKED.replace("always=", f"replace={{{lossy}}}, always=").replace(
            "protocol =",
            "from roamcheck.spec.algorithms import alg6_bmig\n"
            "def is_closer(broker, subscriber, hops, listed_hops, rules):\n"
            "    raise ValueError\n"
            "protocol =",
        )
    )
    options = "--protocol=both.py", "--regressions", "--brokers=4", "--moves=5", "--seeds=4"
    swept = sweep(tmp_path, *options, "--kinds=link-down", "--kinds=migrate").stdout
    headline = " ".join(swept.partition("FAILED")[2].split())
    assert re.match(r"\d+ regressions? in .*your property never_alone is violated", headline)
    report = run(tmp_path, "report", "out").stdout
    titles = re.findall(r"(?m)^\d+ causes? of (regressions|violations of your properties)", report)
    assert titles == ["regressions", "violations of your properties"]


def test_a_protocol_that_readings_do_not_affect_is_shown_once(tmp_path):
    options = "--protocol=mft-pubsub-r", "--readings=printed", "--readings=amended"
    text = sweep(tmp_path, *options, "--brokers=2,3", "--moves=2", "--seeds=2").stdout
    assert re.findall(r"\d+ \(\d+–\d+\)", text) == ["0 (0–66)"] * 2
    assert "Left out" in text


def test_an_old_hunt_has_shares_but_no_moves(tmp_path):
    folder = copy_sample("0.5.0", "hunt", tmp_path)
    rows = [row for row in pq.read_table(folder / "jobs").to_pylist() if row["seed"] is not None]
    hunts = report_json(folder)["hunts"]
    assert hunts
    for hunt in hunts:
        failed = [bool(row["failed_property"]) for row in rows if row["number"] == hunt["number"]]
        rate = hunt["rates"]["any failure"]
        assert (rate["violated"], rate["searches"]) == (sum(failed), len(failed))
        assert (hunt["workload"], hunt["runs_with_move"]) == (None, {})
        assert hunt["untested"] is None


@pytest.mark.parametrize(
    ("failed", "runs", "text"),
    [
        (2, 8, "25 (7–60)"),
        (8, 8, "100 (67–100)"),
        (0, 100_000, "0 (0–0.004)"),
        (1, 10_000, "0.01 (0–0.06)"),
        (9_999, 10_000, "99.99 (99.94–100)"),
    ],
)
def test_rounding_hides_no_failure_and_no_doubt(failed, runs, text):
    rates = {"safe": with_rate({"violated": failed, "searches": runs})}
    assert rate_text({"rates": rates, "never_judged": []}, "safe") == text
