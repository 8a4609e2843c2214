"""Each rule of the induction has a router that needs it, and a failure names the faulty step.

No check or hunt runs here, since it would cover for the prover.
"""

from ctypes import ArgumentError
from unittest.mock import Mock

import pytest
import z3

from roamcheck import ProofResult
from roamcheck.checker.families.networks.system import hunt_of
from roamcheck.checker.proofs.acyclic import premises, ranks, solver
from roamcheck.checker.proofs.acyclic.answers import NOT_PROVED, PROVED, ModelProof, Verdict
from roamcheck.checker.proofs.acyclic.induction import NOT_LOWER, RISES
from roamcheck.checker.proofs.acyclic.proving import Attempt
from roamcheck.checker.proofs.acyclic.solver import Solver
from roamcheck.checker.proofs.acyclic.symbols import Unfollowed
from roamcheck.checker.proofs.acyclic.watching import SymbolWatch

MODEL = """
from roamcheck import *

class Sound(Node):
    def __init__(self, is_sink, via):
        self.is_sink, self.round, self.hops, self.via = is_sink, 0, 0, via

    def timers(self):
        return ["beacon"]

    def timeout(self, name):
        if self.is_sink:
            self.round += 1
            self.send(IN_RANGE, (self.round, 0))

    def receive(self, sender, message):
        if message == "forget":
            return self.forget()
        n, hops = message[0], message[1] + 1
        if self.is_sink:
            return
        if (-n, hops) < (-self.round, self.hops):
            self.round, self.hops, self.via = n, hops, sender
            self.send(IN_RANGE, (n, hops))
        else:
            self.reject(sender, n, hops)

    def reject(self, sender, n, hops):
        {reject}

    def forget(self):
        if self.round > {after} and not self.is_sink:
            self.round, self.hops, self.via = 0, 0, None

class Router(Sound):
    {method}
    {other}

@acyclic
def loop_free(node):
    return node.via

def model(graph):
    {setup}
    nodes = {{name: Router(name == min(graph), {via}) for name in graph}}
    return Network(nodes, graph, transport="link", at_most=3, always=[loop_free], may=[{may}])
"""
DEFAULTS = {"reject": "pass", "method": "pass", "other": "", "via": None, "setup": ""}
DEFAULTS |= {"may": "LinkUp, LinkDown", "after": 700}  # no random run gets to that round
DURABLE = {"other": "durable = ('round', 'hops')", "may": "Crash, Restart"}


@pytest.fixture
def prove(tmp_path, monkeypatch):
    monkeypatch.setattr(ranks, "SIZES", (4, 4))
    monkeypatch.setattr(ranks, "STEPS", 100)
    monkeypatch.setattr(ranks, "LINE_STEPS", 80)
    monkeypatch.setattr(premises, "SMALL", 8)
    monkeypatch.setattr(premises, "COUNTED_SIZES", ())
    monkeypatch.setattr(premises, "MAX_NODES", 10)

    def prove(**parts):
        path = tmp_path / "router.py"
        path.write_text(MODEL.format(**DEFAULTS | parts))
        hunt = hunt_of(str(path), range(3, 5), (), "a proof")
        verdict = Verdict("loop_free")
        with hunt.system(hunt.sample(3)).imports():
            Attempt(hunt, verdict, peers=None).run()
        return verdict

    return prove


def blamed(verdict):
    assert verdict.answer == NOT_PROVED
    assert verdict.broken_step, verdict.obstacle
    return verdict.broken_step.handler, verdict.broken_step.reason


def test_a_failure_says_that_its_rank_was_guessed(prove):
    verdict = prove(reject="self.forget()")
    result = ProofResult(ModelProof("model", [verdict]))
    assert ", a guess" in str(result)
    assert "rank=" in str(result)
    verdict.is_rank_guessed = False
    assert "guess" not in str(result)


def test_endless_starts_name_the_attribute(prove, monkeypatch):
    monkeypatch.setattr(premises, "MAX_STARTS", 6)
    method = "def __init__(self, sink, share): super().__init__(sink, None); self.share = share"
    assert "Router.share" in prove(method=method, via="1 / len(graph)").obstacle.reason


def test_the_premises_name_what_the_builder_sets(prove):
    verdict = prove(setup="global MODE; MODE = Router.limit = 3")
    assert any(each.endswith("it sets MODE, Router.limit") for each in verdict.premises)


