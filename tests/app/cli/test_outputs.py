"""No output replaces anything of the user's, and no option takes another for its value."""

import json
import os
import shutil
from pathlib import Path

import click
import pytest

import roamcheck as api
from roamcheck.app.cli.arguments import OUTPUT_FILES
from roamcheck.app.cli.group import COMMANDS, commands
from roamcheck.checker.support.storage import locks
from roamcheck.checker.support.storage.outputs import RESULTS, may_replace
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck

ROOT = Path(__file__).parents[3]
SAMPLES = ROOT / "tests" / "compat" / "samples" / "c5a61bd"
LOCAL = "--master none --workers 1"
FILES = {
    "mine.py": (ROOT / "examples" / "phone.py").read_text(),
    "trace.jsonl": (SAMPLES / "traces" / "turn.jsonl").read_text(),
    "b1.ndjson": '{"do":"end"}\n',
    "graph.json": '{"nodes": ["a", "b"], "links": [["a", "b"]], "name": "pair"}\n',
    "notes.html": "<!doctype html>\n<p>mine</p>\n",
    "logo.svg": '<svg xmlns="http://www.w3.org/2000/svg"/>\n',
    "results.d/sweep.json": '{\n "format": "roamcheck-sweep/11"\n}\n',
    "results.d/grid.jsonl": '{"exit_code": 0}\n',
}
# The options that name a file or folder which is only read. Every other one counts as an output.
INPUTS = {
    "--mobility",
    "--graph",
    "--model",
    "--peers",
    "--protocol",
    "--scenarios",
    "--secret-file",
}
# What a command needs to get as far as its output folders.
WORDS = {
    "check": "check two-brokers-subscribe",
    "hunt": "hunt --seeds 1 --brokers 2",
    "sweep": f"sweep --seeds 1 --brokers 2 {LOCAL}",
    "report": "report new.d",
    "compare": "compare mft-pubsub-r --base mft-pubsub --seeds 10 --master none",
    "prove": "prove mine.py",
    "simulate": "simulate mine.py",
    "scenarios": "scenarios --enumerate --moves 1",
    "evaluate": "evaluate C2 --seeds 1 --speeds 2 --master none",
    "run": "run mine.py --tasks --seeds 1",
    "serve": "serve two-brokers-subscribe b1 --peers peers.toml",
}


def all_options():
    for name in COMMANDS:
        command = commands.get_command(click.Context(commands), name)
        below = {f"{name} {key}": each for key, each in getattr(command, "commands", {}).items()}
        for line, each in {name: command, **below}.items():
            for param in each.params:
                if isinstance(param, click.Option) and not param.is_flag:
                    yield line, param


OPTIONS = [*all_options()]
WRITERS = [
    (line, param.opts[0])
    for line, param in OPTIONS
    if (param.metavar or "").startswith(("FILE", "DIR", "FOLDER")) and param.opts[0] not in INPUTS
]


@pytest.fixture(autouse=True)
def users_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("results.d").mkdir()
    for name, text in FILES.items():
        Path(name).write_text(text)
    Path("peers.toml").write_text(
        'b1 = "127.0.0.1:7001"\nb2 = "127.0.0.1:7002"\ns1 = "127.0.0.1:7003"'
    )
    Path("soft.json").symlink_to("mine.py")
    Path("hard.json").hardlink_to("mine.py")


def run(line):
    return roamcheck(*line.split())


def snapshot(folder="."):
    files = (path for path in Path(folder).rglob("*") if "__pycache__" not in path.parts)
    return {path: path.read_bytes() for path in files if path.is_file()}


def assert_refused(line, culprit):
    before = snapshot()
    done = run(line)
    assert done.returncode == 2, (line, done.stderr)
    (message,) = done.stderr.splitlines()
    assert culprit in message, line
    assert snapshot() == before, line


@pytest.mark.parametrize(("command", "flag"), WRITERS)
def test_an_option_that_writes_refuses_the_users_files_and_options(command, flag):
    values = ["mine.py", "trace.jsonl", "--debug"]
    if flag in OUTPUT_FILES:
        values = [*FILES, "soft.json", "hard.json", "--debug", "results.d"]
    else:
        command = WORDS[command] + " --out new.d" * (command == "evaluate" and flag != "--out")
        if flag == "--database":
            command = "hunt figure-1b --seeds 1"
        if flag == "--data":
            command = "serve mft-pubsub-r b1 --peers peers.toml"
        if command.startswith("report"):
            run(f"sweep mine.py --out new.d {LOCAL}")
    for value in values:
        if (flag, value) != ("--trace", "trace.jsonl"):
            assert_refused(f"{command} {flag} {value}", value)


