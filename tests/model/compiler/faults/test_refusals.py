"""Invalid fault options get one line and exit code 2; their valid neighbours are accepted."""

import pytest

from support.commands import roamcheck

MODEL = """\
from dataclasses import dataclass
from roamcheck import ALL, Change, Network, Node, Partition

@dataclass(frozen=True)
class Frozen:
    def timers(self):
        return dict(alarm={duration})
    def timeout(self, name):
        return None

class Mutable(Node):
    def start(self):
        self.set_timer("alarm", {duration})
    def timeout(self, name):
        pass

def trivial(a):
    return True

def idle():
    return Change()

def model():
    return Network(dict(a={kind}(), b={kind}()), always=[trivial], {options})
"""
ZERO = ("0", "(0, 0)", "1e-9")  # valid for a timer, but not for a latency
INVALID_RANGES = [
    *ZERO,
    *("-1", "(2, 1)", "(-1, 1)", "(1, 2, 3)", "1e308"),
    *("ALL", "(1, ALL)", "float('nan')", "'1'", "(0, None)"),
]
REFUSED = {  # the options, and the words that the message must contain
    "transport='udp'": "transport udp",
    "transport=['tcp']": "transport",
    "crashes={'nobody': 1}": "crashes nobody",
    "crashes={'a': -1}": "crashes -1",
    "crashes=['a']": "crashes",
    "crashes=-1": "crashes -1",
    "partitions=1.5": "partitions 1.5",
    "disconnects=None": "disconnects None",
    "moves=[Partition('a', 'nobody')]": "nobody",
    "may=[Partition({'a', 'nobody'}, 'b')]": "nobody",
    "moves=[Partition([], 'b')]": "Partition",
    "moves=[[Partition('a', set())]]": "Partition",
    "moves=[Partition({'a', 'b'}, 'b')]": "Partition",
    "moves=[Partition('a', 1)]": "Partition",
    **{
        f"may=[idle], concurrent_moves={count}": f"concurrent_moves positive {count}"
        for count in ("0", "-1", "1.5", "True", "None", "'2'")
    },
    "concurrent_moves=2": "concurrent_moves may",
    "capacity=0": "capacity 0",
    "capacity=1.5": "capacity 1.5",
    "capacity=None": "capacity None",
    "transport='tcp', losses=1": "tcp losses",
    "transport='tcp', duplicates=1": "tcp duplicates",
    "transport='tcp', order='any'": "tcp order",
    "transport='tcp', world='ideal'": "tcp ideal",
    "transport='tcp', moves=[[idle]]": "tcp function",
    "transport='tcp', may=[idle]": "tcp function",
    "transport='tcp', settles=[idle]": "tcp",
    "synchronous=[('a', 'b')], transport='tcp'": "synchronous tcp",
    "synchronous=[('a', 'b')], partitions=1": "synchronous partition",
    "synchronous=[('a', 'b')], moves=[Partition('a', 'b')]": "synchronous partition",
    "synchronous=[('a', 'b')], may=[Partition('a', 'b')]": "synchronous partition",
    "latency=1, early_timeouts=1": "latency early",
    "latency=1, duplicates=ALL": "latency duplicates",
    **{f"latency={bounds}": "latency" for bounds in INVALID_RANGES},
}
ACCEPTED = [
    "capacity=1",
    "crashes={'a': ALL, 'b': 0}, partitions=ALL, disconnects=ALL",
    "transport='tcp', early_timeouts=1",
    "synchronous=[('a', 'b')], crashes=1, disconnects=1, latency=1",
    "latency=(1, 1), early_timeouts=0, duplicates=1, losses=ALL, order='any'",
    "latency=(1, 10_000)",
]


@pytest.fixture
def check_model(tmp_path):
    def run(options, *args, kind="Frozen", duration="1"):
        source = MODEL.format(options=options, kind=kind, duration=duration)
        (tmp_path / "model.py").write_text(source)
        return roamcheck("check", "model.py", *args, cwd=tmp_path)

    return run


def assert_refused(done, words):
    assert done.returncode == 2, done.stdout + done.stderr
    (line,) = done.stderr.splitlines()
    assert all(word in line for word in words.split()), line


@pytest.mark.parametrize("options", REFUSED)
def test_invalid_options_are_refused(check_model, options):
    assert_refused(check_model(options), REFUSED[options])


@pytest.mark.parametrize("options", ACCEPTED)
def test_valid_options_are_accepted(check_model, options):
    done = check_model(options)
    assert done.returncode in (0, 3), done.stderr  # the model is too idle to leave no doubt
    assert "PASSED" in done.stdout


@pytest.mark.parametrize(("flag", "value"), [("losses", "1"), ("world", "ideal")])
def test_flags_that_conflict_with_tcp_are_refused(check_model, flag, value):
    assert_refused(check_model("transport='tcp'", f"--{flag}", value), f"tcp {flag}")


@pytest.mark.parametrize("kind", ["Frozen", "Mutable"])
@pytest.mark.parametrize("duration", [each for each in INVALID_RANGES if each not in ZERO])
def test_invalid_durations_are_refused_in_timed_mode(check_model, kind, duration):
    assert_refused(check_model("latency=1", kind=kind, duration=duration), "alarm")
