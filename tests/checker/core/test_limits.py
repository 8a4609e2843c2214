"""The limits of docs/verdicts.md. Memory use is mocked."""

import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

import pytest

import roamcheck
from roamcheck import Inject, Network
from roamcheck.checker.core.loading import watchdog
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import memory
from roamcheck.checker.support import system_memory
from roamcheck.checker.sweeps.plans.grid import expand_grid
from roamcheck.nodes.errors import ModelError, UsageError


def spin():
    while True:
        with suppress(Exception):
            sum(range(100))


@dataclass(frozen=True)
class Node:
    count: int = 0

    def receive(self, sender, message):
        if message == "spin":
            spin()
        elif message == "block":
            threading.Event().wait()
        elif message == "catch":
            with suppress(BaseException):
                spin()
        return Node(self.count + 1)


def fine(a):
    return a.count >= 0


def stuck(a):
    return spin()


def network(message, invariant=fine):
    return Network({"a": Node()}, [], [Inject("a", message)], always=[invariant])


def counter():
    return Network({"a": Node()}, [], may=[Inject("a", "count")], always=[fine])


@pytest.fixture
def short_timeout(monkeypatch):
    monkeypatch.setenv(watchdog.TIMEOUT_VARIABLE, "0.05")
    monkeypatch.setattr(watchdog, "SAMPLE_INTERVAL", 0.005)


@pytest.mark.usefixtures("short_timeout")
class TestWatchdog:
    @pytest.mark.parametrize(
        "message", ["spin", "block", pytest.param("catch", marks=pytest.mark.slow)]
    )
    def test_check_timeout_error_names_the_hanging_handler(self, message):
        with pytest.raises(ModelError, match=r"test_limits.py:\d+: Node.receive did not return"):
            roamcheck.check(network(message))
        assert signal.getsignal(signal.SIGURG) is signal.SIG_DFL

    @pytest.mark.parametrize("function", ["hunt", "simulate"])
    def test_sampling_timeout_error_names_the_hanging_handler(self, function):
        with pytest.raises(ModelError, match=r"Node.receive did not return .*it is in spin"):
            getattr(roamcheck, function)(network("spin"))

    def test_timeout_error_names_a_hanging_property_outside_the_main_thread(self):
        with ThreadPoolExecutor() as pool, pytest.raises(ModelError, match="stuck did not return"):
            pool.submit(roamcheck.check, network("count", stuck)).result()

    def test_slow_progress_callback_does_not_trigger_the_handler_timeout(self):
        result = roamcheck.check(network("count"), progress=lambda _: threading.Event().wait(0.4))
        assert result.stats.complete


def test_separate_handler_calls_do_not_add_up_to_a_timeout(monkeypatch):
    monkeypatch.setattr(watchdog, "user_calls", lambda: {0: [sys._getframe()]})
    watch, ages = watchdog.WatchedBlock(0, timeout=1), {}
    for _ in range(100):
        ages = watchdog.sample([watch], ages, seconds=0.2)
    assert (watch.failure, [*ages.values()]) == (None, [0])


@pytest.mark.parametrize(
    ("cpu_share", "counted"),
    [(1, 1), (4, 1), (0.25, 0.25), (0.02, 0.1), (0, 1)],
    ids=["alone", "threads", "busy machine", "polling", "blocked"],
)
def test_a_call_ages_by_cpu_time_unless_it_is_blocked(cpu_share, counted):
    interval = watchdog.SAMPLE_INTERVAL
    assert watchdog.counted_seconds(cpu_share * interval) == pytest.approx(counted * interval)


@pytest.mark.parametrize("value", ["soon", "-1", "nan"])
def test_invalid_handler_timeout_variable_raises_usage_error(value, monkeypatch):
    monkeypatch.setenv(watchdog.TIMEOUT_VARIABLE, value)
    with pytest.raises(UsageError, match="must be a number of seconds"):
        roamcheck.check(network("count"))


def test_default_memory_limit_is_relative_to_the_container_limit(tmp_path, monkeypatch):
    (tmp_path / "memory.max").write_text("1000")
    monkeypatch.setattr(system_memory, "resident", lambda: 700)
    assert system_memory.available(tmp_path) == 50


@pytest.mark.parametrize("options", [{}, {"engine": "reference"}, {"debug": True}], ids=str)
def test_search_stops_at_the_default_memory_limit(options, monkeypatch):
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    monkeypatch.setattr(system_memory, "resident", lambda: 0.76 * system_memory.total())
    stats = roamcheck.check(counter(), max_states=100, **options).stats
    assert not stats.complete
    assert "75%" in stats.stopped


@pytest.mark.parametrize("reduce", [True, False])
def test_search_stops_when_data_that_cannot_spill_to_disk_exceeds_max_memory(reduce, monkeypatch):
    sizes = iter(range(100 << 20, 1 << 40, 50 << 20))
    monkeypatch.setattr(memory, "resident", lambda: next(sizes))
    stats = roamcheck.check(counter(), max_memory=1 << 30, max_states=100, reduce=reduce).stats
    assert not stats.complete
    assert 1 < stats.states < 100
    assert "--max-memory 1024M is used up" in stats.stopped


@pytest.mark.parametrize(
    ("params", "message"),
    [
        ({"n": "0..1000000000"}, "1,000,000,001 values"),
        ({"n": "0.." + "9" * 5000}, "at most 100 characters"),
        ({"n": "3..1"}, "n=3..1 is an empty range; write 1..3"),
        (dict.fromkeys("abc", "1..1000"), "1,000,000,000 combinations"),
    ],
)
def test_empty_or_huge_parameter_grid_is_refused(params, message):
    with pytest.raises(UsageError, match=message):
        expand_grid(params)


def test_parameter_grid_accepts_ranges_mixed_with_single_values():
    assert [point["n"] for point in expand_grid({"n": "-1..1,ALL"})] == ["-1", "0", "1", "ALL"]


WITHOUT_POSIX = """
import signal, sys
sys.modules["resource"] = sys.modules["fcntl"] = None
del signal.SIGHUP, signal.SIGALRM, signal.SIGURG, signal.alarm, signal.pthread_kill
import pytest
from roamcheck.app.cli import main
from roamcheck.checker.support.storage.scratch import scratch

with scratch() as folder:
    assert folder.is_dir()
assert not folder.exists()
assert pytest.main(["-q", "test_plugin.py"]) == 0
main()
"""


def test_check_command_and_pytest_plugin_run_without_posix_modules(tmp_path):
    test = "def test_it(roamcheck):\n    assert roamcheck('figure-1a').result.stats.complete\n"
    (tmp_path / "test_plugin.py").write_text(test)
    command = [sys.executable, "-c", WITHOUT_POSIX, "check", "figure-1a", "--debug", "--json", "-"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert '"complete": true' in result.stdout, result.stdout + result.stderr
