"""`roamcheck init` writes a working model and never overwrites a file."""

import shlex

import pytest

from support.commands import roamcheck
from support.endings import closing, suggested


@pytest.mark.parametrize("args", [[], ["my model.py"]])
def test_commands_suggested_by_init_pass_then_find_a_replayable_bug(args, tmp_path):
    def run(line):
        return roamcheck(*shlex.split(line)[1:], cwd=tmp_path)

    _, *commands = roamcheck("init", *args, cwd=tmp_path).stdout.splitlines()
    correct, buggy = map(run, commands)
    assert (correct.returncode, correct.stderr, buggy.returncode) == (0, "", 1)
    assert run(shlex.join(closing(buggy.stdout).command)).returncode == 0
    assert "earlier check" not in correct.stdout
    assert "protocol.at_most_once.jsonl is from an earlier check" in run(f"{commands[0]} -v").stdout


def test_marked_line_of_the_starter_causes_a_race_with_a_move(tmp_path):
    roamcheck("init", cwd=tmp_path)
    file = tmp_path / "protocol.py"
    file.write_text(file.read_text().replace("True):  # RACE", "False):  # RACE"))
    result = roamcheck("check", file.name, cwd=tmp_path)
    assert (result.returncode, result.stderr) == (1, "")
    assert "phone leaves west and joins east" in result.stdout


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


@pytest.mark.parametrize("name", ["cafe_repaired", "frozen/cafe_repaired"])
def test_example_is_written_with_its_imports_and_can_be_checked(name, tmp_path):
    written = roamcheck("init", "--example", name, cwd=tmp_path)
    assert {path.name for path in tmp_path.iterdir()} == {"cafe_repaired.py", "cafe.py"}
    command = shlex.split(written.stdout.splitlines()[-1])[1:]
    assert roamcheck(*command, cwd=tmp_path).returncode == 0
    assert roamcheck("init", "--example", name, "again.py", cwd=tmp_path).returncode == 0


@pytest.mark.parametrize(("model", "service"), [("payment", "bank"), ("checkout", "shop")])
def test_asyncio_example_is_written_with_its_service(model, service, tmp_path):
    assert roamcheck("init", "--example", model, cwd=tmp_path).returncode == 0
    assert {path.stem for path in tmp_path.iterdir()} == {model, service}
    assert "unknown example" in roamcheck("init", "--example", service, cwd=tmp_path).stderr


@pytest.mark.slow
def test_help_leads_to_a_counterexample_in_an_asyncio_service(tmp_path):
    text = " ".join(roamcheck("--help").stdout.split())
    assert "asyncio" in text
    written = roamcheck(*text.split("`")[1].split()[1:], cwd=tmp_path)
    checked = roamcheck(*written.stdout.splitlines()[-1].split()[1:], cwd=tmp_path)
    assert (checked.returncode, "charged_once is violated" in checked.stdout) == (1, True)


@pytest.mark.parametrize(
    "args", ["--example home_agent", "--example request", "--variant alg6", "--example frozen/raft"]
)
def test_suggested_check_passes(args, tmp_path):
    command = roamcheck("init", *args.split(), cwd=tmp_path).stdout.splitlines()[1].split()
    assert roamcheck(*command[1:], cwd=tmp_path).returncode == 0


def test_examples_are_listed_within_80_columns():
    lines = roamcheck("init", "--example").stdout.splitlines()
    assert {"raft", "frozen/raft", "aodv"} <= {line.partition(" ")[0] for line in lines}
    assert max(map(len, lines)) <= 80


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ("--example nothing", "unknown example"),
        ("--example cafe", "already exists"),
        ("--example cafe_repaired", "needs its own"),
        ("--example cafe_repaired cafe.py", "imports cafe.py"),
        ("--example raft --variant alg6", "choose one"),
        ("new.py --example", "needs a NAME"),
    ],
)
def test_refused_example_writes_nothing(args, message, tmp_path):
    (tmp_path / "cafe.py").write_text("mine")
    result = roamcheck("init", *args.split(), cwd=tmp_path)
    assert (result.returncode, message in result.stderr) == (2, True)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


@pytest.mark.slow
def test_routing_example_has_a_bug_that_its_commands_find_and_fix(tmp_path):
    written = roamcheck("init", "--example", "routing", cwd=tmp_path)
    assert len((tmp_path / "routing.py").read_text().splitlines()) < 80
    find, fix = (shlex.split(line)[1:] for line in written.stdout.splitlines()[1:])
    found = roamcheck(*find, "-v", cwd=tmp_path)
    assert found.returncode == 1
    assert "shrunk to 4 nodes and " in " ".join(found.stdout.split())
    assert roamcheck(*fix, "--seeds", "40", cwd=tmp_path).returncode == 0
    check = suggested(found.stdout)["to check its graph"]
    assert roamcheck(*check[1:], cwd=tmp_path).returncode == 1


def test_babel_example_starves_only_without_requests(tmp_path):
    written = roamcheck("init", "--example", "babel", cwd=tmp_path)
    find, fix = (shlex.split(line)[1:] for line in written.stdout.splitlines()[1:])
    found = roamcheck(*find, "--nodes", "3-4", cwd=tmp_path)
    assert found.returncode == 1
    assert "converged is violated" in found.stdout
    fixed = roamcheck(*fix, "--nodes", "3-4", "--seeds", "10", "--strict", cwd=tmp_path)
    assert fixed.returncode == 0
