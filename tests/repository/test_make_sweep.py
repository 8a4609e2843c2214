"""The commands of `make sweep` stay valid, and only errors make its script fail."""

import os
import shlex
import subprocess
from pathlib import Path
from unittest.mock import patch

import pytest

from roamcheck.checker.sweeps.comparison.stages import Stages
from support.commands import roamcheck

SCRIPT = Path(__file__).parents[2] / "examples/sweep.sh"
# Logs its arguments. `sweep` writes the totals, and exits with the given code, like `report`.
# The measurement of delivery has no totals and no violations.
STAND_IN = """#!/bin/sh
printf "'%s' " "$@" >> calls; echo >> calls
test "$1" = compare && {{ test {failed} != comparison || exit 3; exit {code}; }}
test "$1" = report && test "$2" != build/sweep/loss && exit {code}
test "$1" = sweep || exit 0
for totals; do :; done
test "$totals" = build/sweep/loss && {{ test {failed} != loss; exit; }}
echo '{{}}' > "$totals"
test "$totals" = build/sweep/{failed}.json && echo '{{"failed": [{{"error": "x"}}]}}' > "$totals"
exit {code}
"""

pytestmark = pytest.mark.needs("bash")


def make_sweep(folder, protocol="mft-pubsub-r", code=1, failed=None):
    """Run the script, and return its result and its calls of roamcheck."""
    (folder / "roamcheck").write_text(STAND_IN.format(code=code, failed=failed))
    (folder / "roamcheck").chmod(0o755)
    command = ["bash", SCRIPT, protocol, "build/sweep"]
    environment = {"PATH": f"{folder}:{os.environ['PATH']}"}
    result = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    return result, [shlex.split(line) for line in (folder / "calls").read_text().splitlines()]


@pytest.mark.parametrize(
    ("code", "failed", "succeeds"),
    [
        (1, None, True),
        (0, None, True),
        (2, None, False),
        (3, None, False),
        (1, "comparison", False),
        (1, "silent-loss", False),
        (1, "erased-state", False),
        (1, "loss", False),
    ],
)
def test_errors_fail_the_target_but_violations_do_not(tmp_path, code, failed, succeeds):
    result, _ = make_sweep(tmp_path, code=code, failed=failed)
    assert (result.returncode == 0) == succeeds
    assert result.stdout.endswith("build/sweep/loss.html\n") == succeeds


def test_an_earlier_study_is_left_alone(tmp_path):
    _, calls = make_sweep(tmp_path)
    again, all_calls = make_sweep(tmp_path)
    assert (again.returncode, all_calls) == (2, calls)
    assert "build/sweep exists already" in again.stderr


def test_a_variant_takes_the_place_of_the_repair(tmp_path):
    _, calls = make_sweep(tmp_path, "my variant.py")
    for call in calls:
        if call[0] == "sweep":
            protocols = [call[k + 1] for k, word in enumerate(call) if word == "--protocol"]
            assert protocols == ["mft-pubsub", "my variant.py"]
        elif call[0] == "compare":
            assert call[1:4] == ["my variant.py", "--base", "mft-pubsub"]
        elif call[0] == "report" and call[1] != "build/sweep/loss":  # which has no traces
            assert call[call.index("--model") + 1] == "my variant.py"


def changed(call, **options):
    """Return a call with other values for these options, since none may be given twice."""
    words = [*call]
    for name, value in options.items():
        if f"--{name}" in words:
            start = words.index(f"--{name}")
            del words[start : start + 2]
        words.append(f"--{name}={value}")
    return words


def planned(sweep, folder):
    """Return the configurations of a sweep, without checking them."""
    (folder / sweep[-1]).unlink()  # the stand-in's totals, which a sweep refuses to replace
    with patch("roamcheck.app.cli.commands.sweeps.sweep.run_phases") as run_phases:
        result = roamcheck(*changed(sweep, master="none"), cwd=folder)
    assert (result.returncode, result.stderr) == (3, "")  # undecided, since no job has run
    assert '"failed": []' in (folder / sweep[-1]).read_text()
    return [job.payload.config for job in run_phases.call_args.args[0].jobs]


def faults(config):
    """Return the radio, and whether a crash erases state."""
    moves = config.scenario.moves
    return config.assume.radio, any(m.do == "crash" and m.state == "volatile" for m in moves)


def test_the_commands_plan_every_kind_of_move_and_write_the_report(tmp_path):
    _, calls = make_sweep(tmp_path)
    *sweeps, measurement = (call for call in calls if call[0] == "sweep")
    report, _, curve = (call for call in calls if call[0] == "report")
    (comparison,) = (call for call in calls if call[0] == "compare")
    for enumeration in (call for call in calls if call[0] == "scenarios"):
        assert roamcheck(*enumeration, cwd=tmp_path).returncode == 0
    silent, erased = (planned(sweep, tmp_path) for sweep in sweeps)
    with patch.object(Stages, "run", autospec=True) as run:
        assert roamcheck(*changed(comparison, master="none"), cwd=tmp_path).returncode == 3
    assert "2–32 brokers" in (tmp_path / "build/sweep/comparison/compare.html").read_text()
    jobs = run.call_args.args[0].plans["scenarios"].jobs
    promised = [job.payload.config for job in jobs if job.payload.origin.startswith("build")]
    assert {*map(faults, promised)} == {("reliable", False)}
    assert {*map(faults, silent)} == {("silent", False)}
    assert {*map(faults, erased)} == {("reliable", True)}
    moves = {move.do for config in promised for move in config.scenario.moves}
    assert moves >= {"attach", "migrate", "link-down", "merge", "crash"}
    assert any(len(config.scenario.events[0].attributes) == 2 for config in promised)
    assert len(promised + silent + erased) < 400, "the target would take too long"
    # One small scenario is enough to have rows to report.
    small = ["sweep", "figure-1b", "--master=none", "--out=build/sweep/small"]
    code = roamcheck(*small, cwd=tmp_path).returncode
    assert code in (0, 1)
    assert roamcheck("report", "build/sweep/small", *report[2:], cwd=tmp_path).returncode == code
    assert (tmp_path / "build/sweep/silent-loss.html").exists()
    assert roamcheck(*changed(measurement, seeds=1, master="none"), cwd=tmp_path).returncode == 0
    assert roamcheck(*curve, cwd=tmp_path).returncode == 0
    assert (tmp_path / "build/sweep/delivery.svg").exists()
