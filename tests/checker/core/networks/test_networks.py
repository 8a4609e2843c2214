"""Search, traces and checkpoints of user-defined networks."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from cafe import cafe
from ewd840 import ewd840
from lossy_link import lossy_link
from phone import call

from roamcheck import ALL, Inject, Network, Open, ReplayMismatch, UsageError, check, load, replay
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.counterexamples.traces.stored.folder import TraceFolder
from roamcheck.checker.engines import reference
from roamcheck.checker.verdicts.verdict import Violated
from support.sampling import search
from support.tables import sample

EXAMPLES = Path(__file__).parents[4] / "examples"


@dataclass(frozen=True)
class Dialler:
    got: tuple = ()

    def receive(self, sender, message):
        yield Dialler((*self.got, message))
        yield Dialler((*self.got, message)), [Open("b")]


def in_order(a):
    return a.got != (2, 1)


def unlinked(net):
    return not net.links


def dialling(moves=(Inject("a", 1), Inject("a", 2)), **properties):  # noqa: B008
    return Network({"a": Dialler(), "b": Dialler()}, [], moves, **properties)


NETWORKS = {
    "invariant and eventually_always": cafe(losses=1),
    "leads_to": ewd840(3, whitens=False),
    "strong fairness": replace(lossy_link(losses=ALL), terminates=True),
    "branches and links": dialling(
        when_quiescent=[unlinked], sometimes=[lambda a: len(a.got) == 2]
    ),
    "state constraint": dialling(always=[in_order], constraint=lambda a: len(a.got) < 2),
}


@pytest.mark.parametrize("strategy", ["hypothesis", "random", "swarm"])
@pytest.mark.parametrize("name", sample(NETWORKS, rows=2, seed=1))
def test_random_search_finds_the_same_violations_as_exhaustive_check(name, strategy, tmp_path):
    network = NETWORKS[name]
    exhaustive, sampled = check(network), search(network, strategy=strategy, examples=60, steps=50)
    assert sampled.traces.keys() == exhaustive.traces.keys()
    assert "holds" not in [prop.status for prop in sampled.properties.values()]
    for trace in (*sampled.traces.values(), *exhaustive.traces.values()):
        trace.save(tmp_path / "trace.jsonl")
        assert replay(tmp_path / "trace.jsonl", network).states == trace.states


def test_search_finds_and_shrinks_the_seeded_raft_bug(tmp_path):
    system = load(EXAMPLES / "raft.py", params={"durable_vote": False})
    result = search(system, strategy="swarm")["one_leader"]
    assert result.trace.length < result.discovery.length
    result.trace.save(tmp_path / "trace.jsonl")
    servers = replay(tmp_path / "trace.jsonl", EXAMPLES / "raft.py").states[-1].nodes.values()
    assert sum(server.is_leader for server in servers) == 2


def test_search_tries_the_hypothesis_example_database_first(tmp_path):
    network = dialling(always=[in_order])
    assert search(network, database=tmp_path)[in_order].discovery.example > 1
    assert search(network, database=tmp_path, examples=1, seed=5)[in_order].failed


def test_environment_actions_in_a_nested_list_happen_in_order():
    check(dialling(always=[in_order])).assert_violated(in_order, within=2)
    check(dialling([[Inject("a", 1), Inject("a", 2)]], always=[in_order])).assert_holds()


def test_replay_rejects_a_truncated_or_edited_trace_and_a_weakened_property(tmp_path):
    path, trace = tmp_path / "trace.jsonl", check(call())["rings_once"].trace
    *lines, last = trace.dumps().splitlines(keepends=True)
    path.write_text("".join(lines))
    with pytest.raises(UsageError, match="truncated"):
        replay(path, call())
    path.write_text("".join(lines).replace('"length": 3', '"length": 2'))
    with pytest.raises(ReplayMismatch, match="cannot end"):
        replay(path, call())
    path.write_text("".join(lines) + last.replace('"digest": "', '"digest": "0'))
    with pytest.raises(ReplayMismatch, match="differs"):
        replay(path, call())

    def rings_once(phone):
        return True

    trace.save(path)
    with pytest.raises(ReplayMismatch, match="holds at its end"):
        replay(path, replace(call(), eventually_always=[rings_once]))


def test_saving_a_trace_overwrites_only_a_trace_of_the_same_model(tmp_path):
    (tmp_path / "copy.py").write_text((EXAMPLES / "phone.py").read_text())
    first, second = (
        check(file).traces["rings_once"] for file in (EXAMPLES / "phone.py", tmp_path / "copy.py")
    )
    names = [TraceFolder(tmp_path).save(trace, "../t").name for trace in (first, second, first)]
    assert names == ["-t.jsonl", "-t.2.jsonl", "-t.jsonl"]


def test_checkpoint_resumes_after_more_nondeterministic_branches_are_discovered(tmp_path):
    system = EXAMPLES / "two_phase_commit.py"
    assert not check(system, checkpoint=tmp_path, reduce=False, max_depth=2).ok
    assert not check(system, checkpoint=tmp_path, reduce=False, max_depth=7, resume=True).ok
    assert check(system, checkpoint=tmp_path, reduce=False, resume=True).stats.states == 288


def test_reference_engine_checks_liveness_of_a_network():
    result = NetworkSystem(call(), "call").with_model(reference.explore)
    assert isinstance(result.verdicts["rings_once"], Violated)


def test_check_result_is_falsy_when_violated_and_escapes_html():
    result = check(dialling([Inject("a", "<u>")], always=[lambda a: not a.got]))
    assert not result
    assert "&lt;u&gt;" in result._repr_html_()
    assert "<u>" not in result._repr_html_()