@pytest.mark.parametrize("command", dict.fromkeys(line for line, _ in OPTIONS))
def test_no_option_takes_a_value_that_begins_with_two_dashes(command):
    for flag in (flag for line, param in OPTIONS if line == command for flag in param.opts):
        if flag.startswith("--") and flag != "--example":  # its value is optional
            assert_refused(f"{command} {flag} --x", "needs a value")
            assert_refused(f"{command} {flag}=--x", "needs a value")


def test_a_short_option_is_no_value_but_a_dash_and_a_negative_number_are():
    assert_refused("check mine.py --json -v", "needs a value")
    assert json.loads(run("check two-brokers-subscribe --json -").stdout)["complete"]
    assert "needs a value" not in run("hunt --seeds 1 --brokers 2 --seed -1").stderr


@pytest.mark.parametrize(
    "line",
    [
        "report results.d --json out --html ./out",
        f"sweep mine.py --out new.d --json new.d/sweep.json {LOCAL}",
        "check mine.py --set data=empty --json empty",
    ],
)
def test_an_output_is_no_other_file_of_the_same_command(line):
    Path("empty").touch()
    assert_refused(line, "also uses this file")


@pytest.mark.parametrize(
    "line",
    [
        *(f"list {what}" for what in commands.get_command(None, "list").params[0].type.choices),
        *("scenarios show figure-1a", "scenarios validate figure-1a", "scenarios validate none"),
        *("check mine.py", "check none.py", "simulate mine.py --seeds 1", "validate none"),
        *("replay trace.jsonl", "replay trace.jsonl --steps-only", "run none.py"),
        *("probability mine.py --loss 0.1", "run mine.py --tasks --seeds 1"),
    ],
)
def test_a_result_is_recognized_and_may_be_replaced(line):
    run(f"{line} --json out")
    assert Path("out").read_text()
    assert may_replace(Path("out"), RESULTS)


def test_a_page_a_plot_and_a_device_may_be_replaced():
    run(f"sweep mine.py --out new.d {LOCAL}")
    for line, path in (
        ("report new.d --json /dev/null --html", Path("page")),
        ("probability mine.py --loss 0.1,0.2 --plot", Path("plot.svg")),
    ):
        run(f"{line} {path}")
        text = path.read_text()
        path.write_text(text + "earlier")
        assert run(f"{line} {path}").returncode != 2
        assert not path.read_text().endswith("earlier")


def test_python_replaces_only_an_output_of_the_same_kind():
    trace = api.replay("trace.jsonl")
    results = api.probability("mine.py", loss=[0.1, 0.2])
    before = snapshot()
    for write, name in (
        (trace.save, "soft.json"),
        (trace.save, "b1.ndjson"),
        (results.plot, "logo.svg"),
    ):
        with pytest.raises(UsageError, match="exists, and is not a"):
            write(name)
    assert snapshot() == before
    trace.save("trace.jsonl")


def test_serve_continues_only_a_log():
    Path("b1.ndjson").write_text('{"level": "info"}\nanother program')
    assert_refused(f"{WORDS['serve']} --log .", "b1.ndjson")


def test_an_enumeration_is_repeated_or_completed_but_never_mixed():
    line = "scenarios --enumerate --moves 1 --out family --kinds"
    for more in ("--at-most 1", "", ""):
        assert run(f"{line} client-move {more}").returncode == 0
    assert_refused(f"{line} migrate", "another enumeration")
    assert_refused(f"{line} client-move --at-most 1", "another enumeration")
    with min(Path("family").iterdir()).open("a") as file:
        file.write("# mine\n")
    assert_refused(f"{line} client-move", "is edited")


def test_run_moves_earlier_runs_aside_whole():
    run("run mine.py --tasks --seeds 2 --logs runs")
    Path("runs/0000/other.ndjson").write_text("another program's")
    before = {path.relative_to("runs"): data for path, data in snapshot("runs").items()}
    Path("runs/2024").mkdir()
    assert "previous-1" in run("run mine.py --tasks --seeds 1 --logs runs").stderr
    assert sorted(os.listdir("runs")) == ["0000", "2024", "previous-1"]
    assert {name: Path("runs/previous-1", name).read_bytes() for name in before} == before


