"""A plugin of pytest that measures each row. It stores each at once, so Ctrl-C loses none."""

import mmap
import os
import pickle
import sys
import time
import zlib
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pytest

from . import FOLDER, probe
from .branches import UNUSED, read_starts

COLLECTION = "collection of "  # with a folder, names the branches that its imports take


class Measurement(NamedTuple):
    seconds: float  # without the `fixtures`
    fixtures: dict[str, float]  # the seconds of those that it shares with other rows
    packed: bytes

    @property
    def branches(self):
        return np.frombuffer(zlib.decompress(self.packed), np.uint32).cumsum(dtype=np.uint32)


def pack(branches):
    return zlib.compress(np.diff(branches, prepend=0).astype(np.uint32).tobytes())


def read_measurements():
    """Return the latest one of each row."""
    measurements = {}
    for path in sorted(FOLDER.glob("*.rows")):
        with path.open("rb") as file, suppress(EOFError, pickle.UnpicklingError):
            while True:
                row, *fields = pickle.load(file)
                measurements[row] = Measurement(*fields)
    return measurements


def cpu_seconds():
    times = os.times()
    ended = times.children_user + times.children_system
    return time.process_time() + ended + ticks_below(os.getpid()) / os.sysconf("SC_CLK_TCK")


def ticks_below(process):
    """Count the time of running descendants, such as a JVM or a browser. Only Linux tells."""
    ticks = 0
    with suppress(OSError):  # a process may end meanwhile
        for path in Path(f"/proc/{process}/task").glob("*/children"):
            for child in path.read_text().split():
                fields = Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()
                ticks += sum(map(int, fields[11:15])) + ticks_below(child)  # utime to cstime
    return ticks


class RowRecorder:
    def __init__(self, path):
        self.path = path  # of the probe's file
        self.fixtures = {}  # by name, the seconds of the latest set-up
        self.shared_seconds = 0  # of the present row
        self.has_failed = False

    def take_branches(self):
        with self.path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as taken:
            branches = np.flatnonzero(np.frombuffer(taken, bool))
            np.frombuffer(taken, bool)[branches] = False
        sys.monitoring.restart_events()
        return pack(branches)

    def store(self, row, measurement):
        with self.path.with_suffix(".rows").open("ab") as file:
            pickle.dump((row, *measurement), file)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        self.store(COLLECTION + config.args[0], Measurement(0, {}, self.take_branches()))
        if not config.getoption("again"):
            known = read_measurements()
            items[:] = [item for item in items if item.nodeid not in known]

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        if fixturedef.scope == "function":
            return (yield)
        began = cpu_seconds()
        value = yield
        self.fixtures[fixturedef.argname] = cpu_seconds() - began
        self.shared_seconds += self.fixtures[fixturedef.argname]
        return value

    def pytest_runtest_logreport(self, report):
        self.has_failed |= report.failed

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        self.has_failed = False
        self.shared_seconds = 0
        began = cpu_seconds()
        result = yield
        seconds = max(0, cpu_seconds() - began - self.shared_seconds)
        used = {name: self.fixtures[name] for name in item.fixturenames if name in self.fixtures}
        measurement = Measurement(seconds, used, self.take_branches())
        if not self.has_failed:
            self.store(item.nodeid, measurement)
        return result

    def pytest_sessionfinish(self, session):
        self.path.unlink()
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:  # all have been measured
            session.exitstatus = pytest.ExitCode.OK


def pytest_addoption(parser):
    parser.addoption("--again", action="store_true", help="replace earlier measurements")


def pytest_configure(config):
    import roamcheck_probe

    path = FOLDER / f"{time.time_ns()}.taken"
    path.write_bytes(bytes(read_starts()[UNUSED]))
    os.environ[probe.VARIABLE] = str(path)
    roamcheck_probe.start_if_asked()
    config.pluginmanager.register(RowRecorder(path))
