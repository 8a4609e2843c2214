"""Time in programs: what a state remembers of it, and when timers fire."""

import json
import subprocess
import sys
import time
from datetime import date, datetime
from itertools import cycle
from pathlib import Path

import pytest

from roamcheck import check, load, replay
from roamcheck.checker.core.results.result import DISPLAYED
from roamcheck.programs.searches.interlude import Interlude
from support.one_program import OneProgram
from support.tables import sample

MODELS = Path(__file__).parent / "models"
CLOCKS = MODELS / "clocks.py"
ABSOLUTE_USES = [
    *("int", "modulo", "nanoseconds", "hash", "str", "format", "percent", "pack", "json"),
    *("indented_json", "decimal", "fmod", "hex", "unbound", "sum", "fromtimestamp", "gmtime"),
    *("strftime", "now", "today"),
]
TYPE_TESTS = [
    *("decimal", "unbound", "marshal", "sqlite", "pickle", "is", "in", "same", "subclass", "name"),
    *("table", "mapped", "class", "match", "attribute", "fallback"),
]
AGES = ["difference", "deadline", "cutoff", "remaining", "scaled", "min", "rounded"]


@pytest.fixture(autouse=True)
def without_delays(monkeypatch):
    """These tests are of the search of states. Level 1 would add runs in which timers are late."""
    monkeypatch.setattr(Interlude, "may_miss_delays", lambda *_: False)


def checked(name, max_states=600, **parameters):
    return check(load(f"{CLOCKS}:{name}", params=parameters), max_states=max_states)


def stamped(use, **parameters):
    """The model has a call of `hash`, and a use that picks out the seconds asks for a tick."""
    network = load(f"{CLOCKS}:stamps_once", params={"use": use, **parameters})
    return check(network, max_states=600, accept=["unstable-hash", "coarse-clock"])


def statuses(result):
    return {name: DISPLAYED.get(p.status, p.status) for name, p in result.properties.items()}


def warning(result, words):
    return next((text for text in result.warnings if words in text), None)


@pytest.mark.parametrize("use", sample(ABSOLUTE_USES, rows=2))
def test_a_reading_that_shows_its_value_makes_the_absolute_time_count(use):
    result = stamped(use)
    assert statuses(result) == {"is_called": "holds"}
    assert result.system.learned.runtime_settings["server", "level"] == 2


@pytest.mark.parametrize("use", sample(TYPE_TESTS, rows=6, seed=1))
def test_code_cannot_tell_a_reading_from_a_float(use):
    assert statuses(checked("tells_apart", use=use)) == {"is_never_true": "violated"}


@pytest.mark.parametrize("source", ["stored", "elapsed", "timer"])
@pytest.mark.parametrize("use", ["marshal", "is"])
def test_code_cannot_tell_an_old_or_derived_reading_from_a_float(use, source):
    assert statuses(checked("tells_apart", use=use, source=source)) == {"is_never_true": "violated"}


def test_the_frame_that_first_reads_the_clock_is_watched():
    assert statuses(checked("in_one_frame")) == {"is_never_true": "violated"}


def test_another_trace_function_keeps_its_events():
    lines = set()

    def trace(frame, event, _):
        if frame.f_code.co_qualname != "InOneFrame.main":
            return None
        lines.add(frame.f_lineno - frame.f_code.co_firstlineno)
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        result = checked("in_one_frame")
        assert sys.gettrace() is trace
    finally:
        sys.settrace(previous)
    assert statuses(result) == {"is_never_true": "violated"}
    assert lines >= {1, 2, 3, 4, 5}


def test_errors_and_type_tests_of_other_values_leave_the_time_relative():
    assert statuses(checked("unrelated", max_states=20)) == {"is_never_true": "holds"}


def test_the_audit_compares_what_is_sent_with_real_floats():
    assert statuses(checked("only_sent")) == {"has_seen_no_float": "violated"}


def test_the_rounding_errors_of_real_floats_do_not_alarm_the_audit():
    result = checked("rounded", max_states=20)
    assert statuses(result) == {"is_never_true": "holds"}
    assert "tests the type of a clock reading of server" in str(result)


