"""`roamcheck evaluate` on a small grid: resuming, output files and bad input."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from roamcheck.app.cli.commands.papers import radio_simulation
from roamcheck.app.cli.commands.papers.radio_simulation import medians, run_record
from roamcheck.checker.support.storage import sources
from support.commands import roamcheck
from support.stored import SAMPLES

SMALL = ("--set", "publishes=20", "--set", "lasts=30", "--speeds", "2")


def evaluate(*args: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    seeds = () if any(each.startswith("--seeds") for each in args) else ("--seeds", "2")
    return roamcheck("evaluate", *args, *seeds, "--out", "kept", cwd=cwd)


@pytest.mark.parametrize(
    ("fault", "code"), [(KeyboardInterrupt, 130), (ValueError, 3), (OSError, 3)]
)
def test_resumed_evaluation_repeats_only_the_unfinished_run(
    fault: type[BaseException], code: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    seeds = tmp_path / "seeds"  # jobs run in another process

    def fail_second_call(config, seed):
        with seeds.open("a") as file:
            file.write(str(seed))
        if len(seeds.read_text()) == 2:
            raise fault
        return run_record(config, seed)

    monkeypatch.setattr(
        "roamcheck.app.cli.commands.papers.evaluation_jobs.run_record", fail_second_call
    )
    options = ("C2", *SMALL, "--protocols=aodv", "--master=none")
    assert evaluate(*options, cwd=tmp_path).returncode == code
    assert pq.read_table(tmp_path / "kept" / "runs.parquet").num_rows == 1
    assert evaluate(*options, "--resume", "--seeds=3", cwd=tmp_path).returncode == 0
    assert seeds.read_text() == "0112"
    assert pq.read_table(tmp_path / "kept" / "runs.parquet").num_rows == 3


@pytest.mark.slow
def test_resumed_evaluation_restores_its_derived_files(tmp_path: Path) -> None:
    options = ("C2", *SMALL, "--protocols", "mft-pubsub,aodv", "--master", "none")
    first = evaluate(*options, "--json", "-", cwd=tmp_path)
    assert first.returncode == 0
    records = [json.loads(line) for line in first.stdout.splitlines()]
    assert [record["protocol"] for record in records] == ["mft-pubsub", "aodv"] * 2
    assert all(record["rate"] > 0.9 for record in records)
    lines = tmp_path / "kept" / "grid.jsonl"
    lines.write_text(lines.read_text(encoding="utf-8")[:-40], encoding="utf-8")
    assert "pass --resume to continue" in evaluate(*options, cwd=tmp_path).stderr
    other = evaluate(*options, "--set", "shadow=0", "--resume", cwd=tmp_path)
    assert (other.returncode, other.stdout) == (2, "")
    again = evaluate(*options, "--resume", "--json", "-", "--figures", "drawn", cwd=tmp_path)
    assert again.stdout == first.stdout
    stored = map(json.loads, lines.read_text(encoding="utf-8").splitlines())
    assert [row | {"format": "roamcheck-result/1"} for row in stored] == records
    assert pq.read_table(tmp_path / "kept" / "runs.parquet").num_rows == 4
    assert len([*(tmp_path / "drawn").glob("*.svg")]) == 7


def test_resume_does_not_reuse_the_runs_of_another_simulator(tmp_path, monkeypatch) -> None:
    options = ("C2", *SMALL, "--protocols=aodv", "--master=none", "--set=shadow=0")
    digest = sources.digest
    with monkeypatch.context() as patch:
        # Only the simulator's sources differ, and neither the release nor the options.
        patch.setattr(
            sources,
            "digest",
            lambda *packages: digest(*(p for p in packages if p != "roamcheck.simulator")),
        )
        assert evaluate(*options, cwd=tmp_path).returncode == 0
    resumed = evaluate(*options, "--resume", "--seeds=1", cwd=tmp_path)
    assert (resumed.returncode, resumed.stderr.count("not reused")) == (0, 1)
    assert pq.read_table(tmp_path / "kept" / "runs.parquet").num_rows == 1
    assert pq.read_table(tmp_path / "kept" / "previous-1" / "runs.parquet").num_rows == 2


def test_noise_that_keeps_the_channel_busy_gets_a_warning() -> None:
    result = roamcheck(
        "simulate", "C2", "--seeds=1", "--set=lasts=5", "--set=noise=-90", "--json=-"
    )
    assert "no node ever finds the channel idle" in result.stderr
    assert json.loads(result.stdout)["sent"] == 0


def test_medians_of_an_earlier_release_omit_the_metrics_that_it_lacks() -> None:
    record = json.loads((SAMPLES / "c5a61bd" / "evaluation" / "grid.jsonl").read_bytes())
    summary = medians([record, {**record, "max_hops": 2}])
    assert summary["rate"] == record["rate"]
    assert "max_hops" not in summary


def test_evaluate_command_rejects_bad_input_before_simulating(tmp_path: Path) -> None:
    for args, message in (
        (("C2", "--protocols=phoenix", "--reading=replay=since-timestamp"), "static brokers"),
        (("C2", "--reading=acknowledged-links=on"), "acknowledges frames itself"),
        (("C2", "--set=replay_acks=2"), "0 or 1"),
        (("C2", "--set=period=0"), "above 0"),
        (("C2", "--speeds=nan"), "finite"),
        (("C2", "--set=noise=1e9"), "1000 dB"),
        (("C2", "--set=tries=1.5"), "an integer"),
        (("C3",), "no configuration 'C3'"),
        (("C2", "--speeds", "fast"), "expected a number"),
        (("C2", "--protocols", "mft"), "no protocol is called 'mft'"),
    ):
        result = evaluate(*args, cwd=tmp_path)
        assert result.returncode == 2
        assert message in result.stderr
    assert not (tmp_path / "kept").exists()


def test_skew_is_refused_without_shadow() -> None:
    result = roamcheck("simulate", "C2", "--set=skew=9")
    assert (result.returncode, "--set shadow" in result.stderr) == (2, True)


@pytest.mark.parametrize("protocol", ["aodv", "mft-pubsub"])
@pytest.mark.parametrize(
    "command", ["simulate C2 --protocol", "evaluate C2 --master=none --out=kept --protocols"]
)
def test_pubsub_parameter_is_refused_only_with_aodv(command, protocol, tmp_path) -> None:
    options = "--seeds=1", "--set=lasts=5", "--set=publisher_acks=1"
    result = roamcheck(*command.split(), protocol, *options, cwd=tmp_path)
    assert result.returncode == (2 if protocol == "aodv" else 0)
    assert ("publisher_acks has no effect" in result.stderr) == (protocol == "aodv")


@pytest.mark.parametrize(
    ("command", "reading", "subject", "code"),
    [
        ("simulate C2", "custody=on", "mft-pubsub", 2),
        ("simulate C2", "old-link=drains", "the radio simulation", 2),
        ("evaluate C2 --master=none --out=kept --speeds=2", "replay=unwanted", "mft-pubsub-r", 0),
    ],
)
def test_a_reading_is_refused_unless_some_protocol_has_it(
    command, reading, subject, code, tmp_path
) -> None:
    options = "--seeds=1", "--set=lasts=5", f"--reading={reading}"
    result = roamcheck(*command.split(), *options, cwd=tmp_path)
    assert result.returncode == code
    assert result.stderr.count("has no effect") == 1
    assert f"has no effect on {subject}\n" in result.stderr


def test_simulated_runs_are_saved_before_they_are_printed(tmp_path, monkeypatch) -> None:
    """Printing may block for as long as a pager is open."""
    path = tmp_path / "runs.jsonl"
    saved = []
    monkeypatch.setattr(radio_simulation, "print_runs", lambda *_: saved.append(path.exists()))
    assert roamcheck("simulate", "C2", "--seeds=1", "--set=lasts=5", "--json", path).returncode == 0
    assert saved == [True]
