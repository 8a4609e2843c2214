"""The report of a hunt agrees with its rows, and its commands show the failures."""

import json
import re
import shlex
import shutil
from collections import Counter

import pyarrow.compute as pc
import pyarrow.parquet as pq
import pytest

from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.sweeps.report.wording import hunt_overview
from support.commands import roamcheck
from support.endings import closing
from support.reports import FIRST_SEED, SEEDS, report_json, small_hunt

VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig


def is_closer(broker, subscriber, hops, listed_hops, rules):
    {body}


protocol = variant("mft-pubsub", replace={{alg6_bmig.is_closer: is_closer}})
"""


@pytest.fixture(scope="module")
def hunt(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hunt") / "out"
    return small_hunt(folder, "--protocol=mft-pubsub", "--protocol=mft-pubsub-r")


def variant_hunt(folder, body):
    (folder / "sub").mkdir()
    (folder / "sub/mine.py").write_text(VARIANT.format(body=body))
    return small_hunt(folder / "out", "--protocol=sub/mine.py")


def rewritten(hunt, folder, change):
    """Return a copy of the hunt in which `change` has replaced each table of jobs."""
    shutil.copytree(hunt, folder / "copy")
    for path in (folder / "copy" / "jobs").glob("*.parquet"):
        pq.write_table(change(pq.read_table(path)), path)
    return folder / "copy"


def with_values(table, **values):
    rows = [row | values for row in table.to_pylist()]
    return table.from_pylist(rows, table.schema)


def run_first_command(text, folder):
    line = next(line for line in text.splitlines() if line.startswith("    roamcheck "))
    return roamcheck(*shlex.split(line)[1:], cwd=folder)


def test_counts_and_causes_agree_with_the_rows(hunt):
    rows = [row for row in pq.read_table(hunt / "jobs").to_pylist() if row["number"] == 0]
    seeds = [row for row in rows if row["seed"] is not None]
    findings = [row for row in rows if row["seed"] is None]
    summary = report_json(hunt)
    published, repaired = summary["hunts"]
    assert (published["seeds"], published["steps"]) == (SEEDS, sum(row["steps"] for row in seeds))
    sizes = {row["brokers"]: row["seeds"] for row in published["sizes"]}
    assert sizes == Counter(row["brokers"] for row in seeds)
    assert published["violated"] == sum(row["outcome"] == "violated" for row in seeds) > 0
    assert sum(kind["shrunk"] for kind in published["failures"]) == len(findings)
    causes = {cause["cause"]: cause["shrunk"] for cause in summary["causes"]}
    assert causes == Counter(row["cause_key"] for row in findings)
    named = {(c["cause"], s) for c in summary["causes"] for s in (c["seed"], *c["other_seeds"])}
    assert named == {(row["cause_key"], row["shrunk_seed"]) for row in findings}
    reached = {line for row in seeds for line in row["lines"]}
    assert published["coverage"]["passed"] == len(reached)
    assert published["coverage"]["never"]
    assert reached.isdisjoint(published["coverage"]["never"])
    assert not repaired["failures"]
    assert any("not a proof" in sentence for sentence in summary["result"])


def test_a_seed_counts_against_every_property_that_it_violates(hunt):
    rows = [row for row in pq.read_table(hunt / "jobs").to_pylist() if row["seed"] is not None]
    summary = report_json(hunt)
    published, _ = summary["hunts"]
    counts = Counter()
    for kind in published["failures"]:
        counts[kind["property"]] += kind["seeds"]
    assert counts == Counter(entry["property"] for row in rows for entry in row["verdicts"])
    assert counts["routing-converged"] >= counts["no-routing-loop"] > 0
    assert "well-formed" in published["not_violated"]
    assert counts.keys().isdisjoint(published["not_violated"])
    assert f"failure ended {published['violated']} of its runs early" in summary["result"][2]


def test_rows_that_name_only_the_leading_failure_clear_no_property(hunt, tmp_path):
    old = rewritten(hunt, tmp_path, lambda table: with_values(table, verdicts=[]))
    published, _ = report_json(old)["hunts"]
    assert sum(kind["seeds"] for kind in published["failures"]) == published["cut_short"] > 0
    assert published["not_violated"] is None


def test_each_cause_is_named_drawn_and_saved(hunt, tmp_path):
    options = ("--html=page.html", "--json=report.json", "--figures=.", "--traces", tmp_path)
    result = roamcheck("report", hunt, *options, cwd=tmp_path)
    assert (result.returncode, result.stderr) == (1, "")
    causes = json.loads((tmp_path / "report.json").read_text())["causes"]
    readings = next(cause["readings"] for cause in causes if cause["readings"])
    page = (tmp_path / "page.html").read_text()
    assert page.count('class="chart"') == len(causes)
    assert "causes found against seeds" in page
    assert "kinds of failure" in (tmp_path / "causes.svg").read_text()
    assert "`" not in page.partition("<article>")[2]
    for text, quote in (page, '<code class="inline">'), (" ".join(result.stdout.split()), "`"):
        assert f"passes with {quote}--reading {readings[0]}" in text
        assert "only counted" in text
    assert run_first_command(result.stdout, tmp_path).returncode == 0
    assert roamcheck("check", causes[0]["scenario_file"], cwd=tmp_path).returncode == 1


def test_the_curve_of_causes_ends_at_the_last_shrunk_seed(hunt):
    summary = report_json(hunt)
    published = summary["hunts"][0]
    published["seeds"] = 1_000
    ((_, causes, kinds),) = hunt_overview.discoveries(HuntSummary(summary))
    last = published["last_shrunk_seed"] - FIRST_SEED + 1
    assert causes.corners()[-1] == (last, len(summary["causes"]))
    assert kinds.corners()[-1] == (1_000, len(published["failures"]))


def test_a_variant_that_changes_nothing_breaks_nothing(tmp_path):
    body = "return alg6_bmig.is_closer(broker, subscriber, hops, listed_hops, rules)"
    text = roamcheck("report", variant_hunt(tmp_path, body), "-v").stdout
    assert text.startswith("Compared with mft-pubsub, mft-pubsub+mine is not shown to break")
    assert "where mft-pubsub fails too" in text


def test_what_a_variant_breaks_comes_first_and_needs_none_of_its_code(tmp_path):
    folder = variant_hunt(tmp_path, "raise ValueError('<b>')")
    hidden = (tmp_path / "sub/mine.py").rename(tmp_path / "hidden")
    text = roamcheck("report", folder, "--html=page.html", cwd=tmp_path).stdout
    assert re.match(
        r"FAILED \d+ regressions? in mft-pubsub\+mine.* base mft-pubsub", closing(text).text
    )
    assert "pass --model" in (tmp_path / "page.html").read_text()
    hidden.rename(tmp_path / "sub/mine.py")
    assert run_first_command(text.replace("FILE.py", "sub/mine.py"), tmp_path).returncode == 0


def test_a_mutant_has_a_scenario_instead_of_a_trace(tmp_path):
    folder = small_hunt(tmp_path / "out", "--protocol=mft-pubsub-r", "--mutant=mftr-2-l23-always")
    text = roamcheck("report", folder, "--html=page.html", cwd=tmp_path).stdout
    assert "(a regression)" in (tmp_path / "page.html").read_text()
    assert run_first_command(text, tmp_path).returncode == 1


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda jobs: jobs.slice(0, 0), "has run no seed"),
        (lambda jobs: jobs.filter(pc.field("seed").is_valid()), "no seed was shrunk"),
        (lambda jobs: with_values(jobs, outcome="error", error="x"), "An error ended or prevented"),
        (
            lambda jobs: with_values(jobs, traces=[], cause_text="<i>", cause_readings=[]),
            "suspected: <i>",
        ),
    ],
)
def test_an_incomplete_result_says_so(hunt, tmp_path, change, expected):
    folder = rewritten(hunt, tmp_path, change)
    result = roamcheck("report", folder, "--html=p.html", "-v", cwd=tmp_path)
    assert closing(result.stdout).word != "PASSED"
    assert result.returncode in (1, 2, 3)
    assert expected in result.stdout
    assert expected.replace("<i>", "&lt;i&gt;") in (tmp_path / "p.html").read_text()


def test_a_damaged_manifest_is_refused_in_one_line(hunt, tmp_path):
    text = (hunt / "sweep.json").read_text()
    (tmp_path / "sweep.json").write_text(text.replace('"bounds"', '"other"'))
    result = roamcheck("report", tmp_path)
    assert (result.returncode, result.stderr.count("\n")) == (2, 1)
    assert "damaged" in result.stderr


def test_a_fix_is_no_cause_if_the_event_is_then_only_no_longer_owed(tmp_path):
    options = "--protocol=mft-pubsub --brokers=4 --seed=29 --seeds=2 --master=none --workers=1"
    roamcheck("sweep", *options.split(), "--out=d", "--json=d.json", cwd=tmp_path)
    (hunt,) = json.loads((tmp_path / "d.json").read_text())["hunts"]
    fixed, excused = sorted(hunt["findings"], key=lambda finding: finding["seed"])

    def verdict(finding, reading):
        words = f"d/{finding['scenario']}", "--property=delivered", f"--reading={reading}"
        done = roamcheck("check", *words, "--json=-", cwd=tmp_path)
        return json.loads(done.stdout)["properties"]["delivered"]

    assert verdict(fixed, *fixed["cause_readings"])["verdict"] == "holds"
    assert "no event was due" in verdict(excused, "split-horizon=on")["why"]
    assert excused["cause_readings"] == []
