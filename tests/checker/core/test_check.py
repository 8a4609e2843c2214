"""An attempt searches, replays and audits in that order, under the model's own semantics."""

import subprocess
import sys

from roamcheck import Network, Node, check
from roamcheck.checker.core import dispatch
from roamcheck.checker.core.check import Check
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.compiled.engine import invariants_only
from roamcheck.model.interface import NETWORK_SEMANTICS


class Worker(Node):
    def __init__(self, raises=False):
        self.jobs = 6
        self.raises = raises

    def timers(self):
        return ["work"] if self.jobs else []

    def timeout(self, name):
        self.jobs -= 1
        assert self.jobs or not self.raises


def test_the_search_for_a_shorter_exception_ends_before_the_replay(monkeypatch):
    calls = []

    def log(owner, name):
        original = getattr(owner, name)

        def logged(*arguments):
            result = original(*arguments)
            calls.append(name)
            return result

        monkeypatch.setattr(owner, name, logged)

    log(dispatch, "explore")
    for name in ("explore_unreduced", "search", "replay", "audit"):
        log(Check, name)
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 100)  # so that the first search is reduced
    nodes = {f"w{i}": Worker(raises=i == 7) for i in range(8)}
    assert check(Network(nodes), first=True)["no_exception"].status == "violated"
    assert calls == ["explore", "explore", "explore_unreduced", "search", "replay", "audit"]


def test_a_scenario_is_checked_without_the_subclass_for_networks(tmp_path):
    script = (
        "import sys, roamcheck\n"
        "assert roamcheck.check('client-then-broker').traces\n"
        "assert 'roamcheck.checker.core.check' in sys.modules\n"
        "assert 'roamcheck.checker.core.check_network' not in sys.modules\n"
    )
    subprocess.run([sys.executable, "-c", script], check=True, cwd=tmp_path)


def test_a_network_keeps_its_semantics_if_only_its_invariants_are_searched():
    model = invariants_only(check(Network({"w": Worker()})).model)
    assert model.declares_quiescence
    assert model.semantics is NETWORK_SEMANTICS
