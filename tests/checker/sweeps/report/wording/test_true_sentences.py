"""The totals and causes that a sweep prints agree with its rows."""

import re

import pyarrow.parquet as pq
import pytest

from roamcheck.app.cli.commands.sweeps import tables
from roamcheck.checker.sweeps.report.wording.hunt_overview import outcome_sentence
from support.commands import roamcheck
from support.endings import closing

# Changing a global is an error of the model, after which a worker runs no more of its seeds.
IMPURE = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4

seen = []


def on_mig(i, z, m, rules):
    if m.h >= 3:
        seen.append(m)
    return alg4.on_mig(i, z, m, rules)


protocol = variant("mft-pubsub", replace={alg4.on_mig: on_mig})
"""
LOCAL = "--out=out", "--master=none", "--workers=1"


def flat(text):
    return " ".join(text.split())


def test_no_total_counts_a_run_that_an_error_prevented(tmp_path):
    (tmp_path / "mine.py").write_text(IMPURE)
    options = "--protocol=mine.py --brokers=2-6 --moves=4 --property=delivered --seed=110"
    swept = roamcheck("sweep", *options.split(), "--seeds=60", *LOCAL, cwd=tmp_path)
    reported = roamcheck("report", "out", "--html=page.html", cwd=tmp_path)
    page = flat((tmp_path / "page.html").read_text(encoding="utf-8"))
    rows = [row for row in pq.read_table(tmp_path / "out/jobs").to_pylist() if row["seed"]]
    finished = sum(row["error"] is None for row in rows)
    assert 0 < finished < len(rows) == 60
    for text in closing(swept.stdout).text, closing(reported.stdout).text, page:
        assert f"ended or prevented {len(rows) - finished}" in text
        totals = re.findall(r"(?:of|in) (\d+) (?:random runs|runs|seeds)|(\d+) runs ·", text)
        assert {int(a or b) for a, b in totals} == {finished}


def test_a_cause_gives_its_moves_as_an_example_if_its_scenarios_differ(tmp_path):
    options = "--enumerate --moves=1 --kinds=migrate,link-down --unordered --property=delivered"
    roamcheck("sweep", *options.split(), "--protocol=mft-pubsub", *LOCAL, cwd=tmp_path)
    rows = pq.read_table(tmp_path / "out/violations").to_pylist()
    text = flat(roamcheck("report", "out", "-v", cwd=tmp_path).stdout)
    entries = re.findall(r"\. in (\d+) configurations?(.*?)delivered\.(\w+)\.jsonl", text)
    assert {cause for _, _, cause in entries} == {row["cause"] for row in rows}
    assert any(int(count) > 1 for count, _, _ in entries)
    for count, remark, cause in entries:
        members = {row["number"] for row in rows if row["cause"] == cause}
        assert int(count) == len(members)
        assert ("example" in remark) == (len(members) > 1)


@pytest.mark.parametrize("name", ["short", "keeps_returned", "keeps_events_until_they_are_acked"])
def test_two_variants_share_one_table(monkeypatch, name):
    monkeypatch.setattr(tables, "page_width", lambda: 80)
    labels = [f"mft-pubsub+{name}_{number}" for number in (1, 2)]
    row = ["no-stranded-event: event stuck in a queue", "12 of 200", "345 of 2,000"]
    *header, last = tables.table_lines(["failing runs", *labels], [row])
    assert re.split(r"  +", last) == row
    assert max(map(len, (*header, last))) <= 80
    first, second = (last.index(cell) for cell in row[1:])
    columns = slice(first, second), slice(second, None)
    assert ["".join(line[each].strip() for line in header) for each in columns] == labels


def test_violations_and_suspicions_follow_the_sum_that_the_verdict_gives():
    counts = {"seeds": 80, "violated": 57, "suspected": 3, "cut_short": 60, "shrunk_seeds": 0}
    sentence = outcome_sentence({"label": "mine", "errors": 0, "inherited": 0, **counts}, [])
    assert re.findall(r"\d+", sentence) == ["60", "80", "57", "3"]
