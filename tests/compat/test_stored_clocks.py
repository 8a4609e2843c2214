"""A trace replays with the uptimes that it was saved with. 0.8.0 wrote `old-old.jsonl`."""

from pathlib import Path

import pytest

import roamcheck

SAMPLES = Path(__file__).parent / "samples" / "clocks"
MODEL = str(SAMPLES / "uptimes.py")
VERSIONS = {"old-old": 5, "fresh-fresh": 6, "young-young": 6, "fresh-old": 6}


@pytest.mark.parametrize("ages", VERSIONS)
def test_a_stored_trace_keeps_its_uptimes_and_its_version(ages, tmp_path):
    roamcheck.replay(SAMPLES / f"{ages}.jsonl", MODEL).save(tmp_path / "again.jsonl")
    assert f"roamcheck-network-trace/{VERSIONS[ages]}" in (tmp_path / "again.jsonl").read_text()


@pytest.mark.parametrize("ages", VERSIONS)
def test_a_hunt_draws_each_mix_of_uptimes(ages):
    result = roamcheck.hunt(MODEL, nodes=3, params={"ages": ages}, examples=100, first=True)
    assert result["has_other_ages"].trace