def test_dates_come_from_the_clock_only_during_a_check():
    assert statuses(stamped("today")) == {"is_called": "holds"}
    assert datetime.now().timestamp() == pytest.approx(time.time(), abs=60)
    assert date.today.__name__ == "today"
    assert type(vars(datetime)["now"]).__name__ == "classmethod_descriptor"


def test_the_horizon_stops_an_idle_clock_whose_absolute_time_counts():
    result = stamped("int", tick=1, horizon=2)
    assert (result.exit_code, result.stats.complete) == (3, True)
    assert warning(result, "the clock of server stopped").code == "clock-horizon"
    assert warning(result, "set clock_limit instead")


def test_a_clock_limit_stops_an_idle_clock_without_a_warning():
    result = stamped("int", tick=1, clock_limit=2)
    assert result.ok
    assert not warning(result, "the clock of server stopped")


def test_states_that_were_merged_are_told_apart_once_c_code_reads_the_time():
    result = check(load(f"{CLOCKS}:stamps"), first=True, max_states=40)
    assert statuses(result) == {"is_never_true": "violated"}


def test_an_idle_clock_does_not_lengthen_a_history_forever():
    assert statuses(checked("by_history", max_states=20)) == {"is_true": "holds"}


@pytest.mark.parametrize(("use", "tick"), sample([*zip(AGES, cycle([1, None]))], rows=1))
def test_an_old_reading_is_remembered_as_long_as_it_matters(use, tick):
    result = checked("ages", use=use, tick=tick)
    expected = {"is_true": "reachable", "is_false": "reachable", "is_called": "holds"}
    assert statuses(result) == expected


def test_an_idle_node_with_a_tick_comes_to_rest():
    result = checked("idles")
    assert result.ok, result
    assert not warning(result, "reads the clock")


def test_without_a_tick_a_warning_names_the_line_that_reads_the_clock():
    result = checked("idles", tick=None)
    assert statuses(result)["is_true"] == "unreachable"
    assert "server reads the clock at clocks.py:" in warning(result, "set tick")


def test_a_reading_beyond_the_horizon_is_reached_if_the_program_looks_at_it():
    assert statuses(checked("distant")) == {"is_true": "reachable"}


def test_a_property_can_need_more_memory():
    assert statuses(checked("in_property")) == {"is_quick": "violated"}


def test_zero_and_infinity_do_not_make_the_absolute_time_count():
    assert statuses(checked("throttled")) == {"is_true": "holds"}


def test_a_reading_can_go_to_a_monitor():
    result = checked("notes")
    assert statuses(result) == {"has_seen": "holds"}
    assert result.system.learned.runtime_settings["reporter", "level"] == 2


