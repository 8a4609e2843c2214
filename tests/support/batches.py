"""Run the test files on every core, a few at a time in a fresh process, and report them as one run.

xdist would work, but each of its workers imports every file and library. A check guards all that
its process has loaded, so the tests of nodes then take half as long again.
"""

import os
import pickle
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from support.costs import COSTS

BATCH_SECONDS = 15  # a process takes one or two to start
CHEAP_SECONDS = 0.5  # of a file that COSTS lacks


def seconds_of(files):
    return sum(COSTS.get(file, CHEAP_SECONDS) for file in files)


def batches_of(files):
    """Group neighbouring files, which share imports. The dearest come first, so no core idles."""
    batches = []
    for file in sorted(files):
        if not batches or seconds_of([*batches[-1], file]) > BATCH_SECONDS:
            batches.append([])
        batches[-1].append(file)
    return sorted(batches, key=seconds_of, reverse=True)


class Dispatcher:
    """The plugin of the main process, which finds the files but imports none."""

    def __init__(self, config):
        self.config = config
        self.files = []

    @pytest.hookimpl(tryfirst=True)
    def pytest_make_collect_report(self, collector):
        if not isinstance(collector, pytest.File):
            return None
        self.files.append(collector.path)
        return pytest.CollectReport(collector.nodeid, "passed", None, [])

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        hook = self.config.hook
        pool = ThreadPoolExecutor(os.process_cpu_count())
        try:
            for done in as_completed(pool.submit(self.run, b) for b in batches_of(self.files)):
                for report in done.result():
                    if isinstance(report, pytest.CollectReport):
                        hook.pytest_collectreport(report=report)
                    else:
                        session.testscollected += report.when == "setup"
                        hook.pytest_runtest_logreport(report=report)
                if session.shouldfail:  # -x
                    raise session.Failed(session.shouldfail)
        finally:
            pool.shutdown(cancel_futures=True)
        return True

    def run(self, files):
        """Return the reports of a batch, or a failure if its process has crashed."""
        config, invocation = self.config, self.config.invocation_params
        with TemporaryDirectory() as folder:
            (Path(folder) / "files").write_bytes(pickle.dumps(files))
            command = [sys.executable, "-Pm", "pytest", *invocation.args, f"--batch={folder}"]
            # A pipe would stay open while any process that a test has left behind lives.
            with (Path(folder) / "output").open("w+", errors="replace") as output:
                streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
                code = subprocess.call(command, cwd=invocation.dir, **streams)
                output.seek(0)
                text = output.read()
            saved = Path(folder) / "reports"
            records = pickle.loads(saved.read_bytes()) if saved.exists() else None
        restore = config.hook.pytest_report_from_serializable
        reports = [restore(config=config, data=record) for record in records or ()]
        is_complete = records is not None and code in (0, pytest.ExitCode.NO_TESTS_COLLECTED)
        if not is_complete and not any(report.failed for report in reports):
            names = " ".join(os.path.relpath(file, config.rootpath) for file in files)
            reports.append(pytest.CollectReport(names, "failed", f"exit code {code}\n{text}", []))
        return reports


class Batch:
    """The plugin of a process that runs one batch, and leaves its reports in a folder."""

    def __init__(self, config):
        self.config = config
        self.folder = Path(config.option.batch)
        self.records = []
        config.args = [*map(str, pickle.loads((self.folder / "files").read_bytes()))]
        config.option.xmlpath = config.option.record_costs = config.option.basetemp = None

    def pytest_runtest_logreport(self, report):
        record = self.config.hook.pytest_report_to_serializable(config=self.config, report=report)
        self.records.append(record)

    def pytest_collectreport(self, report):
        if not report.passed:
            report.result = []
            self.pytest_runtest_logreport(report)

    def pytest_sessionfinish(self):
        (self.folder / "reports").write_bytes(pickle.dumps(self.records))
