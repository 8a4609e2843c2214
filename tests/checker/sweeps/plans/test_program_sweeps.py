"""Sweeps of programs, whose searches may end in a suspicion."""

import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from roamcheck import replay
from roamcheck.app.cli.commands.hunt import hunt as hunt_command
from roamcheck.app.cli.commands.sweeps.grid import verdict_cells
from roamcheck.app.cli.commands.sweeps.report import sweep_report as report_command
from roamcheck.app.cli.commands.sweeps.sweep import sweep as sweep_command

MODEL = str(Path(__file__).parents[3] / "extensions/programs" / "models" / "counters.py")


def test_a_violation_in_a_sweep_outranks_an_earlier_suspicion():
    def search(seed, **result):
        return {"seed": seed, "properties": {"p": {"length": 3, "bounded": False, **result}}}

    searches = [search(0, verdict="unknown", suspicion={}), search(1, verdict="violated")]
    assert verdict_cells({"searches": searches[:1]}) == {"p": "suspected (seed 0)"}
    assert verdict_cells({"searches": searches}) == {"p": "violated 3 (seed 1)"}


@pytest.mark.slow
def test_a_sweep_reports_violations_and_suspicions_of_programs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    options = "--set limit=4,None --max-states 2 --seeds 2 --examples 1 --steps 20 --out out"
    swept = CliRunner().invoke(sweep_command, [MODEL, *options.split(), "--master=none"])
    assert swept.exit_code == 1
    assert "suspected (seed 0)" in swept.stdout
    assert not Path("beats.txt").exists()
    CliRunner().invoke(report_command, ["out", "--master=none", "--json=summary"])
    summary = json.loads(Path("summary").read_text())
    (cause,) = summary["causes"]
    assert replay(cause["trace"], MODEL).property == "small"
    (suspicion,) = summary["suspicions"]
    repeated = CliRunner().invoke(hunt_command, shlex.split(suspicion["command"])[2:])
    assert "1 suspected" in repeated.stdout
