"""The files for a paper say what the terminal says, and fit its page."""

import csv
import json
import shutil
import subprocess
from random import Random

import pytest

from roamcheck.app.cli.commands.sweeps.delivery import format_parts
from roamcheck.app.pages import exhibits, grid_figures
from roamcheck.checker.stored.sweeps.manifests import upgraded_manifest
from roamcheck.checker.sweeps.report.summaries.kinds import DeliverySummary
from roamcheck.checker.sweeps.report.wording import delivery as wording
from roamcheck.checker.sweeps.report.wording.delivery_table import delivery_table, interval_text
from support.commands import roamcheck

VARIANT = """
from roamcheck import variant
from roamcheck.spec.state import Broker

def protocol(most: int = 0):
    def queues_stay_short(i: Broker):
        return all(len(events) <= most for _, events in i.queues)

    return variant("mft-pubsub-r", always=[queues_stay_short])
"""
SIZES = "--brokers=3 --subscribers=2 --kinds=client-move --moves=3 --events=6 --seeds=6"


def measured(folder, options):
    (folder / "mine.py").write_text(VARIANT)
    words = f"sweep {options} {SIZES} --master=none --workers=1 --out=d --json=-".split()
    done = roamcheck(*words, cwd=folder)
    assert done.returncode == 0, done.stderr
    return DeliverySummary(json.loads(done.stdout))


@pytest.fixture(scope="module")
def keyed(tmp_path_factory):
    loss = "--loss=broker->broker=0 --loss=subscriber=10%,30%"
    return measured(tmp_path_factory.mktemp("keyed"), f"--protocol=mine.py --set=most=-1,9 {loss}")


@pytest.fixture(scope="module")
def clocked(tmp_path_factory):
    options = "--protocol=mft-pubsub --protocol=mft-pubsub-r --loss=0,20% --hop=0.01"
    return measured(tmp_path_factory.mktemp("clocked"), options)


def files(summary):
    """Return the rows of the CSV file, the LaTeX without its comments, and the caption."""
    exhibit = grid_figures.delivery_exhibit(summary)
    rows = [*csv.DictReader(exhibits.csv_table(exhibit.table).splitlines())]
    return rows, exhibits.latex_table(exhibit.typeset, "", keys=exhibit.keys), exhibit.caption


def test_a_failed_property_is_in_every_file(keyed):
    rows, latex, caption = files(keyed)
    failed = [cell["failed_own"].get("queues_stay_short", 0) for cell in keyed.cells]
    assert any(failed)
    shares = [float(row["queues_stay_short fails (%)"]) for row in rows]
    assert shares == pytest.approx([100 * runs / 6 for runs in failed])
    assert r"queues\_stay\_short" in latex
    assert f"queues_stay_short fails in {sum(failed)} runs" in caption


def test_each_key_of_loss_is_named_with_its_rate(keyed):
    rows, _, caption = files(keyed)
    assert "10% or 30% silent loss of subscriber and 0% silent loss of broker→broker" in caption
    assert "at 30% loss of subscriber" in wording.delivery_ending(keyed).headline
    assert [(row["loss (%)"], row["most"]) for row in rows[:2]] == [("10", "-1"), ("30", "-1")]
    cell = keyed.cells[1]
    lost = 100 * cell["lost_by_key"]["subscriber"] / cell["sent_by_key"]["subscriber"]
    assert float(rows[1]["subscriber lost (%)"]) == pytest.approx(lost)


def test_the_keys_of_an_older_sweep_are_read_from_its_labels():
    shapes = ["loss of broker→broker, subscriber=30%, bursts of 4", "bursts of 2"]
    asked = {"configurations": [], "rates": [0.0, 0.1], "shapes": shapes}
    stored = {"format": "roamcheck-sweep/13", "kind": "delivery", "asked": asked}
    keyed = upgraded_manifest(stored, str)["asked"]["keyed"]
    assert keyed == [{"broker→broker": 0, "subscriber": 0.3}, {}]


