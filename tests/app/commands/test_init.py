"""`roamcheck init` writes a working model and never overwrites a file."""

import shlex

import pytest

from support.commands import roamcheck


@pytest.mark.parametrize("args", [[], ["my model.py"]])
def test_commands_suggested_by_init_pass_then_find_a_replayable_bug(args, tmp_path):
    def run(line):
        return roamcheck(*shlex.split(line)[1:], cwd=tmp_path)

    _, *commands = roamcheck("init", *args, cwd=tmp_path).stdout.splitlines()
    correct, buggy = map(run, commands)
    assert (correct.returncode, correct.stderr, buggy.returncode) == (0, "", 1)
    assert run(buggy.stdout.splitlines()[-1]).returncode == 0
    assert "earlier check" not in correct.stdout
    assert "protocol.at_most_once.jsonl is from an earlier check" in run(commands[0]).stdout


@pytest.mark.parametrize(
    ("file", "message"),
    [
        ("mine.py", "already exists"),
        ("dangling.py", "already exists"),
        ("model.toml", "ends in .py"),
        ("missing/model.py", "cannot be written"),
    ],
)
def test_init_refuses_a_bad_file_name_and_changes_nothing(file, message, tmp_path):
    (tmp_path / "mine.py").write_text("mine")
    (tmp_path / "dangling.py").symlink_to("target.py")
    result = roamcheck("init", file, cwd=tmp_path)
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    assert message in result.stderr
    assert {path.name for path in tmp_path.iterdir()} == {"mine.py", "dangling.py"}
    assert (tmp_path / "mine.py").read_text() == "mine"