def test_the_router_is_proved_while_operands_are_exchanged(prove):
    verdict = prove(reject="if type(n) is not int or f'{sender}' != sender: self.forget()")
    assert (verdict.answer, verdict.raising) == (PROVED, ()), verdict


def test_a_router_may_keep_a_frozendict(prove):
    method = "def start(self): self.weights = frozendict(near=1)"
    assert prove(method=method).answer == PROVED


@pytest.mark.parametrize(
    ("handler", "parts"),
    [
        ("link_up", {"method": "def link_up(self, other): self.forget()"}),
        ("link_down", {"method": "def link_down(self, other): self.forget()"}),
        ("opened", {"method": "def opened(self, other, former): former and self.forget()"}),
        ("returned", {"method": "def returned(self, to, message): self.forget()"}),
        ("timeout", {"method": "def timeout(self, name): super().timeout(name); self.forget()"}),
        ("act", {"method": "def act(s, a): s.forget()", "other": "def actions(s): return ['a']"}),
        ("start", {"method": "def start(self): self.forget()", **DURABLE}),
        ("restart", {"may": "Crash, Restart"}),
        ("receive", {"may": "Inject(max(graph), 'forget')"}),
        ("receive", {"reject": "self.send(self.name, 'forget')"}),
    ],
    ids=str,
)
def test_each_event_is_a_step(prove, handler, parts):
    assert blamed(prove(**parts)) == (handler, RISES)


@pytest.mark.parametrize(
    "reject",
    [
        "if n > 700: self.via = sender",
        "if n > 700 and (n, hops - 1) == (self.round, self.hops): self.via = sender",
        "if n > 700 and self.hops > 1: self.hops -= 1; self.via = self.name",
        "if n > 700: self.hops -= 2",
    ],
    ids=["higher", "equal", "itself", "kept"],
)
def test_a_next_hop_must_be_lower(prove, reject):
    assert blamed(prove(reject=reject)) == ("receive", NOT_LOWER)


@pytest.mark.parametrize("test", ["type(n) is int and f'{sender}' == sender", "[*{1, 2}][0] == 2"])
def test_a_branch_that_only_the_watch_can_see_is_taken(prove, test):
    assert blamed(prove(reject=f"if {test}: self.forget()")) == ("receive", RISES)


def test_a_negative_modulus_is_pythons(prove):
    """In SMT-LIB a remainder is never negative, so the branch would seem dead."""
    verdict = prove(reject="if 700 < n < 705 and n % -1000 == -297: self.forget()")
    assert blamed(verdict) == ("receive", RISES)


def test_no_node_may_start_with_a_next_hop(prove):
    verdict = prove(via="None if name == min(graph) else min(graph)")
    assert verdict.answer == NOT_PROVED
    assert "a next hop before" in verdict.obstacle.reason


def test_no_answer_from_z3_is_no_refutation(monkeypatch):
    say = Solver.say

    def give_up(self, text, **options):
        return say(self, text.replace("(check-sat)", "(check-sat-using skip)"), **options)

    monkeypatch.setattr(Solver, "say", give_up)
    with pytest.raises(Unfollowed, match="Z3 has no answer"):
        Solver().solve("(< v0 v1)", ["v0"])


def test_a_frequent_fault_does_not_shift_the_blame(prove):
    verdict = prove(method="def link_down(self, other): self.forget()", after=0)
    assert blamed(verdict) == ("link_down", RISES)
    assert verdict.rank == "(-node.round, node.hops)"


def test_a_slow_query_gets_its_answer(monkeypatch):
    monkeypatch.setattr(solver, "BRIEF_CHECK", solver.BRIEF_CHECK.replace("1000000", "1"))
    assert Solver().solve("(< 3 (* 2 v0) 5)", ["v0"]) == [2]


def test_ctrl_c_is_not_lost_in_ctypes(monkeypatch):
    error = ArgumentError("argument 1: KeyboardInterrupt: ")
    monkeypatch.setattr(z3, "Z3_eval_smtlib2_string", Mock(side_effect=error))
    with pytest.raises(KeyboardInterrupt):
        Solver()


def test_ctrl_c_is_not_lost_in_the_trace_function(prove, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(SymbolWatch, "on_start", interrupt)
    with pytest.raises(KeyboardInterrupt):
        prove()