def test_a_trace_replays_with_what_the_search_learned_on_other_paths(tmp_path):
    path = tmp_path / "trace.jsonl"
    checked("ages", use="difference", tick=1)["is_false"].trace.save(path)
    assert "clock of server: memory" in path.read_text()
    command = [sys.executable, "-m", "roamcheck", "replay", path, "--model", f"{CLOCKS}:ages"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize(
    ("settings", "status", "warns"),
    sample(
        [
            ({}, "unreachable", True),
            ({"tick": 1}, "reachable", False),
            ({"horizon": 2}, "unreachable", False),
            ({"short": 4}, "reachable", False),
        ],
        rows=2,
    ),
    ids=str,
)
def test_the_order_of_two_timers(settings, status, warns):
    result = checked("timer_order", **settings)
    assert statuses(result) == {"long_fires_between": status}
    assert bool(warning(result, "fires before the one at clocks.py:")) == warns


@pytest.mark.parametrize(
    ("patient", "early", "status"),
    [
        pytest.param(False, 0, "violated", marks=pytest.mark.slow),
        (True, 0, "holds"),
        pytest.param(True, 1, "violated", marks=pytest.mark.slow),
    ],
)
def test_a_patient_timer_waits_for_dials_messages_and_paused_loops(patient, early, status):
    assert statuses(checked("patience", patient=patient, early=early)) == {"is_on_time": status}


@pytest.mark.parametrize(("has_alarm", "status"), [(False, "violated"), (True, "holds")])
def test_only_a_timer_that_is_not_renewed_must_fire(has_alarm, status):
    assert statuses(checked("pings", has_alarm=has_alarm)) == {"stops": status}


@pytest.mark.parametrize(
    ("latency", "status"), [(0.2, "holds"), pytest.param(0.5, "violated", marks=pytest.mark.slow)]
)
def test_a_timeout_fires_only_if_the_latency_allows(latency, status):
    assert statuses(checked("round_trips", latency=latency)) == {"is_on_time": status}


@pytest.mark.parametrize(("use", "status"), [(2, "holds"), (3, "violated")])
def test_a_lease_has_its_real_threshold(use, status):
    assert statuses(checked("lease", max_states=10**6, use=use)) == {"exclusive": status}


def test_time_passes_while_a_node_is_down():
    assert statuses(checked("downtime")) == {"is_true": "reachable"}


def test_an_endless_keepalive_has_few_states():
    pytest.importorskip("websockets")
    result = check(load(MODELS / "websocket_keepalive.py"), max_states=100)
    assert statuses(result) == {"answered": "holds"}


def test_a_trace_from_before_clocks_moved_replays_by_its_steps(tmp_path):
    path = tmp_path / "trace.jsonl"
    checked("ages", use="difference", tick=1)["is_false"].trace.save(path)
    first, *steps = path.read_text().splitlines()
    header = json.loads(first) | {"version": "0.3.0", "digest": "0" * 16, "portable_digests": []}
    header["format"] = "roamcheck-network-trace/2"
    path.write_text("\n".join([json.dumps(header), *steps]))
    (text,) = replay(path, f"{CLOCKS}:ages").warnings
    assert "changes clock readings" in text


# ---- clocks move ---------------------------------------------------------------------------------

MODULE = """
    import http.cookiejar, json, struct, urllib.request
    URL = "http://peer/"
    from datetime import datetime, timedelta
    class Peer(Program):
        async def main(self): pass
"""
FIVE_SECONDS = {
    "time.monotonic": "5",
    "time.time": "5",
    "time.perf_counter_ns": "5 * 10**9",
    "asyncio.get_running_loop().time": "5",
    "datetime.now": "timedelta(seconds=5)",
    "(lambda: float(str(time.time())))": "5",
    "(lambda: int(time.time_ns()))": "5 * 10**9",
}


def run(body, folder, accept=(), **parts):
    program = OneProgram(body, module=MODULE, **parts)
    if "'peer'" in body:
        program.source = program.source.replace("Subject()}", "Subject(), 'peer': Peer()}")
    return check(program.write(folder), max_states=300, accept=accept)


@pytest.mark.parametrize("options", ["", "latency=1,"])
@pytest.mark.parametrize("clock", sample(FIVE_SECONDS, rows=3))
def test_a_timer_is_late_and_readings_differ(clock, options, tmp_path):
    body = f"""
        read, limit = {clock}, {FIVE_SECONDS[clock]}
        sent = read()
        assert sent < read() != read()
        await asyncio.sleep(5)
        assert limit < read() - sent < limit * 1.01 and read() > sent + limit
    """
    result = run(body, tmp_path, "clock-horizon", members="horizon = 6", options=options)
    assert statuses(result) == {"as_expected": "holds"}


PERIODIC = {
    "bucket": "now = time.monotonic(); n = min(3, n + (now - last) * 2) - 2; last = now",
    "rate": "last = time.monotonic(); n = 1 / (time.monotonic() - last)",
    "aligned": "last += 2; await asyncio.sleep(last - time.monotonic())",
    "shown": "n = format(time.monotonic() - last, '.1f'); last = time.monotonic()",
    "both": "n = time.time_ns(), time.time(); assert time.time() > time.monotonic()",
}


@pytest.mark.parametrize("use", PERIODIC)
def test_a_periodic_program_has_few_states(use, tmp_path):
    body = f"n, last = 0, time.monotonic()\nwhile True: await asyncio.sleep(1); {PERIODIC[use]}"
    assert run(body, tmp_path).passes_strict


def test_states_differ_in_the_order_of_two_readings(tmp_path):
    body = """
        self.a = self.b = None
        for name in self.choose(["ab", "ba"]):
            setattr(self, name, time.monotonic())
        del name
        await asyncio.sleep(1)
        self.result = self.a < self.b
    """
    result = run(
        body,
        tmp_path,
        options="sometimes=[lambda subject: subject.result is False],",
        expected="subject.result is False",
    )
    assert statuses(result)["as_expected"] == "violated"
    assert "reachable" in statuses(result).values()


def test_states_differ_in_the_clock_of_a_reading(tmp_path):
    body = """
        last = time.monotonic() if self.choose([True, False]) else time.time()
        await asyncio.sleep(1)
        self.result = time.monotonic() >= last
    """
    assert not run(body, tmp_path, expected="subject.result").ok


@pytest.mark.parametrize("when", ["time.time() + 1", "loop.time() + 10**8"])
def test_a_timer_years_away_never_fires(when, tmp_path):
    body = f"loop = asyncio.get_running_loop(); loop.call_at({when}, setattr, self, 'result', 1)"
    result = run(body, tmp_path, expected="not subject.result", members="tick = 1")
    assert result.ok
    assert "over a year away never fires" in str(result)


@pytest.mark.parametrize(("clock", "is_stated"), [("time", True), ("monotonic", False)])
def test_the_verdict_says_that_the_wall_clock_is_never_set_back(clock, is_stated, tmp_path):
    result = run(f"self.result = time.time(), time.{clock}() < time.{clock}()", tmp_path)
    assert ("never set back" in str(result)) == is_stated


USES = {
    "self.result = time.time()": False,
    "http.cookiejar.CookieJar().add_cookie_header(urllib.request.Request(URL))": False,
    "logging.debug('%s %.2f', time.time(), time.monotonic() - start)": False,
    "self.result = round((time.monotonic() - start) * 1000)": False,
    "await asyncio.sleep(start + 5 - time.monotonic())": False,
    "self.result = time.monotonic() >= start": False,
    "self.result = time.monotonic() + 1 < time.monotonic()": False,
    "for limit in (-1, 5): self.result = time.monotonic() - start > limit": False,
    "self.result = time.monotonic() - start > 5": True,
    "self.result = start + 5 < time.monotonic()": True,
    "self.result = (time.monotonic() - start) // 60 > 1": True,
    "self.result = datetime.now().hour > 12": True,
    "udp.sendto(json.dumps(time.time()).encode(), ('peer', 1))": False,
    "udp.sendto(struct.pack('d', time.monotonic()), ('peer', 1))": True,
    "udp.sendto(b'%.2f' % (time.monotonic() - start), ('peer', 1))": True,
}


@pytest.mark.parametrize("is_absolute", [False, True])
@pytest.mark.parametrize("use", sample(USES, rows=5))
def test_only_a_use_that_can_notice_gets_the_warning_about_tick(use, is_absolute, tmp_path):
    body = f"""
        start = time.monotonic()
        {"int(start)" * is_absolute}
        udp = socket.socket(type=socket.SOCK_DGRAM)
        await asyncio.to_thread(int)  # it takes any time
        {use}
    """
    result = run(body, tmp_path, accept="coarse-clock")  # so no second search settles the warning
    assert result.ok
    assert bool(warning(result, "reads the clock")) == USES[use]


@pytest.mark.parametrize("test", ["(age + 1) / 2 < 2", "3 - age > 0", "abs(-age) - 3 < 0"])
def test_arithmetic_on_an_age_does_not_hide_that_it_reaches_its_limit(test, tmp_path):
    body = f"""
        began = time.monotonic()
        while (lambda age: {test})(time.monotonic() - began):
            await asyncio.sleep(1)
        self.result = "expired"
    """
    assert OneProgram(body, "subject.result == 'expired'").check(tmp_path).ok


def test_scaling_an_age_leaves_the_states_finite(tmp_path):
    body = """
        began = time.monotonic()
        while True:
            await asyncio.sleep(1)
            self.result = (time.monotonic() - began) * 1000 > 1500
    """
    result = check(OneProgram(body, "subject.result is True").write(tmp_path), max_states=30)
    assert result.ok, result
    assert result.stats.complete