def test_a_sweep_without_a_measured_run_has_empty_tables(keyed):
    rows, latex, caption = files(DeliverySummary(keyed, cells=[], failed_runs=24))
    assert not rows
    assert "protocol" in latex
    assert "missing" in caption


def test_only_a_clock_gives_a_delay(keyed, clocked):
    assert "delay" not in str(files(keyed))
    rows, _, caption = files(clocked)
    times = "delay (s)", "median delay (s)", "95th percentile delay (s)", "hand-over (s)"
    assert {*times, "absences with an event"} <= {*delivery_table(clocked).columns} & {*rows[0]}
    assert "change in delay (s)" in rows[0]
    for text in caption, " ".join(wording.limits(clocked)):
        assert "0.01 s" in text
        assert "without waiting" in text


def test_a_figure_has_the_panels_that_vary_and_an_interval_for_each_point(keyed, clocked):
    for summary in keyed, clocked:
        points = grid_figures.delivery_points(delivery_table(summary))
        assert all(None not in point.estimate for point in points)
        for measure in {point.measure for point in points}:
            assert len({p.estimate.value for p in points if p.measure == measure}) > 1


@pytest.mark.parametrize(("logs", "text"), [(2, "share 2 mobility"), (6, "its own mobility log")])
def test_the_caption_says_whether_seeds_share_a_log(clocked, logs, text):
    source = {"logs": ["a.csv"] * logs, "draws_trees": False}
    cells = [cell | {"workload": {"mobility": "walk"}} for cell in clocked.cells]
    asked = clocked.asked | {"mobility": {"walk": source}}
    assert text in files(DeliverySummary(clocked, asked=asked, cells=cells))[2]


@pytest.mark.parametrize(
    ("numbers", "text"),
    [
        ((0.0425, 0.0281, 0.0545), "0.043 (0.028–0.054)"),
        ((-0.004, -0.126, 0.117), "-0.004 (-0.13, 0.12)"),
        ((12345.6, 12000, 13000), "12,346 (12,000–13,000)"),
        ((30, 30, 30), "30.0 (30.0–30.0)"),
        ((3e-7, None, None), "3e-07"),
        ((0, 0, 0), "0 (0–0)"),
    ],
)
def test_an_interval_has_the_digits_that_matter(numbers, text):
    assert interval_text(numbers) == text


def wide_table(seed):
    """Return a table with two keys, whose other cells begin with distinct numbers."""
    rng = Random(seed)
    names = ["WM" * 40, "名字" * 9, "mft-pubsub-r+mine readings=amended", "a", "%" * 30]
    titles = [rng.choice([*names, "delay (s)"]) for _ in range(rng.choice([2, 9, 20]))]
    rows = [
        [rng.choice(names), str(n), *(f"<{n}.{k}> (0.1–0.3)\nΔ -0.1" for k in range(len(titles)))]
        for n in range(rng.choice([1, 3, 60]))
    ]
    return [["protocol", "loss", *titles], *rows]


@pytest.mark.parametrize("seed", range(8))
def test_a_split_table_keeps_each_cell_once(seed):
    table = wide_table(seed)
    lines = [*format_parts(table, 2, 80)]
    assert max(map(len, lines)) <= 80
    text = " ".join(lines)
    assert all(text.count(cell.split()[0]) == 1 for row in table[1:] for cell in row[2:])


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("pdflatex"), reason="needs LaTeX")
@pytest.mark.parametrize("points", [10, 11, 12])
def test_latex_finds_no_overfull_box(tmp_path, points):
    tables = "".join(exhibits.latex_table(wide_table(seed), "", keys=2) for seed in range(8))
    start = rf"\documentclass[{points}pt]{{article}}\begin{{document}}"
    (tmp_path / "paper.tex").write_text(f"{start}\n{tables}\\end{{document}}")
    command = "pdflatex", "-interaction=nonstopmode", "paper.tex"
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert "Overfull" not in done.stdout
