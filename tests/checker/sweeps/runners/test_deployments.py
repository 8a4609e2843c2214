"""Each kind of store on a standalone cluster and on Spark Connect."""

import signal
import time
from pathlib import Path

import pytest

from roamcheck import UsageError, sweep
from roamcheck.checker.cluster.session import spark_session
from roamcheck.checker.sweeps.jobs import Job
from roamcheck.checker.sweeps.runners.pipeline import run_jobs
from roamcheck.checker.sweeps.schema import BOOKKEEPING
from roamcheck.checker.sweeps.stores.cluster_stores import CachedStore
from roamcheck.checker.sweeps.stores.storage import LocalStore
from support.commands import roamcheck
from support.spark_cluster import EXECUTOR_PROPERTIES
from support.sweeps import stable_rows

CAFE = Path(__file__).parents[4] / "examples" / "cafe.py"


@pytest.fixture(scope="module", params=["standalone", "connect"])
def session(request):
    if request.param == "connect":
        master, properties = request.getfixturevalue("connect_url"), {}
    else:
        master = request.getfixturevalue("standalone").master
        properties = EXECUTOR_PROPERTIES | {"spark.cores.max": "2"}  # each slot starts a Python
    with spark_session(master, properties, fast_start=True) as started:
        yield started


@pytest.mark.slow
def test_sweep_without_a_folder_caches_the_rows_of_both_phases(session):
    frame = sweep(CAFE, params={"losses": [0, 1]}, max_states=30, seeds=[7], spark=session)
    rows = frame.collect()
    assert [(row.number, row.seed) for row in rows] == [(0, None), (1, None), (1, 7)]
    assert frame.collect() == rows, "the jobs are not run and timed again"


@pytest.mark.slow
def test_variant_reaches_executors_that_cannot_import_it(session, tmp_path):
    file = tmp_path / "mine.py"
    file.write_text(
        "from roamcheck import variant\n"
        "from roamcheck.spec.algorithms import alg6_bmig\n"
        "def is_closer(i, s, h, h_j, rules):\n"
        "    from my_hops import is_shorter\n"
        "    return is_shorter(h_j, i.stamp(s).h)\n"
        "protocol = variant('mft-pubsub', replace={alg6_bmig.is_closer: is_closer})\n"
    )
    (tmp_path / "my_hops.py").write_text("def is_shorter(new, old):\n    return new <= old\n")
    frame = sweep("broker-migration-far", params={"protocol": ["mft-pubsub", file]}, spark=session)
    assert {(row.protocol, row.outcome, row.states) for row in frame.collect()} == {
        ("mft-pubsub", "violated", 19),
        ("mft-pubsub+mine", "holds", 18),
    }


@pytest.mark.slow
def test_interrupt_cancels_running_tasks_and_keeps_finished_ones(session, tmp_path):
    def execute(job):
        while job.number:
            time.sleep(0.1)
        return {}

    def interrupt_after_first_row(_):
        if store.files():
            signal.raise_signal(signal.SIGINT)

    store = LocalStore(tmp_path, session, BOOKKEEPING)
    store.prepare("evaluation", {}, 2, resume=False)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            run_jobs(
                store, [Job("a", 0, None), Job("b", 1, None)], execute, interrupt_after_first_row
            )
    finally:
        signal.signal(signal.SIGINT, previous)
    assert [row["job"] for row in store.rows()] == ["a"]


@pytest.mark.slow
def test_several_waves_of_large_jobs_all_run(session):
    store = CachedStore(session, BOOKKEEPING)
    run_jobs(store, [Job(str(n), n, "x" * 2000) for n in range(5000)], lambda _: {})
    assert sorted(row["number"] for row in store.rows(["number"])) == [*range(5000)]


@pytest.mark.slow
def test_sweep_to_a_uri_of_the_clusters_file_system_resumes(session, tmp_path):
    session.conf.set("fs.viewfs.impl.disable.cache", "true")
    session.conf.set("fs.viewfs.mounttable.default.link./data", tmp_path.as_uri())
    options = {"spark": session, "out": "viewfs:///data/out", "seeds": 0}
    sweep(CAFE, params={"losses": [0, -1]}, **options)
    with pytest.raises(UsageError, match="holds this sweep already"):
        sweep(CAFE, **options)
    frame = sweep(CAFE, params={"losses": [0, -1, 1]}, resume=True, **options)
    rows = frame.select("number", "outcome", "attempt").collect()
    assert sorted(map(tuple, rows)) == [(0, "violated", 1), (1, "error", 2), (2, "violated", 1)]
    assert [row["number"] for row in stable_rows(tmp_path / "out")["violations"]] == [0, 2, 2]
    assert roamcheck("report", tmp_path / "out", "--master=none").stdout
    with pytest.raises(UsageError, match="the scheme madeup is not supported"):
        sweep(CAFE, spark=session, out="madeup:///out")
