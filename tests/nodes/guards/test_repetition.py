"""Which handlers must run twice on every call, and which only on a sample."""

import pytest

from roamcheck.nodes.guards.purity import REPEATED_CALLS, Guards
from roamcheck.nodes.objects.references import References

IMPORTS = """
import collections, contextlib, copy, datetime, enum, functools, os, queue, string, sys, time, types
from roamcheck import Node
"""


def guards_of(module, statement):
    cell = {"__name__": "__main__"}
    exec(f"{IMPORTS}{module}\nclass Subject(Node):\n def start(self):\n  {statement}", cell)
    return Guards([cell["Subject"]], [], References())


def repeats_every_call(guards):
    return all(guards.should_repeat() for _ in range(REPEATED_CALLS + 2))


@pytest.mark.parametrize(
    ("module", "statement"),
    [
        ("", "super().send('a', type(self))"),
        ("class Mode(enum.IntEnum): A = 1", "Mode.A"),
        ("class Mode(enum.StrEnum): A = 'a'", "Mode.A"),
    ],
)
def test_subclasses_and_enums_are_known_pure(module, statement):
    guards = guards_of(module, statement)
    assert guards.shared.traits.is_known_pure
    assert not repeats_every_call(guards)


@pytest.mark.parametrize(
    ("module", "statement"),
    [
        ("", "setattr(self, 'a', vars(self)), object.__setattr__(self, 'b', bytearray(2))"),
        ("", "from copy import deepcopy"),
        ("", "with contextlib.suppress(KeyError): functools.reduce(max, string.digits)"),
        ("", "print(sys.maxsize, file=sys.stderr)"),
        ("@functools.cache\ndef double(n): return 2 * n", "double(1)"),
        ("@functools.singledispatch\ndef handle(message): pass", "handle(1)"),
        ("@functools.total_ordering\nclass Ballot:\n def __lt__(a, b): pass", "Ballot()"),
        ("class Ballot:\n def __hash__(self): return hash(1)", "Ballot()"),
        ("Key = int | str\nLog = list[int]", "isinstance(Log(), Key)"),
        ("LIMITS = types.MappingProxyType({1: datetime.timedelta(1)})", "LIMITS[1]"),
        ("CONFIG = types.SimpleNamespace(size=1)", "CONFIG.size"),
    ],
)
def test_harmless_constructs_keep_the_hook_but_not_the_second_run(module, statement):
    guards = guards_of(module, statement)
    assert not guards.shared.traits.is_known_pure
    assert not repeats_every_call(guards)


@pytest.mark.parametrize(
    ("module", "statement"),
    [
        ("", "hash(self)"),
        ("", "id(self)"),
        ("", "import time"),
        ("", "from . import copy"),
        ("", "sys.getrefcount(self)"),
        ("", "getattr(sys, self.name)"),
        ("", "datetime.datetime"),
        ("now = functools.cache(time.time)", "now()"),
        ("key = functools.cmp_to_key(lambda a, b: time.time())", "key(1)"),
        ("Jobs = queue.Queue[int]", "Jobs()"),
        ("ENVIRONMENT = types.MappingProxyType(os.environ)", "ENVIRONMENT"),
        ("CONFIG = types.SimpleNamespace(clock=time.time)", "CONFIG.clock"),
    ],
)
def test_code_that_may_hide_a_source_of_results_always_runs_twice(module, statement):
    assert repeats_every_call(guards_of(module, statement))


def test_fields_of_named_tuples_take_nothing_from_the_budget_of_comparisons():
    module = "Row = collections.namedtuple('Row', 'a b c d e')\nSEEN = [0] * 900"
    shared = guards_of(module, "Row(*SEEN)").shared
    assert "__main__.SEEN" in [watch.path for watch in shared.frequent]
    assert "__main__.Row.a" not in [watch.path for watch in shared.scan.watches]
