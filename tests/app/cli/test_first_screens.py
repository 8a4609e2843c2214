"""Every command's `--help` stands alone: it fits, hides no option that it names, and it runs."""

import re
from pathlib import Path

import pytest

from roamcheck.app.cli.group import COMMANDS
from support.commands import roamcheck

SCREENS = ["", *COMMANDS, "scenarios show", "scenarios validate"]
ROWS = {"": 35, "check": 40, "hunt": 40, "sweep": 45, "replay": 35}
README = (Path(__file__).parents[3] / "README.md").read_text("utf-8")
FLAG = r"--[a-z-]*[a-z](?![a-z-])"  # not the start of a flag that is split over two lines
# Replacements that make an example small. Every option of the example stays.
SMALLER = {
    "--brokers 2-32": "--brokers 2 --moves 1 --kinds client-move",
    "--brokers 8": "--brokers 2",
    "--nodes 3": "--nodes 2",
    "1..4": "1..2",
    "bundled": "client-then-broker",
    "check --brokers": "check --kinds client-move --concurrent-moves 1 --brokers",
    "hunt mine.py": "hunt mine.py --brokers 2 --moves 1 --kinds client-move",
    "hunt": "hunt --seeds 1 --workers 1",
    "sweep ": "sweep --seeds 1 --master none ",
}
DEAR = ("", "sweep", "report", "prove", "validate", "run", "simulate", "scenarios")
ENDLESS = ("explore", "serve", "compare", "evaluate")  # or they take minutes


@pytest.mark.parametrize("command", SCREENS)
def test_a_screen_lists_each_option_that_it_or_the_readme_names(command, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    screen = roamcheck(*command.split(), "--help").stdout
    lines = screen.splitlines()
    assert max(map(len, lines)) <= 80
    if command in ROWS:
        whole = roamcheck(*command.split(), "--help-all").stdout.splitlines()
        assert len(lines) <= min(ROWS[command], len(whole) - 1)
    # A flag that follows the name of another command belongs to that command.
    others = "|".join(COMMANDS.keys() - {command})
    own = re.sub(rf"roamcheck\s+({others})\b[^`\n]*", "", screen)
    used = re.findall(rf"\$ roamcheck {command} .*", README) or ["--version" * (not command)]
    listed = re.findall(r"(?m)^  (-.*?)(?:  |$)", screen)
    assert {*re.findall(FLAG, " ".join([own, *used]))} <= {*re.findall(FLAG, " ".join(listed))}


@pytest.mark.parametrize(
    "command",
    [pytest.param(c, marks=[pytest.mark.slow] * (c in DEAR)) for c in SCREENS if c not in ENDLESS],
)
def test_the_examples_run_in_order_in_an_empty_folder(command, tmp_path):
    screen = roamcheck(*command.split(), "--help").stdout
    examples = re.findall(r"(?m)^(?:    |  Example: )roamcheck (.+?)(?:  .*)?$", screen)
    assert examples
    for example in examples:
        for large, small in SMALLER.items():
            example = example.replace(large, small)
        line, _, output = example.partition(" > ")
        words = [next(tmp_path.glob(w)) if "*" in w else w for w in line.split()]
        done = roamcheck(*words, cwd=tmp_path)
        assert done.returncode in (0, 1, 3), (example, done.stderr)
        assert "warning: --" not in done.stderr  # as for an option that has no effect
        (tmp_path / (output or "output")).write_text(done.stdout, "utf-8")


def test_a_misspelt_command_gets_a_suggestion():
    assert "Did you mean 'check'?" in roamcheck("chekc").stderr
