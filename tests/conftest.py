"""Signal handlers, samples, Hypothesis profiles, engines and Spark servers for the whole suite."""

import gc
import os
import signal
import sys

import pytest
from hypothesis import given, settings, strategies

from roamcheck.nodes.support import observer
from roamcheck.nodes.support.tracers import is_own_tracer
from support import batches, costs
from support.libraries import mark_library_rows
from support.outside import find_program, mark_tlc_rows
from support.tables import fail_if_drawn, mark_undrawn_rows

# A shell starts background jobs with these signals ignored, and subprocesses inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
if hasattr(signal, "SIGHUP"):
    signal.signal(signal.SIGHUP, signal.SIG_DFL)

# NumPy and Arrow each start a C thread when imported. From then on, every check would search its
# model for C libraries. The tests of that search start C threads of their own.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
os.environ.setdefault("JE_ARROW_MALLOC_CONF", "background_thread:false")

# Select one with --hypothesis-profile. Tests scale the count with support.profiles.examples.
settings.register_profile("fast", deadline=None, derandomize=True, max_examples=25)
settings.register_profile("random", deadline=None, derandomize=False, max_examples=50)
settings.load_profile("fast")


@settings(max_examples=1, database=None)
@given(strategies.none())
def start_hypothesis(_):
    """Have Hypothesis register its generator. It warns if `gc.freeze` hides what refers to that."""


@pytest.fixture(scope="session", autouse=True)
def unwrapped_text(pytestconfig):
    """Let tests match phrases wherever a line would break. Tests of the layout set COLUMNS."""
    if reporter := pytestconfig.pluginmanager.get_plugin("terminalreporter"):
        writer = reporter.config.get_terminal_writer()
        writer.fullwidth = writer.fullwidth  # the setter fixes it, so pytest ignores COLUMNS
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("COLUMNS", "1000")
        patch.setenv("BROWSER", "true")  # tests run the suggested commands, which have --open
        yield


@pytest.fixture(autouse=True)
def no_early_reports(monkeypatch):
    """Keep standard error independent of how long a check takes."""
    for name in ("QUIET_CPU_SECONDS", "QUIET_SECONDS"):
        monkeypatch.setattr(f"roamcheck.checker.core.results.early.{name}", float("inf"))


@pytest.fixture
def only_random_runs(monkeypatch):
    """Keep the deviations in a `search` of programs from finding a bug before its random runs."""
    begin = "roamcheck.programs.searches.sampling.ProgramSampling.begin"
    monkeypatch.setattr(begin, lambda *_: None)


@pytest.fixture(scope="module", autouse=True)
def small_heap():
    """Exempt what outlives a module, such as imports. A full collection would soon take seconds."""
    yield
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def collectable_garbage(monkeypatch):
    """Spark's tasks also run in this process, where they would freeze other tests' objects."""
    monkeypatch.setattr(gc, "freeze", lambda: None)
    monkeypatch.setattr(gc, "unfreeze", lambda: None)


@pytest.fixture(autouse=True)
def collector_threshold(pytestconfig):
    """Collect less often, and undo the threshold that a test's command has set for its process.

    A run of all rows keeps Python's default, so that finalizers run at more moments.
    """
    thresholds = gc.get_threshold()
    if pytestconfig.getoption("markexpr") not in ("", "library", "not library"):
        gc.set_threshold(100_000)
    yield
    gc.set_threshold(*thresholds)


@pytest.fixture(autouse=True)
def no_leaked_tracer():
    """Blame the test that leaves a trace function, not the later one that misses lines."""
    previous = sys.gettrace()
    yield
    if is_own_tracer(leaked := sys.gettrace()):
        sys.settrace(previous)
        pytest.fail(f"the test left {leaked!r} installed")
    if watchers := observer.THREAD.watchers:
        observer.THREAD.watchers = ()
        pytest.fail(f"the test left {watchers!r} subscribed")


@pytest.fixture(params=["reference", "memoized", "compiled"])
def engine(request, monkeypatch):
    """The `engine` argument that selects each local engine in turn."""
    from roamcheck.checker.engines import auto

    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 0 if request.param == "compiled" else 10**9)
    return "reference" if request.param == "reference" else "tabled"


@pytest.fixture(scope="session")
def standalone(tmp_path_factory):
    from support.spark_cluster import standalone_cluster

    with standalone_cluster(tmp_path_factory.mktemp("standalone")) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def connect_url(tmp_path_factory):
    from support.spark_cluster import connect_server

    with connect_server(tmp_path_factory.mktemp("connect")) as url:
        yield url


def pytest_addoption(parser):
    parser.addoption("--record-costs", action="store_true", help="Write tests/costs.toml.")
    parser.addoption("--in-batches", action="store_true", help="Run whole files on every core.")
    parser.addoption("--batch", help="The folder of one batch. Only --in-batches passes it.")


@pytest.hookimpl(tryfirst=True)  # before the JUnit report is opened
def pytest_configure(config):
    if config.option.batch:
        config.pluginmanager.register(batches.Batch(config))
    elif config.option.in_batches:
        config.pluginmanager.register(batches.Dispatcher(config))


def pytest_ignore_collect(collection_path, config):
    """Import no file that cannot have a row of `make check`, or of `make check-libraries`."""
    selection = config.getoption("markexpr")
    if not collection_path.match("test_*.py"):
        return None
    if selection.startswith("quick and"):
        return not costs.may_have_quick_rows(collection_path) or None
    if selection == "library":  # the other files need other releases of those libraries
        return b"support.libraries" not in collection_path.read_bytes() or None
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Exempt the imported modules and collected tests from garbage collection, which saves time."""
    start_hypothesis()
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(tryfirst=True)  # before -m and -k select
def pytest_collection_modifyitems(items):
    mark_library_rows(items)
    mark_undrawn_rows(items)
    mark_tlc_rows(items)
    costs.mark_quick_rows(items)


def pytest_runtest_setup(item):
    for mark in item.iter_markers("needs"):
        for name in mark.args:
            find_program(name)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    try:
        return (yield)
    except pytest.skip.Exception as skip:
        fail_if_drawn(item, skip)
        raise


def pytest_terminal_summary(terminalreporter, config):
    if config.getoption("xmlpath"):  # as in the Makefile, whose runs record every duration there
        costs.report_costs(terminalreporter)
    if config.getoption("record_costs"):
        costs.record_costs(terminalreporter)


@pytest.fixture(scope="session", autouse=True)
def few_runs_of_programs():
    """Follow a check of programs with 10 real runs. Many draw identifiers only by the way."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("roamcheck.checker.hunts.networks.real_runs.PROGRAM_RUNS", 10)
        yield


@pytest.fixture
def few_real_runs(monkeypatch):
    """Follow a partly tried draw with 20 to 40 runs. The usual thousand take seconds."""
    monkeypatch.setattr("roamcheck.checker.hunts.networks.real_runs.LEAST_RUNS", 20)
    monkeypatch.setattr("roamcheck.checker.hunts.networks.real_runs.MOST_RUNS", 40)
