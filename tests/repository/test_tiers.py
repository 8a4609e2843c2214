"""The tiers follow from the record, and CI skips nothing unless it is told to."""

import re
import subprocess
from pathlib import Path
from shutil import which

import pytest

from support.measuring.choosing import cover, sample
from support.measuring.recorder import Measurement, pack
from support.outside import INSTALLED_BY_CI
from support.tiers import (
    RECORD,
    Cost,
    assign_tiers,
    key_of,
    read_costs,
    row_of,
    with_guarantees,
    write_costs,
)

ROOT = Path(__file__).parents[2]
CI_TOOLS = {
    "bash": "bash",
    **{name: name for name in ("chmod", "dirname", "mktemp", "rm")},
    "make": "true",
    "mosquitto": "true",
    "spin": "true",
}


@pytest.mark.parametrize(
    ("recorded", "mark", "tiers"),
    [
        ([Cost(), Cost("slow", 1)], None, [[], ["slow"]]),
        ([Cost("integration", 9), Cost("slow", 1)], None, [["integration"], ["slow"]]),
        ([Cost("slow", 2), Cost("slow", 1)], None, [["slow"], ["integration"]]),
        ([Cost("slow", 9), Cost("slow", 3)], None, [["slow"], ["slow"]]),
        ([Cost("slow", 9), Cost("slow", 3)], "sampled_in_ci", [["slow"], ["integration"]]),
        ([Cost("slow", 9), Cost("slow", 3)], "in_ci", [["integration"], ["integration"]]),
        ([Cost(), Cost("slow", 1)], "needs", [["integration"], ["slow"]]),
        ([Cost(), Cost("slow", 1)], "unfit_for_ci", [["slow"], ["slow"]]),
    ],
)
def test_a_function_keeps_a_row_unless_it_is_costly_and_unmarked(recorded, mark, tiers, request):
    items = [
        pytest.Function.from_parent(request.node.parent, name=name, callobj=lambda: None)
        for name in ("test_new[1]", "test_new[2]")
    ]
    if mark:
        for item in items:
            item.add_marker(mark)
    assign_tiers(items, dict(zip((key_of(item.nodeid) for item in items), recorded, strict=True)))
    assert [[m.name for m in item.own_markers if m.name != mark] for item in items] == tiers


@pytest.mark.parametrize("protocol", ["any"])
def test_a_table_over_protocols_needs_no_mark(protocol, request):
    row = row_of(request.node)
    assert with_guarantees([request.node], {row: Cost("slow", 99)})[row].tier == "integration"


def test_the_record_names_each_function_and_is_read_as_it_was_written(tmp_path):
    costs = {key_of("a.py::t[x y]"): Cost("slow", 3), key_of("a.py::u"): Cost("slow", 1.5)}
    path = tmp_path / "costs.txt"
    write_costs(costs | {key_of("a.py::t[z]"): Cost()}, path)
    assert read_costs(path) == costs
    assert re.search(r"\na.py\n  t quick slow \w{6}=3\n  u slow 1.5\n", path.read_text())


def test_the_record_has_only_files_that_exist_and_times_that_can():
    costs = read_costs()
    assert [file for file in {row.file for row in costs} if not (ROOT / file).exists()] == []
    assert min(cost.seconds for cost in costs.values()) >= 0


def test_few_functions_have_no_row_in_ci():
    earliest_tiers = re.findall(r"^  \S+ (\w+)", RECORD.read_text("utf-8"), re.MULTILINE)
    assert 0 < earliest_tiers.count("slow") <= 0.07 * len(earliest_tiers)


def test_ci_gets_the_cheapest_rows_that_reach_new_branches():
    rows = {
        "given": Measurement(9, {}, pack([0, 1])),
        "nothing new": Measurement(0.1, {}, pack([1])),
        "covered later": Measurement(0.1, {}, pack([2, 3])),
        "wide": Measurement(1, {}, pack(range(2, 9))),
        "wide and slower": Measurement(2, {}, pack(range(2, 9))),
        "costly fixture": Measurement(0.1, {"cluster": 60}, pack([9])),
    }
    branches = {row: each.branches for row, each in rows.items()}
    assert cover(rows, branches, given={"given"}) == {"wide"}


