"""The guards leave ordinary code, and the process around it, alone."""

import cProfile
import gc
import sys
from contextlib import suppress

import pytest

from roamcheck import Inject, ModelError, Network, Node, check, replay
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.objects.references import References
from support.class_nodes import Program

received = []  # has the name of an attribute, but only a property uses it


class Collector(Node):
    def __init__(self):
        self.received = []

    def receive(self, sender, message):
        assert message not in self.received  # rewritten by pytest
        self.received.append(message)


@pytest.mark.parametrize("name", ["helper.CACHE", "case.ALIAS", "ALIAS", "helper"])
def test_harmless_covers_an_object_under_any_name_and_nothing_else(name, tmp_path):
    (tmp_path / "helper.py").write_text("CACHE = {'k': []}")
    module = "from helper import CACHE as ALIAS\nALIASES = []"
    parts = {"module": module, "options": f"harmless=[{name!r}]"}
    assert Program("", "ALIAS['k'].append(m)", **parts).check(tmp_path).ok
    with pytest.raises(ModelError, match="ALIASES"):
        Program("", "ALIAS['k'].append(m); ALIASES.append(m)", **parts).check(tmp_path)


def test_trace_replays_after_a_harmless_cache_has_filled(tmp_path):
    cell = {"__name__": "__main__"}
    receive = "self.x = CACHE.setdefault(m, [m])"
    exec(
        Program("", receive, "assert False", "CACHE = {}", options="harmless=['CACHE']").source(),
        cell,
    )
    trace = check(cell["network"]).failure.trace
    trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", cell["network"]).length == trace.length


def test_stubbed_clock_is_accepted_silently(tmp_path):
    result = Program(
        "",
        "assert now() == functools.partial(time.time)() == self.n",
        module="from time import time as now",
        members="stubs = {'time.time': lambda node: node.n}",
    ).check(tmp_path)
    assert result.ok
    assert not result.warnings


def test_property_may_keep_its_own_globals():
    def record(node):
        received.append(node.received)
        return True

    network = Network({"node": Collector()}, moves=[Inject("node", 1)], always=[record])
    assert check(network, accept="shared-state").ok
    assert [1] in received


def test_assertion_rewritten_by_pytest_is_a_violation():
    result = check(Network({"node": Collector()}, moves=[[Inject("node", 1), Inject("node", 1)]]))
    assert isinstance(result.failure.error, AssertionError)


def test_scan_skips_what_handlers_do_not_name():
    scan = Guards([Collector], [], References()).shared.scan
    assert {code.co_name for code, _ in scan.code.values()} == {"__init__", "receive"}


def test_notebook_without_a_file_is_guarded():
    cell = {"__name__": "__main__", "Out": {}}
    exec(Program("", "SEEN.add(m)", module="SEEN = set()").source(), cell)
    guards = Guards([cell["Subject"]], [], References())
    cell["Out"][1] = cell["_"] = "a result"
    guards.verify()
    cell["SEEN"] = [[]]
    guards.rebase()
    guards.verify()
    cell["SEEN"][0].append(1)
    with pytest.raises(ModelError, match=r"__main__\.SEEN\[0\]"):
        guards.verify()


@pytest.mark.parametrize("receive", ["self.x = 1", "time.time()", "1 / 0"])
def test_previous_profile_function_is_restored(receive, tmp_path):
    def profiler(*_):
        pass

    previous, was_collecting = sys.getprofile(), gc.isenabled()
    sys.setprofile(profiler)
    try:
        with suppress(ModelError):
            Program("", receive).check(tmp_path)
        assert (sys.getprofile(), gc.isenabled()) == (profiler, was_collecting)
    finally:
        sys.setprofile(previous)


def test_cprofile_keeps_recording():
    def afterwards():
        pass

    guards = Guards([Collector], [], References())
    with cProfile.Profile() as profile:
        guards.run(lambda: guards.paused(int), pytest.fail)
        afterwards()
    assert afterwards.__code__ in [entry.code for entry in profile.getstats()]
