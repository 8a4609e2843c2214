"""The file of --json agrees with the exit code, and a refusal never replaces an input."""

import json
from pathlib import Path

import click
import pytest

from roamcheck.app.cli.group import COMMANDS, commands
from support.commands import roamcheck

PASSED = '{"passes_strict": true, "exit_code": 0, "format": "roamcheck-result/1"}\n'
SWEEP = "sweep --protocol mft-pubsub-r --brokers 2 --seeds 3 --out d --master none --workers 1"


@pytest.fixture(autouse=True)
def earlier_pass(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("out.json").write_text(PASSED)


def commands_with_json():
    for name in COMMANDS:
        command = commands.get_command(click.Context(commands), name)
        below = {f"{name} {key}": each for key, each in getattr(command, "commands", {}).items()}
        for line, each in {name: command, **below}.items():
            if any("--json" in param.opts for param in each.params):
                yield line, each


WITH_JSON = dict(commands_with_json())


def run(line):
    """Return the command's exit code and the records of its file."""
    code = roamcheck(*line.split(), "--json", "out.json").returncode
    return code, [*map(json.loads, Path("out.json").read_text().splitlines())]


def raising(error):
    def fail(*_, **__):
        raise error

    return fail


@pytest.mark.parametrize("mistake", ["--no-such-option", "--out="])
@pytest.mark.parametrize("name", WITH_JSON)
def test_a_refusal_by_click_replaces_an_earlier_pass(name, mistake):
    code, (record,) = run(f"{name} {mistake}")
    assert (code, record["exit_code"]) == (2, 2)
    assert record.keys() == {"error", "exit_code", "format"}


@pytest.mark.parametrize(("error", "expected"), [(KeyboardInterrupt, 130), (KeyError, 70)])
@pytest.mark.parametrize("name", WITH_JSON)
def test_a_stop_or_a_crash_is_recorded(name, error, expected, monkeypatch):
    Path("out.json").unlink()
    monkeypatch.setattr(WITH_JSON[name], "parse_args", raising(error))
    code, (record,) = run(name)
    assert code == record["exit_code"] == expected


def test_a_kill_would_leave_no_earlier_pass(monkeypatch):
    seen = []
    monkeypatch.setattr(
        WITH_JSON["list"], "callback", lambda **_: seen.append(Path("out.json").read_text())
    )
    assert run("list protocols") == (0, [])
    assert seen == [""]


def test_a_sweep_whose_folder_is_taken_replaces_its_earlier_result():
    code, (record,) = run(SWEEP)
    assert code == record["exit_code"] != 2
    code, (record,) = run(SWEEP.replace("mft-pubsub-r", "mft-pubsub"))
    assert code == record["exit_code"] == 2


@pytest.mark.parametrize("target", ["out.json", "-"])
def test_an_interrupted_sweep_says_so_beside_its_results(target, monkeypatch):
    export = "roamcheck.checker.sweeps.plans.hunts.plan.HuntPlan.export"
    monkeypatch.setattr(export, raising(KeyboardInterrupt))
    done = roamcheck(*SWEEP.split(), f"--json={target}")
    record = json.loads(done.stdout if target == "-" else Path(target).read_text())
    assert done.returncode == record["exit_code"] == 130
    assert record["hunts"]


def test_a_crash_after_the_file_was_written_corrects_the_file(monkeypatch):
    monkeypatch.setattr("roamcheck.app.cli.terminal.report.print_ending", raising(KeyError))
    code, (record,) = run("check two-brokers-subscribe")
    assert code == record["exit_code"] == 70
    assert record["properties"]


def test_a_bad_target_among_good_ones_is_recorded():
    code, (bad, good) = run("check missing.py two-brokers-subscribe")
    assert code == good["exit_code"] == 2
    assert bad["error"]


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("check --json mine.py", "import roamcheck\n"),
        ("check mine.py --json mine.py", "def broken(\n"),
        ("replay --json t.jsonl", '{"format": "roamcheck-trace/4"}\n'),
        ("validate --json b1.jsonl", '{"do":"end"}\n'),
        ("validate --json b1.jsonl", '{"x-format":"roamcheck-log/1"}\n'),
        ("report --json sweep.json", '{\n "format": "roamcheck-sweep/11"\n}\n'),
        ("check --bad --set file=data.json --json data.json", '{"size": 3}\n'),
    ],
)
def test_a_refusal_keeps_an_input(line, text):
    path = Path(line.split()[-1])
    path.write_text(text)
    assert roamcheck(*line.split()).returncode == 2
    assert path.read_text() == text


def test_help_and_a_refusal_of_a_new_name_write_nothing():
    assert run("check --help") == (0, [json.loads(PASSED)])
    assert roamcheck("check", "--bad", "--json", "new.json").returncode == 2
    assert not Path("new.json").exists()
