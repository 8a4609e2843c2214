"""The first screens of `--help` fit a terminal, and each of their examples runs."""

import re
import shutil

import pytest

from support.commands import roamcheck
from support.contract import FOLDER

ROWS = {"": 30, "check": 35, "hunt": 35, "sweep": 35, "replay": 35}
MODEL = "from routing import graphs\n\ndef protocol(n: int):\n    return graphs(at_most=n)\n"
# Replacements that make an example small. Every option of the example stays.
SMALLER = {
    "--brokers 2-32": "--brokers 2 --moves 1 --kinds client-move",
    "--brokers 8": "--brokers 2",
    "--nodes 3": "--nodes 2",
    "n=1..4": "n=1..2",
    "bundled": "client-then-broker",
    "check mine.py": "check mine.py --kinds client-move --concurrent-moves 1",
    "hunt mine.py": "hunt mine.py --brokers 2 --moves 1 --kinds client-move",
    "hunt": "hunt --seeds 1 --workers 1",
    "sweep": "sweep --seeds 1 --master none",
}


def examples(command):
    """Return the arguments of each `roamcheck` example on a command's first screen."""
    screen = roamcheck(*command.split(), "--help").stdout
    return re.findall(r"(?m)^    roamcheck (.+?)(?:  .*)?$", screen)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Return a folder with the files that the examples name, and a scenario's traces."""
    folder = tmp_path_factory.mktemp("examples")
    (folder / "model.py").write_text(MODEL)
    shutil.copy(FOLDER / "graphs.py", folder / "routing.py")
    assert roamcheck("init", "mine.py", "--variant", "alg6", cwd=folder).returncode == 0
    assert roamcheck("init", cwd=folder).returncode == 0
    assert roamcheck("check", "client-then-broker", cwd=folder).returncode == 1
    return folder


@pytest.mark.parametrize("command", ROWS)
def test_a_first_screen_fits_and_help_all_adds_to_it(command, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    whole = roamcheck(*command.split(), "--help-all").stdout.splitlines()
    lines = roamcheck(*command.split(), "--help").stdout.splitlines()
    assert len(lines) <= ROWS[command]
    assert len(lines) < len(whole)
    assert max(map(len, lines)) <= 80


@pytest.mark.parametrize(
    "command",
    ["check", "hunt", "replay", *(pytest.param(c, marks=pytest.mark.slow) for c in ("", "sweep"))],
)
def test_each_example_of_a_first_screen_runs(command, folder, monkeypatch):
    monkeypatch.setattr("webbrowser.open", lambda *_, **__: True)
    (trace,) = folder.glob("roamcheck-traces/client-then-broker.mft-pubsub.delivered.jsonl")
    assert examples(command)
    for example in examples(command):
        for large, small in SMALLER.items():
            example = example.replace(large, small)
        words = example.replace("--out ", f"--out {command}_").replace("TRACE", str(trace)).split()
        words = [next(folder.glob(word)) if "*" in word else word for word in words]
        done = roamcheck(*words, cwd=folder)
        assert done.returncode in (0, 1, 3), (example, done.stderr)
        assert "warning: --" not in done.stderr  # as for an option that has no effect
