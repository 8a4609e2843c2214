"""What a report says about two protocols, undecided jobs and errors, in words and as a page."""

from __future__ import annotations

import re
import shlex
import shutil
import sys

import pytest

from roamcheck.app.pages.figures import plot_verdicts
from roamcheck.app.pages.sweeps import causes as sweep_causes
from roamcheck.app.pages.sweeps import changes as sweep_changes
from roamcheck.checker.sweeps.plans.rows import error_columns
from roamcheck.checker.sweeps.report.summaries.kinds import ScenarioSummary
from roamcheck.checker.sweeps.report.summary import trace_name
from roamcheck.checker.sweeps.report.wording.overview import Counts, heat_map
from roamcheck.checker.sweeps.stores.parquet import to_table
from roamcheck.checker.sweeps.stores.storage import LocalStore
from roamcheck.checker.verdicts.exit_code import ExitCode
from support.commands import roamcheck
from support.reports import report_json, sweep_counting

PUBLISHED = "mft-pubsub"
REPAIRED = "mft-pubsub-r"
NEVER_CLOSER = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig


def is_closer(i, s, h, h_j, rules):
    return False


protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
"""
HOSTILE = "<script>alert(1)</script>{jobs}\x1b[0m"


def sweep(folder, scenario, protocols, *options):
    named = [f"--protocol={name}" for name in protocols]
    roamcheck("sweep", scenario, *named, *options, "--master=none", "--out", folder)
    return folder


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    return sweep(tmp_path_factory.mktemp("pair"), "broker-migration-far", (PUBLISHED, REPAIRED))


def edited(source, folder, edit):
    """Return a copy of a sweep whose rows went through `edit`. It drops a row by returning None."""
    folder = folder / "edited"
    folder.mkdir()
    shutil.copy(source / "sweep.json", folder)
    store = LocalStore(folder)
    store.append(to_table([*filter(None, map(edit, LocalStore(source).rows()))], store.schema))
    return folder


def page_of(folder, tmp_path, *options):
    """Return the terminal output and the page."""
    path = tmp_path / "report.html"
    arguments = (folder, "--master=none", "--traces=traces", "--html", path, *options)
    result = roamcheck("report", *arguments, cwd=tmp_path)
    assert path.exists(), result.stderr
    return result.stdout, path.read_text(encoding="utf-8")


def properties(rows):
    return {row["property"] for row in rows}


def test_violation_of_a_random_search_counts_and_undecided_is_no_fix(tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    limits = ("--max-states=10", "--seeds=2", "--examples=30")
    folder = sweep(tmp_path / "out", "free-cut-and-merge", (PUBLISHED, REPAIRED), *limits)
    summary = report_json(folder)
    rows = {row["protocol"]: row for row in summary["verdicts"] if row["property"] == "delivered"}
    assert [rows[PUBLISHED][key] for key in ("jobs", "violated", "undecided")] == [1, 1, 0]
    assert [rows[REPAIRED][key] for key in ("jobs", "holds", "undecided")] == [1, 0, 1]
    assert summary["comparison"]["fixed"] == []
    assert "delivered" in properties(summary["comparison"]["second_undecided"])
    assert summary["result"][0].endswith("1 could not be compared in full.")
    cells = {
        text.get_text() for text in plot_verdicts(heat_map(ScenarioSummary(summary))).axes[0].texts
    }
    assert cells == {"violated", "undecided", "not applicable"}
    stdout, page = page_of(folder, tmp_path)
    long = [line for line in stdout.splitlines() if len(line) > 80 and str(tmp_path) not in line]
    assert [line for line in long if "roamcheck replay" not in line] == []
    assert 'class="holds"' not in page


def test_comparison_follows_the_order_in_which_the_protocols_were_named(pair, tmp_path):
    forward = report_json(pair)["comparison"]
    swapped = sweep(tmp_path, "broker-migration-far", (REPAIRED, PUBLISHED))
    backward = report_json(swapped)["comparison"]
    assert (forward["second"], backward["second"]) == (REPAIRED, PUBLISHED)
    assert "delivered" in properties(forward["fixed"])
    assert backward["broken"] == forward["fixed"]
    assert backward["fixed"] == forward["broken"] == []


def test_page_is_self_contained_and_quotes_the_pseudocode(pair, tmp_path, monkeypatch):
    for name in ("matplotlib", "pyspark"):
        monkeypatch.setitem(sys.modules, name, None)
    stdout, page = page_of(pair, tmp_path, "-v")
    assert stdout.startswith(
        f"Compared with {PUBLISHED}, {REPAIRED} fixes a required property in 1 of"
    )
    assert f"Fixed by {REPAIRED}: 1 configuration" in page
    assert re.search(r"23–24 +elif is_closer\(i, s, h, h_j, rules\):", page)
    assert page.count('class="chart"') == len(report_json(pair)["causes"]) + 1
    moves = "Moves: b3 migrates to b5, then p1 publishes e1 once the network is quiet."
    assert moves in page
    assert moves in " ".join(stdout.split())
    assert not re.search(r'<script|src=|href="(?!#|data:)|url\((?!#)', page)


def test_page_lists_the_causes_that_it_has_no_room_to_draw(pair, monkeypatch):
    monkeypatch.setattr(sweep_causes, "MAX_DRAWN_CAUSES", 2)
    monkeypatch.setattr(sweep_causes, "MAX_LISTED_CAUSES", 5)
    cause = report_json(pair)["causes"][0]
    traces = sweep_causes.Traces({trace_name(cause): "damaged"})
    markup = sweep_causes.render_causes([cause] * 9, traces)
    assert (markup.count("could not be replayed"), markup.count("cause listed")) == (2, 3)
    assert "And 4 more" in markup


def test_change_without_room_links_to_a_trace_with_its_cause(pair, tmp_path, monkeypatch):
    monkeypatch.setattr(sweep_changes, "MAX_DRAWN_CHARACTERS", 1)
    store = LocalStore(edited(pair, tmp_path, lambda row: row))
    copies = [
        row | {"job": f"{row['job']}2", "number": row["number"] + 2, "scenario": "copy"}
        for row in store.rows()
    ]
    store.append(to_table(copies, store.schema))
    planned = store.manifest()["planned"]
    store.amend({"planned": planned | {"keys": [*planned["keys"], *(r["job"] for r in copies)]}})
    _, page = page_of(store.path, tmp_path)
    (target,) = re.findall(r'href="#(c\d+)"', page)
    assert re.findall(r'id="(c\d+)"', page) == [target]


def test_property_that_is_not_required_is_counted_apart(pair, tmp_path):
    def violate(row):
        verdict = {"property": "hop-count-exact", "verdict": "violated", "length": 1}
        return row | {"outcome": "holds", "verdicts": [verdict], "traces": []}

    _, page = page_of(edited(pair, tmp_path, violate), tmp_path)
    assert "Violated by both:" not in page
    assert "Violated by both, only in properties that are not required: 1 conf" in page


@pytest.mark.parametrize("has_verdicts", [False, True])
def test_failed_job_neither_holds_nor_fixes(has_verdicts, pair, tmp_path):
    def fail(row):
        if row["protocol"] == PUBLISHED:
            return row
        lost = {} if has_verdicts else {"verdicts": [], "states": None, "complete": False}
        return row | lost | error_columns("the worker died", ExitCode.UNDECIDED)

    folder = edited(pair, tmp_path, fail)
    summary = report_json(folder)
    assert summary["comparison"]["fixed"] == []
    assert summary["result"][-1] == f"{REPAIRED} ends in an error in 1 of 1 configuration."
    statuses = {counts.status for counts in heat_map(ScenarioSummary(summary))[REPAIRED,].values()}
    assert statuses - {"not applicable"} == {"undecided" if has_verdicts else "error"}
    assert "the worker died" in page_of(folder, tmp_path)[1]


def test_handler_that_raises_breaks_the_protocol_and_fixes_nothing(pair, tmp_path):
    def raise_in_repaired(row):
        raised = {"property": "no_exception", "verdict": "violated", "length": 1}
        return row | {"verdicts": row["verdicts"] + [raised] * (row["protocol"] == REPAIRED)}

    comparison = report_json(edited(pair, tmp_path, raise_in_repaired))["comparison"]
    assert (comparison["fixed"], properties(comparison["broken"])) == ([], {"no_exception"})


def test_unlike_configurations_are_not_compared(pair, tmp_path):
    def vary(row):
        return row | {"radio": "silent:1"} if row["protocol"] == REPAIRED else row

    assert report_json(edited(pair, tmp_path, vary))["comparison"] is None


@pytest.mark.parametrize("kept", [(), (PUBLISHED,)])
def test_page_of_an_interrupted_sweep_says_so_first(kept, pair, tmp_path):
    folder = edited(pair, tmp_path, lambda row: row if row["protocol"] in kept else None)
    assert f"<h1>Not finished: {len(kept)} of 2" in page_of(folder, tmp_path)[1]


def test_unknown_protocol_and_hostile_names_stay_text(pair, tmp_path):
    def rename(row):
        protocol = HOSTILE if row["protocol"] == PUBLISHED else REPAIRED
        traces = [
            entry | {"trace": entry["trace"].replace(PUBLISHED, "<script>")}
            for entry in row["traces"]
        ]
        return row | {"scenario": HOSTILE, "protocol": protocol, "traces": traces}

    stdout, page = page_of(edited(pair, tmp_path, rename), tmp_path)
    assert "\x1b" not in stdout + page
    assert "<script" not in page
    assert "&lt;script&gt;alert(1)" in page
    assert "could not be replayed" in page


def test_page_of_a_network_runs_its_model_only_if_it_is_named(tmp_path):
    folder = sweep_counting(tmp_path)
    _, page = page_of(folder, tmp_path)
    assert "pass --model" in page
    assert 'class="chart"' not in page
    assert 'class="error"' in page
    _, page = page_of(folder, tmp_path, "--model", tmp_path / "counting.py:counting")
    assert 'class="chart"' in page


def test_page_of_a_variant_draws_its_traces_only_if_it_is_named(tmp_path):
    mine = tmp_path / "mine.py"
    mine.write_text(NEVER_CLOSER, encoding="utf-8")
    folder = sweep(tmp_path / "out", "broker-migration", (PUBLISHED, mine))
    stdout, page = page_of(folder, tmp_path)
    assert f"broken by {PUBLISHED}+" in stdout
    assert "pass --model" in page
    _, page = page_of(folder, tmp_path, "--model", mine)
    assert page.count('class="chart"') == len(report_json(folder)["causes"]) + 1
    command = shlex.split(re.search("roamcheck (replay traces/broken/.*)", stdout)[1])
    assert roamcheck(*command, cwd=tmp_path).returncode == 0


def test_page_draws_the_traces_of_several_variants(tmp_path):
    (tmp_path / "a.py").write_text(NEVER_CLOSER)
    (tmp_path / "b.py").write_text(NEVER_CLOSER.replace("protocol =", "named ="))
    files = tmp_path / "a.py", f"{tmp_path / 'b.py'}:named"
    folder = sweep(tmp_path / "out", "broker-migration", files)
    _, page = page_of(folder, tmp_path, "--model", files[0], "--model", tmp_path / "b.py")
    assert page.count('class="chart"') == page.count('<details class="cause"') > 1
    (tmp_path / "c.py").write_text(NEVER_CLOSER)
    run = roamcheck("report", folder, "--html", tmp_path / "c.html", "--model", tmp_path / "c.py")
    assert run.returncode == 2
    assert "c.py has no effect" in run.stderr


def test_cell_names_everything_that_does_not_hold():
    assert str(Counts(holds=3)) == "holds in all 3"
    assert str(Counts(undecided=1, holds=2)) == "undecided in 1 of 3, holds in 2"
    assert str(Counts(1, 2, 3, 4)) == "violated in 1 of 10, error in 3, undecided in 2"
