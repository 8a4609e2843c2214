"""Beside each count of failing runs stands the number of runs that tested too little to fail."""

import csv
import json

import pyarrow.parquet as pq
import pytest

from support.commands import roamcheck
from support.reports import report_json

HUNT = "--protocol=mft-pubsub --subscribers=4 --moves=4 --seeds=20 --property=delivered"


def swept(folder, brokers):
    """Return the output of a failing hunt, and the sizes of its untested runs."""
    words = *HUNT.split(), f"--brokers={brokers}", "--master=none", "--workers=1"
    done = roamcheck("sweep", *words, "--out=d", "--json=out.json", cwd=folder)
    assert done.returncode == 1, done.stderr
    runs = [row for row in pq.read_table(folder / "d/jobs").to_pylist() if row["seed"] is not None]
    sizes = [row["brokers"] for row in runs if row["unjudged"] and not row["failed_property"]]
    assert sizes
    return " ".join(done.stdout.split()), sizes


def test_a_failing_protocol_counts_them_everywhere(tmp_path):
    printed, sizes = swept(tmp_path, "4")
    count = len(sizes)
    report = roamcheck("report", "d", "--master=none", "--html=page.html", cwd=tmp_path)
    for text in printed, " ".join(report.stdout.split()):
        assert f"untested runs {count} of 20" in text
        assert f"{count} of 20 runs could not test" in text.partition("FAILED")[2]
    page = (tmp_path / "page.html").read_text(encoding="utf-8")
    assert page.count(f", {count} untested") == 2  # beside the bar, and in the table by size
    for record in json.loads((tmp_path / "out.json").read_text()), report_json(tmp_path / "d"):
        (hunt,) = record["hunts"]
        assert (hunt["untested"], hunt["untested_runs"]) == (count, {"delivered": count})


def test_a_grid_counts_them_in_each_cell(tmp_path):
    pytest.importorskip("matplotlib")
    printed, sizes = swept(tmp_path, "3,4")
    counts = [str(sizes.count(brokers)) for brokers in (3, 4)]
    cells = [f"{count} of 20" for count in counts]  # the table's other rows are in percent
    assert f"untested runs {' '.join(cells)}" in printed
    roamcheck("report", "d", "--master=none", "--figures=f", "--html=p.html", cwd=tmp_path)
    assert "</td><td>".join(cells) in (tmp_path / "p.html").read_text(encoding="utf-8")
    rows = csv.DictReader((tmp_path / "f/failures.csv").read_text().splitlines())
    assert [row["untested"] for row in rows] == counts * 2  # any failure, and `delivered`
    assert "untested" in (tmp_path / "f/failures.svg").read_text(encoding="utf-8")
