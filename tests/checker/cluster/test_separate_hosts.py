"""Sweeps on a cluster whose hosts share no disk, and whose workers fail or lack roamcheck."""

import json
import shutil
import sys
import sysconfig
import time
import venv
from importlib.resources import files
from operator import itemgetter
from pathlib import Path

import pytest

from support.commands import roamcheck
from support.hosts import MASTER_URL, separate_hosts, why_unavailable
from support.spark_cluster import SMALL_EXECUTORS, STARTUP_TIMEOUT
from support.sweeps import stable_rows

pytestmark = pytest.mark.slow  # needs root and Linux namespaces

VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

def is_closer(i, s, h, h_j, rules):
    return h_j <= i.stamp(s).h

protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
"""
MODEL = """
from roamcheck import Network, Node, Inject

class Bell(Node):
    def __init__(self):
        self.rings = 0

    def receive(self, sender, message):
        self.rings += 1
        assert self.rings < 2

def model(presses=1):
    return Network({"bell": Bell()}, [], [Inject("bell", "press") for _ in range(presses)])
"""
# The command, with less patience for a cluster that has no executor.
IMPATIENT = """
from roamcheck.app.cli import main
from roamcheck.checker.cluster import actions

actions.EXECUTOR_TIMEOUT = 60
main()
"""
SEEDS = 200
HUNT = ("sweep", "--protocol=mine.py", "--brokers=2-5", f"--seeds={SEEDS}")


@pytest.fixture
def hosts(tmp_path):
    if reason := why_unavailable():
        pytest.skip(reason)
    with separate_hosts(tmp_path, ["master", "driver", "first", "second", "spare"]) as started:
        yield started


def start_sweep(driver, log, *arguments):
    command = (sys.executable, "-c", IMPATIENT, *arguments, "--master", MASTER_URL)
    return driver.start(log, *command, *SMALL_EXECUTORS, COLUMNS="1000")


def start_hunt(driver, *options):
    return start_sweep(driver, "hunt.log", *HUNT, "--out=hunt.d", *options)


def pack_installation(disk, as_wheel):
    """Return the options that ship an environment, with roamcheck inside it or as a wheel."""
    environment = disk / "unpacked"
    venv.create(environment, symlinks=True)
    (packages,) = environment.glob("lib/python*/site-packages")
    # The dependencies are links, since copies would take a gigabyte.
    for entry in Path(sysconfig.get_path("purelib")).iterdir():
        if "roamcheck" not in entry.name:
            (packages / entry.name).symlink_to(entry)
    root = disk / "wheel" if as_wheel else packages
    shutil.copytree(files("roamcheck"), root / "roamcheck")
    shutil.make_archive(disk / "environment", "gztar", environment)
    options = [
        "--conf=spark.archives=environment.tar.gz#environment",
        "--conf=spark.pyspark.python=./environment/bin/python",
    ]
    if as_wheel:
        Path(shutil.make_archive(root, "zip", root)).rename(disk / "roamcheck.whl")
        options.append("--conf=spark.submit.pyFiles=roamcheck.whl")
    return options


def wait_for_more_rows(driver, hunt):
    jobs = driver.disk / "hunt.d" / "jobs"
    before = {*jobs.glob("*.parquet")}
    deadline = time.monotonic() + STARTUP_TIMEOUT
    while {*jobs.glob("*.parquet")} <= before:
        assert hunt.poll() is None, (driver.disk / "hunt.log").read_text()
        assert time.monotonic() < deadline
        time.sleep(0.05)


def rows(out):
    """Return each table's rows by job. Those of shrinking have no seed to be ordered by."""
    tables = stable_rows(out)
    for row in tables["jobs"]:
        row["gate_facts"] = json.loads(row["gate_facts"] or "{}")
        # A row lists what its process has yet to reach, so a new worker begins with more. Only
        # what every row lists is reported.
        for key in ("missed_lines", "unused"):
            row["gate_facts"].pop(key, None)
    return {name: sorted(tables[name], key=itemgetter("job")) for name in tables}


def findings(out):
    return {path.name: path.read_text() for path in (out / "findings").iterdir()}


@pytest.mark.needs("ip", "unshare", "nsenter", "java")
def test_hunt_that_loses_its_workers_resumes_to_the_rows_without_spark(hosts):
    master, driver, first, second, spare = hosts
    out, log = driver.disk / "hunt.d", driver.disk / "hunt.log"
    (driver.disk / "mine.py").write_text(VARIANT)
    master.start_master()
    first.start_worker()
    second.start_worker()

    hunt = start_hunt(driver)
    wait_for_more_rows(driver, hunt)
    first.crash()
    wait_for_more_rows(driver, hunt)
    second.crash()
    # A violation is stored by now, and outranks the early end.
    assert hunt.wait(STARTUP_TIMEOUT) == 1, log.read_text()
    assert log.read_text().count("note: no Spark executor is left") == 1
    assert "--resume" in log.read_text()
    kept = rows(out)["jobs"]

    spare.start_worker()
    assert start_hunt(driver, "--resume").wait(2 * STARTUP_TIMEOUT) == 1, log.read_text()
    assert 0 < len(kept) < len(rows(out)["jobs"])
    assert not any((worker.disk / "hunt.d").exists() for worker in (first, second, spare))

    assert roamcheck(*HUNT, "--out=plain.d", "--master=none", cwd=driver.disk).returncode == 1
    assert rows(out) == rows(driver.disk / "plain.d")
    assert findings(out) == findings(driver.disk / "plain.d") != {}


@pytest.mark.needs("ip", "unshare", "nsenter", "java")
@pytest.mark.parametrize("as_wheel", [False, True], ids=["archive", "wheel"])
def test_bare_workers_give_the_rows_without_spark_although_a_link_is_cut(hosts, as_wheel):
    master, driver, first, second, _ = hosts
    disk = driver.disk
    (disk / "mine.py").write_text(VARIANT)
    (disk / "bell.py").write_text(MODEL)
    shipping = pack_installation(disk, as_wheel)
    master.start_master()
    first.start_worker()

    sweep = ("sweep", "bell.py", "--set=presses=1..2")
    swept = start_sweep(driver, "bell.log", *sweep, "--out=bell.d", *shipping)
    assert swept.wait(2 * STARTUP_TIMEOUT) == 1, (disk / "bell.log").read_text()
    # A trace records the model's path on the driver's host, and the hash seed, which Spark sets.
    plain = (sys.executable, "-c", IMPATIENT, *sweep, "--out=plain-bell.d", "--master=none")
    assert driver.start("plain.log", *plain, PYTHONHASHSEED="0").wait(STARTUP_TIMEOUT) == 1
    assert stable_rows(disk / "bell.d") == stable_rows(disk / "plain-bell.d")

    # The only worker is cut off in the middle of the hunt, so the second must take over.
    timeouts = {"network.timeout": 30, "network.timeoutInterval": 5}
    impatience = [f"--conf=spark.{name}={seconds}s" for name, seconds in timeouts.items()]
    hunt = start_hunt(driver, *shipping, *impatience)
    wait_for_more_rows(driver, hunt)
    first.cut_link()
    kept = rows(disk / "hunt.d")["jobs"]
    second.start_worker()
    assert hunt.wait(2 * STARTUP_TIMEOUT) == 1, (disk / "hunt.log").read_text()
    assert len(kept) < len(rows(disk / "hunt.d")["jobs"])
    assert roamcheck(*HUNT, "--out=plain.d", "--master=none", cwd=disk).returncode == 1
    assert rows(disk / "hunt.d") == rows(disk / "plain.d")