@pytest.mark.parametrize(
    "line",
    [
        "check mine.py --traces out --pages",
        "hunt --seeds 30 --brokers 3 --first --workers 1 --traces out",
        "simulate mine.py --seeds 2 --log out",
        "report new.d --traces out --figures out",
    ],
)
def test_a_folder_keeps_edited_outputs_and_gains_nothing_by_a_repetition(line):
    if line.startswith("report"):
        run(f"sweep mine.py --out new.d {LOCAL}")
    code = run(line).returncode
    first = snapshot("out")
    assert first
    run(line)
    assert snapshot("out").keys() == first.keys()
    edited = {path: data + b"\n" for path, data in first.items() if path.suffix}
    for path, data in edited.items():
        path.write_bytes(data)
    assert run(line).returncode == code
    assert {*edited.values()} <= {*snapshot("out").values()}


def test_a_page_gives_way_to_the_users_file(monkeypatch):
    monkeypatch.setattr("webbrowser.open", lambda _: None)
    shutil.copy("trace.jsonl", "notes.jsonl")
    assert "notes.2.html" in run("replay notes.jsonl --open").stderr
    assert Path("notes.html").read_text() == FILES["notes.html"]


def test_a_checkpoint_moves_other_files_with_the_names_of_its_logs_aside():
    Path("saved").mkdir()
    Path("saved/edges.bin").write_text("mine")
    line = "check two-brokers-subscribe --checkpoint saved --resume"
    assert [run(line).returncode for _ in range(2)] == [0, 0]
    assert snapshot("saved/previous-1") == {Path("saved/previous-1/edges.bin"): b"mine"}
    assert not Path("saved/previous-2").exists()


@pytest.mark.parametrize(
    "line",
    [
        "check mine.py --pages",
        pytest.param("check --enumerate --moves 2 --at-most 30", marks=pytest.mark.slow),
        "hunt --seeds 30 --brokers 3 --first --workers 1",
        "hunt mine.py --seeds 30",
        "simulate mine.py --seeds 2 --log out",
        f"validate {SAMPLES}/network-logs --of {SAMPLES}/cafe.py --trace out",
        "report new.d --traces out --html page",
    ],
)
def test_a_full_disk_keeps_the_exit_code(line, monkeypatch):
    def no_room(*_):
        raise OSError(28, "No space left on device")

    if line.startswith("report"):
        run(f"sweep mine.py --out new.d {LOCAL}")
    with monkeypatch.context() as patch:
        patch.setattr(Path, "replace", no_room)
        done = run(line)
    assert "No space left on device; it is not saved" in done.stderr
    assert done.returncode == run(line).returncode != 2


@pytest.mark.parametrize(
    "text",
    [
        '{"node": "n1", "at": "noon"}\n',
        '{"exit_code": 0}\n',
        '{"format": "roamcheck-result/1"}\n{"mine": 1}\n',
        '{"format": "roamcheck-result/2"}\n',
    ],
)
def test_json_replaces_only_marked_records(text):
    Path("mine.json").write_text(text)
    assert_refused("check mine.py --json mine.json", "mine.json")
    assert_refused("check mine.py --json mine.json --no-such-option", "mine.json")


def test_json_replaces_its_own_standard_output_unless_that_is_read_only():
    Path("out").write_text(run("check mine.py --json -").stdout)
    assert run("check mine.py --json out").returncode != 2
    Path("out").chmod(0o444)
    assert_refused("check mine.py --json out", "is read-only")


@pytest.mark.parametrize(("scenario", "code"), [("client-then-broker", 1), ("figure-1a", 2)])
def test_json_on_a_full_disk_does_not_hide_a_violation(scenario, code):
    if not os.path.exists("/dev/full"):
        pytest.skip("needs /dev/full")
    done = run(f"check {scenario} --json /dev/full")
    assert (done.returncode, "No space left" in done.stderr) == (code, True)


def test_an_enumeration_keeps_out_of_a_folder_in_use(monkeypatch):
    monkeypatch.setattr(locks, "LOCK_RETRIES", 0)
    with locks.exclusive(Path("family")):
        assert_refused("scenarios --enumerate --moves 1 --out family", "in use")
