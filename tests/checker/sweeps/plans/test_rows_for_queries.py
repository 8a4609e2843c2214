"""A sweep's rows say what was run, and the guide's query on them agrees with the report."""

import pytest

from support.commands import roamcheck
from support.guide_queries import queried_shares, reported_shares
from support.sweeps import stable_rows


def swept(options, folder):
    options += " --protocol=mft-pubsub --brokers=3 --moves=7 --master=none --workers=1"
    roamcheck("sweep", *options.split(), f"--out={folder}")
    return stable_rows(folder)


def test_a_hunts_rows_have_their_readings_and_its_violations_their_seeds(tmp_path):
    tables = swept("--reading=hop-test=listed --seeds=7", tmp_path / "d")
    assert {dict(row["reading_values"])["hop-test"] for row in tables["jobs"]} == {"listed"}
    failed = {row["seed"] for row in tables["jobs"] if row["runs"] and row["failed_property"]}
    shrunk = {row["job"]: row["shrunk_seed"] for row in tables["jobs"]}
    assert tables["violations"]
    for row in tables["violations"]:
        assert row["seed"] is None
        assert row["shrunk_seed"] == shrunk[row["job"]] in failed


def test_the_rows_of_delivery_have_their_readings(tmp_path):
    rows = swept("--reading=hop-test=listed --loss=0 --events=2 --seeds=2", tmp_path / "d")["jobs"]
    assert [dict(row["reading_values"])["hop-test"] for row in rows] == ["listed"] * 2


def test_the_guides_query_for_pandas_gives_the_reports_shares(tmp_path):
    pandas = pytest.importorskip("pandas")
    expected = reported_shares(tmp_path / "d")
    assert queried_shares(tmp_path / "d", pandas=pandas).to_dict() == pytest.approx(expected)
