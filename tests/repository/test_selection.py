"""Each row has a tier, tables are sampled alike, and CI skips nothing unless it is told to."""

import re
import subprocess
import sys
from pathlib import Path
from shutil import which

import pytest

from support import costs
from support.batches import batches_of
from support.outside import INSTALLED_BY_CI
from support.sources import files_in
from support.tables import draw, sample

ROOT = Path(__file__).parents[2]
CI_TOOLS = {
    "bash": "bash",
    **{name: name for name in ("chmod", "dirname", "mktemp", "rm")},
    "make": "true",
    "mosquitto": "true",
    "spin": "true",
}


@pytest.mark.parametrize("seed", sample(range(6), rows=2))
def test_the_rows_outside_a_sample_are_slow(seed, request):
    rows = [row for row in request.session.items if row.name.startswith(request.node.originalname)]
    if len(rows) == 1:
        pytest.skip("a single row is its own sample")
    assert bool(request.node.get_closest_marker("slow")) == (seed not in (1, 4))


def test_a_new_row_displaces_at_most_one_row_of_a_sample():
    names = [f"test[{number}]" for number in range(50)]
    for size in range(5, 50):
        assert len({*draw(names[:size], 5, 0)} - {*draw(names[: size + 1], 5, 0)}) <= 1


SKIPPING_SAMPLES = """
import pytest
from support.tables import sample

SKIPPED = [pytest.param(n, marks=pytest.mark.skipif(True, reason="absent")) for n in range(20)]

@pytest.mark.parametrize("number", sample([*SKIPPED, 20], rows=1))
def test_marked(number):
    pass

@pytest.mark.parametrize("number", sample(range(3), rows=1))
def test_unmarked(number):
    pytest.skip("absent")
"""


def run_pytest(*arguments, **environment):
    return pytest_process(*arguments, **environment).stdout


def pytest_process(text, folder, *options, **environment):
    """Run `text` as a file of tests under this suite's hooks."""
    (folder / "test_rows.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "-p", "conftest"]
    command += ["-rA", "--rootdir", folder, "-o", f"pythonpath={ROOT / 'tests'}", *options]
    return subprocess.run(
        [*command, "test_rows.py"], cwd=folder, env=environment, capture_output=True, text=True
    )


def test_a_sample_draws_no_row_that_skips(tmp_path):
    output = run_pytest(SKIPPING_SAMPLES, tmp_path, "-m", "not slow")
    assert "PASSED test_rows.py::test_marked[20]" in output
    assert "FAILED test_rows.py::test_unmarked" in output


# The environment has another release of websockets.
LIBRARY_ROW = """
import pytest
from support.libraries import require

@pytest.mark.parametrize("release", ["websockets==15.0.1"])
def test_finding(release):
    require(release)
"""


@pytest.mark.parametrize(("libraries", "outcome"), [("required", "1 failed"), ("", "1 skipped")])
def test_a_missing_library_fails_its_row_only_where_it_is_required(tmp_path, libraries, outcome):
    output = run_pytest(LIBRARY_ROW, tmp_path, "-m", "library", ROAMCHECK_LIBRARIES=libraries)
    assert outcome in output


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


@pytest.mark.needs("bash")
@pytest.mark.parametrize("program", INSTALLED_BY_CI)
def test_ci_hides_its_programs_from_make_check_only(tmp_path, program):
    (tmp_path / "make").write_text(f'#!/bin/sh\n{program}; echo "$1 $?"\n')
    (tmp_path / "make").chmod(0o755)
    tools = CI_TOOLS | dict.fromkeys(INSTALLED_BY_CI, "true")
    del tools["make"]
    done = run_with_only(tools, ["bash", ".ci/run"], tmp_path, skip="")
    assert done.stdout.splitlines() == ["check 127", "check-rest 0"]


def rows_of(target, folder):
    """Return the rows of TIERS that a target of the Makefile selects."""
    commands = subprocess.check_output(["make", "--dry-run", target], cwd=ROOT, text=True)
    selection = re.findall(r"--junitxml.* -m '(.*)'", commands)[-1]
    return {*re.findall(r"PASSED .*::test_(\w+)", run_pytest(TIERS, folder, "-m", selection))}


TIERS = """
import pytest

def test_new(): pass

@pytest.mark.needs("sh")
def test_outside(): pass

@pytest.mark.slow
def test_slow(): pass
"""


@pytest.mark.needs("make")
@pytest.mark.parametrize(
    ("target", "rows"),
    [("check", {"new"}), ("check-rest", {"outside"}), ("check-all", {"new", "outside", "slow"})],
)
def test_each_row_of_a_new_file_has_a_tier(target, rows, tmp_path):
    assert rows_of(target, tmp_path) == rows


@pytest.mark.parametrize(
    ("text", "summary", "code"),
    [
        ("def test_a(): pass\ndef test_b(): pass", "2 passed", 0),
        ("def test_a(): pass\ndef test_b(): assert 0", "1 failed, 1 passed", 1),
        ("import absent", "1 error", 1),
        ("import os\ndef test_a(): os._exit(0)", "1 error", 1),
        ("import pytest\ndef test_a(): pytest.exit('x')", "1 error", 1),
    ],
    ids=["pass", "failure", "import", "crash", "exit"],
)
def test_a_batch_passes_only_if_its_rows_have(text, summary, code, tmp_path):
    done = pytest_process(text, tmp_path, "--in-batches")
    assert (summary in done.stdout.splitlines()[-1], done.returncode) == (True, code), done.stdout


def test_each_file_is_in_one_batch():
    files = files_in(ROOT / "tests", "**/test_*.py")
    assert sorted(file for batch in batches_of(files) for file in batch) == sorted(files)


def test_the_record_of_costs_names_real_files():
    assert [path for path in costs.COSTS if not path.exists()] == []


def test_make_check_runs_tests_of_every_package():
    files = files_in(ROOT / "tests", "**/test_*.py")
    quick = [each for each in files if costs.may_have_quick_rows(each)]
    folders = {folder for each in files for folder in each.relative_to(ROOT).parents}
    touched = {folder for each in quick for folder in each.relative_to(ROOT).parents}
    assert sorted(str(each) for each in folders - touched if len(each.parts) <= 3) == []
