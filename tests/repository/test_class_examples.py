"""The models in examples/classes/ have the documented verdicts and state counts."""

from pathlib import Path

import pytest
from classes import paxos, raft

from roamcheck import ALL, Harness, check, load, replay
from roamcheck.checker.counterexamples.traces.conclusion import conclusion
from support.tables import sample

EXAMPLES = Path(__file__).parents[2] / "examples"


def check_example(name, **params):
    return check(load(EXAMPLES / f"{name}.py", params=params), reduce=False)


def summary(result):
    statuses = {name: result[name].status for name in result.properties}
    return statuses, result.stats.states, result.stats.transitions


@pytest.mark.parametrize(
    ("name", "params"),
    sample(
        [
            ("phone", {}),
            ("cafe", {}),
            ("cafe", {"losses": 1}),
            ("retry", {}),
            ("retry", {"durable": True}),
            ("two_phase_commit", {}),
            ("cafe_repaired", {"losses": ALL}),
            ("lamport_mutex", {}),
        ],
        rows=3,
    ),
)
def test_class_version_has_the_verdicts_and_counts_of_the_frozen_version(name, params):
    expected = summary(check_example(name, **params))
    assert summary(check_example(f"classes/{name}", **params)) == expected


@pytest.mark.parametrize(
    ("name", "params", "states"),
    [
        pytest.param("two_phase_commit", {"workers": 6}, 50_816, marks=pytest.mark.slow),
        ("paxos", {}, 16_668),
        pytest.param("lamport_mutex", {"latest": 6}, 724_274, marks=pytest.mark.slow),
    ],
)
def test_class_version_has_the_published_state_count(name, params, states):
    result = check_example(f"classes/{name}", **params)
    assert (result.ok, result.stats.states) == (True, states)


@pytest.mark.parametrize(
    ("name", "params", "violated"),
    [
        ("mqtt_takeover", {}, "online"),
        ("mqtt_takeover", {"fixed": True}, None),
        ("mqtt_takeover", {"transport": "link"}, None),
        ("crossing_dials", {}, "connected"),
        ("crossing_dials", {"fixed": True}, None),
        ("roaming", {}, None),
        ("roaming", {"resequence": False, "drops": 0}, "in_order"),
        ("lease", {}, "exclusive"),
        ("lease", {"margin": 1}, "exclusive"),
        ("lease", {"margin": 2}, None),
        ("lease", {"margin": 2, "drift": 1}, "exclusive"),
        ("deaf_leader", {}, "progress"),
        ("deaf_leader", {"one_way": False}, None),
        ("deaf_leader", {"fixed": True}, None),
        ("data_mule", {}, None),
        ("data_mule", {"thrifty": True}, "arrives"),
        ("gossip", {}, None),
        ("gossip", {"forgetful": True}, "everyone_knows"),
    ],
)
def test_fault_model_example_has_the_documented_verdict(name, params, violated):
    result = check_example(f"classes/{name}", **params)
    failed = {prop: result[prop].status for prop in result if result[prop].status != "holds"}
    assert failed == ({violated: "violated"} if violated else {})


def test_the_fixed_takeover_survives_more_disconnects_unless_an_accept_is_late():
    result = check_example("classes/mqtt_takeover", fixed=True, disconnects=3)
    assert [each.label for each in result.warnings] == ["transport:online"]
    assert (result.exit_code, result.accepting_all().ok) == (3, True)
    assert [*result.warning_traces] == ["online.late_accepts"]


def test_roaming_needs_reliable_wires():
    system = load(EXAMPLES / "classes/roaming.py", params={"packets": 1}, losses=1)
    check(system).assert_violated("all_played")


def test_kv_store_is_linearizable():
    result = check_example("classes/kv_store")
    assert (result.ok, result.stats.states) == (True, 39_354)


def test_kv_store_with_local_reads_shows_the_stale_read(tmp_path):
    system = load(EXAMPLES / "classes/kv_store.py", params={"local_reads": True})
    result = check(system, first=True)["linearizable"]
    assert result.reason == "c1's get('x') returns 1, but must return 2; history = History(…)"
    result.trace.save(tmp_path / "stale.jsonl")
    for trace in (result.trace, replay(tmp_path / "stale.jsonl", system)):
        assert [line.strip() for line in conclusion(trace)[1:]] == [
            "c1  put('x', 1) → None  steps 2–7",
            "c2  put('x', 2) → None  steps 8–11",
            "c1  get('x')    → 1     steps 12–14  must return 2",
        ]


def test_repaired_cafe_needs_deduplication():
    result = check_example("classes/cafe_repaired", deduplicate=False)
    result.assert_violated("once").assert_holds("arrives")


def test_lamport_mutex_needs_fifo_links():
    check_example("classes/lamport_mutex", n=2, latest=2, order="any").assert_violated("alone")


@pytest.mark.parametrize(("value", "is_linearizable"), [("B", True), ("A", False), (None, False)])
def test_paxos_history_accepts_only_a_read_of_the_latest_write(value, is_linearizable):
    history = Harness(paxos.History(), name="history")
    for client, kind, operand in [("c0", "put", "A"), ("c1", "put", "B"), ("c0", "get", value)]:
        history.call("sent", client, "s0", (kind, operand))
        history.call("arrived", "s0", client, (f"{kind}-ok", operand))
    assert paxos.linearizable(history.node) == is_linearizable


@pytest.mark.parametrize(
    ("bug", "params", "prop"),
    [
        ("volatile_vote", {"candidates": "ab", "reboot": True}, "election_safety"),
        ("stale_vote", {}, "election_safety"),
        ("stale_log", {"candidates": "a,b"}, "state_machine_safety"),
        ("old_term_commit", {"candidates": "a,b,a,b"}, "leader_completeness"),
    ],
)
def test_raft_is_safe_unless_a_bug_is_planted(bug, params, prop):
    assert check(raft.raft(**params)).ok
    check(raft.raft(bug=bug, **params), properties=prop, first=True).assert_violated(prop)


def test_raft_follower_rejects_a_gap_and_replaces_a_conflicting_entry():
    follower = Harness(raft.Server([], None), name="c")
    old, new = raft.Entry(1, "x"), raft.Entry(2, "y")
    follower.receive("a", raft.Append(1, (0, 0), [old], 0))
    sends = follower.receive("b", raft.Append(2, (2, 2), [new], 0))
    assert sends == [("b", raft.AppendReply(2, False, 2))]
    follower.receive("b", raft.Append(2, (0, 0), [new], 1))
    assert (follower.node.log, follower.node.commit_index) == ([new], 1)


def test_raft_refuses_an_unknown_bug():
    with pytest.raises(ValueError, match="bug must be one of"):
        raft.raft(bug="typo")