def test_an_oracle_keeps_as_many_rows_as_fit_its_time():
    assert len(sample({f"a::t[{seed}]": 0.5 for seed in range(100)})) == 4


def run_with_only(tools, command, folder, skip):
    """Run `command` with a PATH that has only `tools`, which maps names to programs."""
    for name, program in tools.items():
        (folder / name).symlink_to(which(program))
    environment = {"PATH": str(folder), "ROAMCHECK_SKIP": skip}
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True)


@pytest.mark.needs("bash")
@pytest.mark.parametrize(
    ("skip", "missing"),
    [("redis-server", ["chromium"]), ("chromium", ["redis-server"]), ("redis-server,chromium", [])],
)
def test_a_missing_program_fails_ci_unless_it_is_named(tmp_path, skip, missing):
    done = run_with_only(CI_TOOLS, ["bash", ".ci/run"], tmp_path, skip)
    assert re.findall(r"ROAMCHECK_SKIP=([\w-]+)", done.stderr) == missing
    assert (done.returncode != 0) == bool(missing)


@pytest.mark.needs("bash")
@pytest.mark.parametrize(("user", "installer"), [(0, "apt-get"), (1001, "sudo")])
def test_ci_installs_a_missing_program_as_root(tmp_path, user, installer):
    scripts = {"id": f"echo {user}", installer: f'echo "$@" >> {tmp_path}/calls'}
    for name, script in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    run_with_only(CI_TOOLS, ["bash", ".ci/run"], tmp_path, skip="chromium")
    assert re.search(r"install .* redis-server", (tmp_path / "calls").read_text())


@pytest.mark.needs("bash", "make")
@pytest.mark.parametrize(("skip", "fails"), [("chromium", True), ("chromium newest-python", False)])
def test_missing_newest_python_fails_ci_unless_it_is_named(tmp_path, skip, fails):
    tools = {name: name for name in ("bash", "make", "mkdir", "grep", "tail", "echo")}
    done = run_with_only(tools, ["make", "check-newest", f"VENV={tmp_path}/venv"], tmp_path, skip)
    assert (done.returncode != 0, "ROAMCHECK_SKIP=newest-python" in done.stderr) == (fails, fails)


@pytest.mark.needs("bash")
@pytest.mark.parametrize("program", INSTALLED_BY_CI)
def test_ci_hides_its_programs_from_make_check_only(tmp_path, program):
    (tmp_path / "make").write_text(f'#!/bin/sh\n{program}; echo "$1 $?"\n')
    (tmp_path / "make").chmod(0o755)
    tools = CI_TOOLS | dict.fromkeys(INSTALLED_BY_CI, "true")
    del tools["make"]
    done = run_with_only(tools, ["bash", ".ci/run"], tmp_path, skip="")
    assert done.stdout.splitlines() == ["check 127", "check-integration 0"]


@pytest.mark.needs("make")
def test_the_nightly_jobs_run_each_file_once():
    workflow = "".join(path.read_text() for path in (ROOT / ".github/workflows").iterdir())
    shards = re.search(r"shard: \[(.*)\]", workflow)[1].split(", ")
    show = ["make", "-s", "-f", "Makefile", "-f", "-", "show"]
    rule = "show:\n\t@echo $(SHARD_FOLDERS)\n"
    folders = []
    for shard in shards:
        command = [*show, f"SHARD={shard}/{len(shards)}"]
        folders += subprocess.check_output(command, cwd=ROOT, input=rule, text=True).split()
    for file in (ROOT / "tests").rglob("test_*.py"):
        assert sum(file.is_relative_to(ROOT / folder) for folder in folders) == 1, file
