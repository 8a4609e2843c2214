"""A hunt on a cluster whose hosts share no disk, and whose workers crash."""

import json
import sys
import time
from operator import itemgetter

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


def start_hunt(driver, *options):
    cluster = ("--out=hunt.d", "--master", MASTER_URL, *SMALL_EXECUTORS)
    command = (sys.executable, "-c", IMPATIENT, *HUNT, *cluster, *options)
    return driver.start("hunt.log", *command, COLUMNS="1000")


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
