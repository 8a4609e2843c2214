"""`report` and `evaluate` on classic Spark and Connect give the output of `--master none`."""

import shutil

import pytest

from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from support.commands import roamcheck
from support.lazy_names import patch_everywhere
from support.reports import report_json, small_hunt, sweep_counting
from support.stored import copy_sample
from support.sweeps import small_plan, sweep_into

MOUNT = "viewfs://reports/data"  # a Hadoop file system that is backed by a local folder
# Both kinds of session run the same queries, so not every kind of report needs both.
ONLY_CLASSIC = pytest.mark.parametrize("session", ["classic"], indirect=True)


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("reports")
    sweep_counting(folder)
    sweep_into(folder / "scenarios", small_plan(("child-above-parent",)))
    small_hunt(folder / "hunt", "--protocol=mft-pubsub", "--kinds=merge")
    copy_sample("0.5.0", "hunt", folder / "old")
    copy_sample("e5db5db", "sweep", folder)
    return folder


@pytest.fixture(scope="module", params=["classic", "connect"])
def session(request, root):
    """The active session, which commands borrow. Its default file system is not local."""
    is_classic = request.param == "classic"
    hadoop = {
        "fs.defaultFS": "viewfs://reports/",
        "fs.viewfs.mounttable.reports.link./data": root.as_uri(),
    }
    properties = {"spark.hadoop." * is_classic + name: value for name, value in hadoop.items()}
    master = "local[2]" if is_classic else request.getfixturevalue("connect_url")
    with sweep_session(master, properties) as started:
        yield started


@pytest.fixture(autouse=True)
def borrow_session(session, monkeypatch):
    patch_everywhere(
        monkeypatch, "roamcheck.checker.cluster.session.active_session", lambda: session
    )


@pytest.mark.slow
@ONLY_CLASSIC
def test_hunt_report_from_a_uri_matches_sqlite(root):
    summary = report_json(f"{MOUNT}/hunt", master=None)
    assert summary == report_json(root / "hunt")
    migrating, merging = (hunt["runs_with_move"] for hunt in summary["hunts"])
    assert merging["migrate"] == 0 < migrating["migrate"]
    old = report_json(f"{MOUNT}/old/hunt", master=None)
    assert old == report_json(root / "old/hunt")


@pytest.mark.slow
@ONLY_CLASSIC
def test_network_report_from_a_uri_matches_sqlite(root, tmp_path):
    options = ("--json=report.json", "--traces=roamcheck-traces", "--master=none")
    expected = roamcheck("report", root / "out", *options, cwd=root)
    actual = roamcheck("report", f"{MOUNT}/out", options[0], cwd=tmp_path)
    # The model's path is relative to the sweep's folder, so at a URI the user must supply it.
    note, _, errors = actual.stderr.partition("\n")
    assert "name it in place of FILE.py" in note
    assert (actual.returncode, errors) == (expected.returncode, expected.stderr)
    printed = expected.stdout.replace(f"{root}/counting.py:counting", "FILE.py")
    assert actual.stdout.partition("  help:")[0] == printed.partition("  help:")[0]
    (trace,) = (tmp_path / "roamcheck-traces").glob("[!.]*")
    for name in ("report.json", trace.relative_to(tmp_path)):
        written = (tmp_path / name).read_bytes().replace(b', "local_file": "FILE.py"', b"")
        assert written == (root / name).read_bytes()


@pytest.mark.slow
def test_scenario_report_matches_sqlite_and_leaves_views_alone(session, root):
    session.range(3).createOrReplaceTempView("jobs")
    assert report_json(f"{MOUNT}/scenarios", master=None) == report_json(root / "scenarios")
    assert session.table("jobs").columns == ["id"]


@pytest.mark.slow
def test_report_of_an_old_folder_at_a_uri_matches_sqlite(root):
    assert report_json(f"{MOUNT}/sweep", master=None) == report_json(root / "sweep")


@pytest.mark.slow
def test_report_rejects_a_bad_uri_in_one_line(root):
    folder = shutil.copytree(root / "out", root / "damaged", dirs_exist_ok=True)
    (folder / "jobs" / "cut.parquet").write_bytes(b"PAR1 and nothing else")
    for location, message in (
        (f"{MOUNT}/absent", "not a sweep folder"),
        ("madeup:///sweep", "the scheme madeup is not supported"),
        (f"{MOUNT}/damaged", "cut.parquet: not a valid Parquet file"),
    ):
        result = roamcheck("report", location, "--json=-")
        (line,) = result.stderr.splitlines()
        assert message in line
        assert result.returncode == 2


@pytest.mark.slow
def test_evaluation_at_a_uri_matches_one_process(root, tmp_path):
    command = ("evaluate", "C2", "--speeds=2", "--seeds=2", "--protocols=aodv", "--json=-")
    command += ("--set=publishes=5", "--set=lasts=10", "--out")
    result = roamcheck(*command, f"{MOUNT}/{tmp_path.name}")
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout == roamcheck(*command, tmp_path, "--master=none").stdout
    assert any((root / tmp_path.name / "jobs").glob("*.parquet"))
