"""`--seconds` stops every kind of check, keeps its violations, and lets nothing hold."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import roamcheck.examples
from roamcheck import Network, Node, UsageError
from roamcheck.checker.core.audit import run as audit
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.support import interrupts, time_limit
from support.commands import press_ctrl_c
from support.commands import roamcheck as command
from support.sampling import search

AT_ONCE = 1e-9
COMMIT = "roamcheck.examples.two_phase_commit"
PAYMENT = Path(roamcheck.examples.__path__[0], "programs", "payment.py")


class Counter(Node):
    count = 0

    def start(self):
        self.set_timer("tick")

    def timeout(self, name):
        self.count += 1
        self.set_timer("tick")


class Stuck(Counter):
    def timeout(self, name):
        while self.count == 4:
            pass
        super().timeout(name)


class Swallowing(Counter):
    def timeout(self, name):
        try:
            while True:
                pass
        except BaseException:
            self.count = 3


def below_three(a):
    return a.count < 3


def not_negative(a):
    return a.count >= 0


def counting(kind=Counter):
    return Network({"a": kind()}, always=[below_three, not_negative])


@pytest.fixture
def impatient(monkeypatch):
    monkeypatch.setattr(time_limit, "SECONDS_TO_POLL", 0.1)
    monkeypatch.setattr(time_limit, "WATCH_INTERVAL", 0.01)


def run_out_of_time(*_):
    interrupts.THREAD.time_limit.deadline = 0


def assert_partial(result, exit_code):
    assert result.exit_code == exit_code
    assert result.stats.time_limit
    assert not result.stats.interrupted
    assert "holds" not in {result[name].status for name in (*result, "no_exception")}
    assert "out of time" in result.summary()


@pytest.mark.parametrize("options", [{}, {"engine": "reference"}, {"workers": 2}])
def test_an_endless_search_stops_and_keeps_its_violation(options):
    def progress(snapshot):
        if snapshot.states > 10:
            run_out_of_time()

    result = roamcheck.check(counting(), seconds=600, progress=progress, **options)
    assert_partial(result, 1)
    assert result["below_three"].trace.length == 3


@pytest.mark.parametrize(
    ("target", "options"), [(COMMIT, {}), (PAYMENT, {}), (PAYMENT, {"deviations": 1})]
)
def test_a_check_without_time_is_undecided(target, options):
    assert_partial(roamcheck.check(roamcheck.load(target), seconds=AT_ONCE, **options), 3)


class Wavering(Counter):
    def timeout(self, name):
        super().timeout(name)
        if self.count == 50:  # the model is rebuilt with a step for each outcome
            self.count += self.choose(range(40))


@pytest.mark.parametrize("is_forced", [False, True])
def test_a_limit_in_a_rebuild_keeps_the_counts_and_the_properties(monkeypatch, is_forced):
    learn = NetworkBuilder.learn

    def learn_late(builder, reason):
        learn(builder, reason)
        run_out_of_time()
        if is_forced:
            interrupts.check_time_limit()

    monkeypatch.setattr(NetworkBuilder, "learn", learn_late)
    network = Network({"a": Wavering()}, always=[not_negative])
    result = roamcheck.check(network, seconds=600)
    assert_partial(result, 3)
    assert result.stats.states >= 50
    assert "not_negative" in [*result]


def test_scopes_stop():
    assert_partial(roamcheck.check(brokers=2, protocol="mft-pubsub-r", seconds=AT_ONCE), 3)


def test_a_limit_that_is_not_reached_leaves_no_trace():
    result = roamcheck.check(COMMIT, seconds=600)
    assert result.ok
    assert result.stats.time_limit is None
    assert interrupts.THREAD.time_limit is None


def test_nothing_holds_if_the_audit_is_cut_short(monkeypatch):
    make_lockstep = audit.make_lockstep
    monkeypatch.setattr(audit, "make_lockstep", lambda *a: run_out_of_time() or make_lockstep(*a))
    result = roamcheck.check(COMMIT, seconds=600)
    assert result.stats.complete
    assert_partial(result, 3)


def test_ctrl_c_is_still_an_interrupt():
    result = roamcheck.check(COMMIT, seconds=600, progress=lambda _: press_ctrl_c())
    assert result.exit_code == 130
    assert result.stats.time_limit is None


def test_a_checkpoint_can_be_resumed(tmp_path):
    def progress(snapshot):
        run_out_of_time()

    saved = tmp_path / "saved"
    assert_partial(roamcheck.check(COMMIT, seconds=600, checkpoint=saved, progress=progress), 3)
    resumed = roamcheck.check(COMMIT, checkpoint=saved, resume=True, reduce=False)
    assert resumed.ok
    assert resumed.stats.states == roamcheck.check(COMMIT, reduce=False).stats.states


@pytest.mark.parametrize("in_thread", [False, True])
def test_a_slow_step_is_stopped_by_force(impatient, in_thread):
    def check():
        return roamcheck.check(counting(Stuck), seconds=1)

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(check).result() if in_thread else check()
    assert_partial(result, 1)


def test_what_a_handler_makes_of_the_interrupt_is_no_violation(impatient):
    assert_partial(roamcheck.check(counting(Swallowing), seconds=0.5), 3)


@pytest.mark.parametrize("run", [roamcheck.check, search])
def test_a_build_that_never_ends_is_stopped(impatient, monkeypatch, run):
    system = roamcheck.load(COMMIT)
    monkeypatch.setattr(NetworkBuilder, "with_layout", lambda *_: time.sleep(600))
    result = run(system, seconds=0.05)
    assert_partial(result, 3)
    assert result.to_json()["time_limit"] == 0.05


@pytest.mark.parametrize("name", ["check", "hunt"])
def test_an_import_that_never_ends_is_stopped(impatient, tmp_path, name):
    (tmp_path / "slow.py").write_text("import time\ntime.sleep(600)\n")
    done = command(name, "slow.py", "--seconds", 0.05, "--json", "-", cwd=tmp_path)
    assert done.returncode == 3
    assert json.loads(done.stdout)["time_limit"] == 0.05
    with pytest.raises(TimeoutError):
        getattr(roamcheck, name)(tmp_path / "slow.py", seconds=0.05)


@pytest.mark.parametrize("seconds", [0, -1, float("nan"), "2", True])
def test_bad_values_are_refused(seconds):
    with pytest.raises(UsageError, match="seconds must be a positive number"):
        roamcheck.check(COMMIT, seconds=seconds)


def test_the_fixture_takes_seconds(roamcheck):
    assert_partial(roamcheck(COMMIT, seconds=AT_ONCE).result, 3)
