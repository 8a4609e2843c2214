"""A variant's timers are fired by every exhaustive search, and refused by the other tools."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

import roamcheck
from roamcheck import ModelError, Timer, UsageError, check, load, pubsub, variant
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import engine
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import Sub, describe
from roamcheck.spec.rules import Reaction
from support import commands
from support.timed_variants import (
    BASE,
    CASES,
    EXPIRY,
    LOSES_MIG,
    RESTLESS,
    ROAM,
    Welcome,
    batching,
    counting,
    do_nothing,
    expire,
    expiring,
    queued_for,
    resend,
    resending,
    send_queue,
    send_twice,
    sendable,
)

SCOPE = {"brokers": 2, "kinds": ["client-move"], "concurrent_moves": 2}


def violated(result):
    return {name for name in result if result[name].status == "violated"}


def assumptions(result):
    return " ".join(" ".join(result.system.heading()).split())


CRASHES = {"free": {"publish": 1, "volatile-crashes": 1}}
CHAIN = {"network": {"leaders": ["b1"], "links": [["b1", "b3"], ["b3", "b2"]]}}
CUTS = {"free": {"publish": 1, "link-failures": 1, "merges": 1}}


@pytest.mark.parametrize("name", CASES)
def test_a_check_tells_correct_timers_from_faulty_ones(name):
    scenario, protocol, broken = CASES[name]
    result = check(load(scenario, protocol=protocol))
    assert result.ok == (not broken)
    assert broken <= violated(result)


def assert_engines_agree(system):
    def kinds(explored):
        return {name: type(verdict) for name, verdict in explored.verdicts.items()}

    def compare(model):
        expected = reference.explore(model)
        full = engine.explore(model, workers=1, reduce=False)
        reduced = engine.explore(model, workers=1, reduce=True)
        assert kinds(full) == kinds(reduced) == kinds(expected)
        assert full.counts.states == expected.counts.states
        assert full.counts.quiescent == expected.counts.quiescent
        return full.counts.states - reduced.counts.states

    return system.builder().with_model(compare)


@pytest.fixture
def always_reduce(monkeypatch):
    monkeypatch.setattr(engine, "is_reduction_worthwhile", lambda attempt: True)


# The invariants that read several nodes would leave little to reduce.
REDUCIBLE = [
    "delivered",
    "no-duplicate",
    "no-stranded-event",
    "routing-converged",
    *sorted(RESTLESS),
]


@pytest.mark.usefixtures("always_reduce")
@pytest.mark.parametrize("name", CASES)
def test_reduced_and_unreduced_searches_agree_with_the_reference(name):
    scenario, protocol, _ = CASES[name]
    saved = assert_engines_agree(load(scenario, protocol=protocol).select(REDUCIBLE))
    # A timer that awaits a reply reads its link, and so conflicts with most steps here.
    assert saved > 0 or protocol.definition.retransmits


@pytest.mark.usefixtures("always_reduce")
@pytest.mark.parametrize(
    ("name", "changes", "options"),
    [
        ("expires", CRASHES, {}),
        ("batches", CUTS, {}),
        ("never-stops", CUTS, {"world": "ideal"}),
        ("batches", {}, {"reading": {"acknowledged-links": "on"}}),
        ("resends", {"free": {"client-moves": 1, "crashes": 1}, "assume": {}}, {}),
        ("resends", CHAIN, {"world": "ideal"}),
        ("resends", {}, {"assumptions": {"client-links": "instant"}}),
    ],
)
def test_the_searches_agree_under_other_faults(name, changes, options):
    scenario, protocol, _ = CASES[name]
    assert_engines_agree(load(scenario | changes, protocol=protocol, **options).select(REDUCIBLE))


def test_the_base_does_not_survive_the_loss_that_is_resent():
    assert "routing-converged" in violated(check(load(LOSES_MIG, protocol=BASE)))


def test_a_pass_states_what_it_assumes_of_timers():
    assert "even if it is renewed" in assumptions(check(load(ROAM, protocol=batching())))
    assert "at most 1 premature" in assumptions(check(load(ROAM, protocol=resending())))
    assert "no premature" in assumptions(check(load(ROAM, protocol=resending(), repeats=0)))


def test_an_endless_timer_fails_even_if_only_delivery_is_selected():
    protocol = batching(timeout=do_nothing)
    for result in (
        check(load(ROAM, protocol=protocol), properties=["delivered"]),
        check(protocol=protocol, properties=["delivered"], **SCOPE),
    ):
        assert violated(result) == {"eventual-quiescence"}
    assert result["delivered"].status == "unknown"


def test_delivery_is_not_checked_if_a_timer_always_runs():
    protocol = variant(BASE, timers={"tick": Timer(lambda i: [i.me], do_nothing)})
    for result in check(load(ROAM, protocol=protocol)), check(protocol=protocol, **SCOPE):
        assert violated(result) == RESTLESS
        assert result["delivered"].status == "unknown"


@pytest.mark.parametrize("is_scope", [False, True])
@pytest.mark.parametrize(("repeats", "bound"), [(0, 0), (None, 1), (2, 2)])
def test_a_timer_fires_early_exactly_as_often_as_allowed(is_scope, repeats, bound):
    def is_broken(most):
        options = {"protocol": counting(most), "repeats": repeats}
        if is_scope:
            result = check(**options, **SCOPE | {"brokers": 1}, properties=["is_patient"])
        else:
            result = check(load(ROAM, **options), properties=["is_patient"])
        return {"holds": False, "violated": True}[result["is_patient"].status]

    assert not is_broken(bound)
    assert bound == 0 or is_broken(bound - 1)


# ---- scopes --------------------------------------------------------------------------------------

IN_SCOPES = {
    "batches": (batching(), None),
    "expires": (expiring, "delivered"),
    "sends-twice": (batching(timeout=send_twice), "no-duplicate"),
    # Each of these timers depends on a detail that the normal form of a scope leaves out.
    "names": (batching(lambda i: [] if i.me == "b2" else sendable(i)), "no-stranded-event"),
    "numbers": (
        batching(lambda i: [s for s in sendable(i) if i.arrival(s) < 5]),
        "no-stranded-event",
    ),
    "publisher": (
        variant(BASE, timers={"t": Timer(lambda i: i.publishers, do_nothing)}),
        "eventual-quiescence",
    ),
    "former-broker": (
        resending(resend, lambda s: [] if s.attached or s.broker is None else [s.broker]),
        "eventual-quiescence",
    ),
}


@pytest.mark.parametrize("reduce", [True, False])
@pytest.mark.parametrize("name", IN_SCOPES)
def test_scopes_fire_timers_with_and_without_reductions(name, reduce):
    protocol, broken = IN_SCOPES[name]
    kinds = {"kinds": ["client-move", "publisher-move"]} if name == "publisher" else {}
    result = check(protocol=protocol, first=True, reduce=reduce, **SCOPE | kinds)
    assert broken in violated(result) if broken else result.ok


def test_scopes_refuse_repeats_without_a_timer_that_awaits_a_reply():
    with pytest.raises(UsageError, match="--repeats"):
        check(protocol=BASE, reading={"acknowledged-links": "on"}, repeats=1, **SCOPE)


# ---- traces --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("protocol", "name", "sentence"),
    [
        (expiring, "delivered", "the timer expiry of b2 for s1 fires"),
        (counting(0), "is_patient", "the timer retry of s1 for b1 fires early"),
    ],
)
def test_a_trace_names_the_timer_and_replays(tmp_path, protocol, name, sentence):
    trace = check(load(ROAM, protocol=protocol))[name].trace
    assert sentence in str(trace)
    trace.save(tmp_path / "t.jsonl")
    assert roamcheck.replay(tmp_path / "t.jsonl", protocol=protocol).length == trace.length


def test_a_nested_message_is_shown_with_its_kind():
    @dataclass(frozen=True)
    class Parcel:
        contents: tuple[object, ...]

    resending()  # declares Welcome
    assert describe(Parcel((Sub("f1", "s1"), Welcome()))) == (
        "PARCEL(contents=[SUB(f1, s1), WELCOME()])"
    )


def test_timers_change_the_hash_only_of_a_variant_that_has_some():
    # Release 0.15.0 had no timers, and stored this hash in its traces.
    assert variant(BASE, hops=True).code().startswith("221c847cffddb8f7")
    codes = {
        variant(BASE, timers={"t": Timer(sendable, timeout, awaits_reply)}).code()
        for timeout in (send_queue, expire)
        for awaits_reply in (False, True)
    }
    assert len(codes) == 4


# ---- declaring -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("timers", "problem"),
    [
        ([Timer(sendable, expire)], "expected timers="),
        ({"t": (sendable, expire)}, "expected timers="),
        ({"two words": Timer(sendable, expire)}, "rename the timer"),
        ({1: Timer(sendable, expire)}, "rename the timer"),
        ({"b1": Timer(sendable, expire)}, "rename the timer"),
        ({"t": Timer(expire, sendable)}, "`running` of the timer t must be"),
        ({"t": Timer(sendable, None)}, "`timeout` of the timer t must be"),
        ({"t": Timer(sendable, expire, 0.5)}, "True or False"),
    ],
)
def test_a_wrong_declaration_is_refused(timers, problem):
    with pytest.raises(UsageError, match=problem):
        variant(BASE, timers=timers)


CALLS = []


@pytest.mark.parametrize(
    ("running", "timeout", "problem"),
    [
        (lambda i: None, expire, "returns None"),
        (lambda i: True, expire, "returns True"),
        (lambda i: i.me, expire, "return a list of names"),
        (lambda i: {i.me: 5}, expire, "return a list of names"),
        (lambda i: i.queues, expire, "return a list of names"),
        (lambda i: ["lease"] if i.queues else [], expire, "which is no node"),
        (lambda i: [i.queues[0][0]], expire, "raises IndexError"),
        (lambda i: CALLS.append(1) or [], expire, "CALLS"),
        (queued_for, lambda i, s, rules: i, "must return Reaction"),
        (queued_for, lambda i, s, rules: CALLS.append(1) or expire(i, s, rules), "CALLS"),
    ],
)
def test_a_wrong_or_impure_timer_is_refused(running, timeout, problem):
    with pytest.raises(ModelError, match=problem):
        check(load(ROAM, protocol=variant(BASE, timers={"t": Timer(running, timeout)})))


def test_a_timer_replaces_only_the_same_kind_of_nodes_timer_of_its_name():
    mended = variant(batching(timeout=do_nothing), timers={"t": Timer(sendable, send_queue)})
    both = variant(resending(), timers={"retry": Timer(queued_for, expire)})
    assert check(load(ROAM, protocol=mended)).ok
    assert violated(check(load(LOSES_MIG, protocol=both))) == {"delivered", "eventual-delivery"}


def test_a_subscribers_timer_cannot_forge_a_delivery():
    def forge(s, z, rules):
        return ClientReaction(replace(s, received=("e1",)))

    timer = Timer(lambda s: [] if s.received else [s.me], forge)
    protocol = variant(expiring, subscriber_timers={"forge": timer})
    assert "delivered" in violated(check(load(ROAM, protocol=protocol)))


# ---- other tools ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "command",
    [
        "prove expiry.py",
        "probability hunt-lost-control --loss 0.1 --protocol expiry.py",
        "simulate hunt-lost-control --protocol expiry.py",
        "simulate C2 --protocol expiry.py",
        "evaluate --protocols expiry.py --out runs.d",
        "run hunt-lost-control --protocol expiry.py",
        "check hunt-lost-control --cost --protocol expiry.py",
    ],
)
def test_a_command_that_cannot_fire_timers_refuses_them(tmp_path, command):
    Path(tmp_path, "expiry.py").write_text(EXPIRY, encoding="utf-8")
    process = commands.roamcheck(*command.split(), cwd=tmp_path)
    assert process.returncode == 2
    assert "cannot fire the timers" in " ".join(process.stderr.split())


@pytest.mark.parametrize("use", [pubsub.bundled, pubsub.bundled_classes])
def test_a_pubsub_model_refuses_timers(use):
    with pytest.raises(UsageError, match="cannot fire the timers"):
        use(expiring)


def test_a_random_run_tries_only_the_timers_that_run():
    def timers_tried(model):
        graph = LazyGraph(model)
        assert any(step.action == "expire" for step in model.steps)
        return [n for n in graph.actions(graph.initial()) if model.steps[n].action == "expire"]

    assert load(ROAM, protocol=resending()).builder().with_model(timers_tried) == []


def test_a_timer_that_never_stops_is_blamed_for_the_moves_that_wait():
    timer = Timer(lambda i: [i.me], lambda i, z, rules: Reaction(i))
    protocol = variant("mft-pubsub", timers={"tick": timer})
    first, *others = check(load("client-then-broker", protocol=protocol)).warnings
    assert first.code == "never-rests"
    assert "timer tick" in first
    assert not any("guard" in each for each in others)
