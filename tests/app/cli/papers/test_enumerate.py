"""`scenarios --enumerate` and `check --enumerate`, end to end."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from functools import partial
from itertools import islice
from pathlib import Path

import pytest

from roamcheck.app.cli import main
from roamcheck.checker.core.check_system import check_system
from roamcheck.checker.papers.enumeration.generator import enumerate_scenarios
from roamcheck.checker.papers.enumeration.space import (
    CLIENT_MOVE,
    MIGRATE,
    EnumerationBounds,
    ScenarioSize,
    to_scenario,
)
from roamcheck.checker.papers.mutants import MUTANTS
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.support.extras import install_hint
from support.commands import roamcheck
from support.ideal_world import ideal_config
from support.tables import sample

SMALL = ("--enumerate", "--brokers", "3", "--kinds", "migrate")


def run_main(
    args: tuple[str, ...], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> tuple[int, str, str]:
    """Run the CLI in-process and return its exit code, stdout and stderr."""
    monkeypatch.setattr(sys, "argv", ["roamcheck", *args])
    with pytest.raises(SystemExit) as exit_info:
        main()
    captured = capsys.readouterr()
    return int(exit_info.value.code or 0), captured.out, captured.err


def test_enumerate_prints_one_line_per_scenario(tmp_path: Path) -> None:
    process = roamcheck("scenarios", *SMALL, "--unordered", cwd=tmp_path)
    assert process.returncode == 0, process.stderr
    lines = process.stdout.splitlines()
    assert len(lines) == 18
    assert len({line.split("  ")[1] for line in lines}) == 18
    assert "18 scenarios" in process.stderr
    assert not [*tmp_path.iterdir()]


def test_scenario_files_written_by_enumerate_can_be_checked(tmp_path: Path) -> None:
    process = roamcheck("scenarios", *SMALL, "--at-most", "3", "--out", "found", cwd=tmp_path)
    assert process.returncode == 0, process.stderr
    files = sorted(f"found/{path.name}" for path in (tmp_path / "found").iterdir())
    assert len(files) == 3
    checked = roamcheck("check", *files, "--json", "-", cwd=tmp_path)
    assert checked.returncode in (0, 1), checked.stderr
    assert len(checked.stdout.splitlines()) == 3


def test_check_enumerate_saves_replayable_traces(tmp_path: Path) -> None:
    process = roamcheck(
        "check",
        *SMALL,
        "--moves",
        "2",
        "--where",
        "everything concurrent",
        "--traces",
        "traces",
        cwd=tmp_path,
    )
    assert process.returncode == 1, process.stderr
    assert "never fires" not in process.stdout
    traces = sorted((tmp_path / "traces").glob("[!.]*"))
    assert traces
    assert roamcheck("replay", str(traces[0])).returncode == 0


def test_simple_routing_has_no_violation_in_scenarios_without_mobility() -> None:
    process = roamcheck(
        "check",
        "--enumerate",
        "--brokers",
        "1-3",
        "--moves",
        "0",
        "--protocol",
        "simple-routing",
        "--json",
        "-",
    )
    assert process.returncode == 0, process.stderr
    assert json.loads(process.stdout.splitlines()[-1])["violating"] == 0


CLIENTS, BROKERS, BOTH = (CLIENT_MOVE,), (MIGRATE,), (CLIENT_MOVE, MIGRATE)
# One mutant per algorithm, with the protocol, readings and bounds that expose it.
MUTANT_CASES = {
    "rp16-1-l11-only-to-sender": (
        "simple-routing",
        "printed",
        EnumerationBounds((ScenarioSize(2, moves=0),)),
    ),
    "rp16-2-l13-only-to-sender": (
        "modular-2016",
        "printed",
        EnumerationBounds((ScenarioSize(2),), CLIENTS),
    ),
    "rp16-3-l33-never": ("modular-2016", "printed", EnumerationBounds((ScenarioSize(3),), BROKERS)),
    "tr19-1-l13-only-to-sender": (
        "modular",
        "printed",
        EnumerationBounds((ScenarioSize(2),), CLIENTS),
    ),
    "tr19-2-l36-off-by-one": ("modular", "printed", EnumerationBounds((ScenarioSize(2),), CLIENTS)),
    "tr19-3-l4-never": ("modular", "printed", EnumerationBounds((ScenarioSize(3),), BROKERS)),
    "tr19-4-l13-always": (
        "mft-pubsub",
        "amended",
        EnumerationBounds((ScenarioSize(3, moves=2),), BOTH, ordered=False),
    ),
    "tr19-5-l5-always": ("mft-pubsub", "printed", EnumerationBounds((ScenarioSize(3),), BROKERS)),
    "tr19-6-l16-never": (
        "mft-pubsub",
        "amended",
        EnumerationBounds((ScenarioSize(3, moves=2),), BOTH, ordered=False),
    ),
    "tr19-7-l48-never": (
        "mft-pubsub",
        "amended",
        EnumerationBounds((ScenarioSize(3, moves=2),), BOTH, ordered=False),
    ),
    "mftr-1-l4-no-answer": (
        "mft-pubsub-r",
        "printed",
        EnumerationBounds((ScenarioSize(3, moves=2),), BOTH, ordered=False),
    ),
    "mftr-2-l32-lost": ("mft-pubsub-r", "printed", EnumerationBounds((ScenarioSize(3),), BROKERS)),
    "mftr-3-l35-not-turned": (
        "mft-pubsub-r",
        "printed",
        EnumerationBounds((ScenarioSize(2),), CLIENTS),
    ),
    "mftr-4-l86-not-turned": (
        "mft-pubsub-r",
        "printed",
        EnumerationBounds((ScenarioSize(3),), BROKERS),
    ),
    "clients-attach-not-counted": (
        "mft-pubsub",
        "printed",
        EnumerationBounds((ScenarioSize(2),), CLIENTS),
    ),
    "returns-on-return-not-queued": (
        "modular",
        "printed",
        EnumerationBounds((ScenarioSize(2),), CLIENTS),
    ),
    "single-on-pub-not-queued": (
        "phoenix",
        "first-broker",
        EnumerationBounds((ScenarioSize(2),), CLIENTS),
    ),
}


@pytest.mark.parametrize("mutant", sample(MUTANT_CASES, rows=4))
def test_enumeration_kills_a_mutant_of_each_algorithm(mutant: str) -> None:
    """Some enumerated scenario passes with the published algorithm and fails with the mutant."""
    protocol, readings, bounds = MUTANT_CASES[mutant]
    scenarios = [to_scenario(c) for c in islice(enumerate_scenarios(bounds), 60)]
    options = {"readings": readings}
    if readings == "first-broker":
        options = {"reading": {"matching": readings}}
    configure = partial(ideal_config, protocol=protocol, **options)

    def fails(scenario, name):
        return check_system(ScenarioSystem(configure(scenario), mutant=name)).exit_code == 1

    assert any(fails(each, mutant) and not fails(each, None) for each in scenarios)


def test_mutants_used_to_test_enumeration_cover_every_algorithm() -> None:
    assert {MUTANTS[name].algorithm for name in MUTANT_CASES} == {
        mutant.algorithm for mutant in MUTANTS.values()
    }


@pytest.mark.parametrize(
    ("args", "fragments"),
    [
        (("--kinds", "teleport"), ("teleport", "migrate")),
        (("--brokers", "4-2"), ("4-2", "2-4")),
        (("--brokers", "0"), ("--brokers 0",)),
        (("--components", "5"), ("5 components",)),
        (("--publishers", "3"), ("needs an event",)),
        (("--leaders", "one"), ("--leaders each",)),
        (("--where", "a comet"), ("a comet", "a KIND after")),
        (("--where", "no migration"), ("no scenario", "no migration")),
        (
            ("--where", "a migration before a publication", "--where", "everything concurrent"),
            ("together",),
        ),
        (
            ("--brokers", "6", "--moves", "3", "--kinds", "migrate,crash-durable"),
            ("--yes", "candidates"),
        ),
        (("--protocol", "nosuch"), ("nosuch",)),
        (("--checkpoint", "saved"), ("single MODEL",)),
        (("--traces", os.devnull + "/traces"), ("cannot write files here",)),
    ],
)
def test_enumerate_rejects_bad_input_in_one_line(
    args: tuple[str, ...],
    fragments: tuple[str, ...],
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    small = (word for pair in (SMALL[1:3], SMALL[3:]) if pair[0] not in args for word in pair)
    words = "check", "--enumerate", *small, *args, "--json", "-"
    code, out, err = run_main(words, monkeypatch, capsys)
    assert code == 2
    (line,) = err.splitlines()
    assert all(text in line for text in fragments), line
    assert "properties" not in out


@pytest.mark.parametrize(
    "args",
    [
        ("check", *SMALL),
        ("scenarios", *SMALL),
        ("prove", "modular"),
        (
            "hunt",
            "figure-1b",
            "--reach",
            "a PUB is in flight on the link that falls",
        ),
    ],
)
def test_missing_z3_gives_install_hint(
    args: tuple[str, ...], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(sys.modules, "z3", None)
    code, out, err = run_main((*args, "--json", "-"), monkeypatch, capsys)
    assert code == 2
    (line,) = err.splitlines()
    assert install_hint("guides") in line
    assert out == ""


@pytest.mark.parametrize(
    "args",
    [
        ("check",),
        ("check", "figure-1b", "--enumerate"),
        ("scenarios",),
    ],
)
def test_commands_need_a_target_or_the_enumerate_flag_but_not_both(
    args: tuple[str, ...], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    code, _, err = run_main(args, monkeypatch, capsys)
    assert code == 2
    assert "--enumerate" in err


def test_interrupted_enumeration_reports_partial_results(tmp_path: Path) -> None:
    args = ("check", "--enumerate", "--brokers", "4", "--moves", "2", "--yes", "--json", "-")
    process = subprocess.Popen(
        [sys.executable, "-m", "roamcheck", *args],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=tmp_path,
    )
    assert process.stdout is not None
    first = process.stdout.readline()
    os.kill(process.pid, signal.SIGINT)
    try:
        out, err = process.communicate(timeout=300)
    finally:
        process.kill()
    assert process.returncode == 130, err
    summary = json.loads(out.splitlines()[-1])
    assert summary["complete"] is False
    assert summary["scenarios"] >= 1
    assert json.loads(first)["scenario"] == "b4-s1-m2-000001"


def test_overlapping_filters_rediscover_the_duplicate_of_overlap_queue(tmp_path: Path) -> None:
    line = "check --enumerate --brokers 1 --kinds client-move --unordered --overlapping-filters"
    refused = roamcheck(*line.split(), cwd=tmp_path)
    assert refused.returncode == 2
    assert "needs --filters 2" in refused.stderr
    process = roamcheck(*line.split(), "--filters=2", "--json=-", cwd=tmp_path)
    *rows, _ = map(json.loads, process.stdout.splitlines())
    [row] = (row for row in rows if row["properties"]["no-duplicate"]["verdict"] == "violated")
    assert row["title"] == "b1; s1@b1 (f1+f2) p1@b1; s1 to b1, publish e1 (f1+f2)"
