"""A variant runs wherever a protocol does, and is never confused with its original."""

from __future__ import annotations

import json
import pickle
import shlex
import time
from functools import partial
from pathlib import Path

import pytest

import roamcheck
from roamcheck import ModelError, UsageError, variant
from roamcheck.checker.papers.variants.starter import starter, starter_base
from roamcheck.checker.papers.variants.variant import load_variant
from roamcheck.checker.shipping import ship
from roamcheck.spec.algorithms import alg3_mobile_brokers, alg6_bmig, alg7_consistency
from roamcheck.spec.algorithms.alg6_bmig import on_bmig
from roamcheck.spec.protocols import ALGORITHMS, PROTOCOLS, behaviour
from roamcheck.spec.repaired import custody
from roamcheck.spec.rules import Reaction
from support.commands import roamcheck as run
from support.shipped import SHARED_GLOBAL, unpickled_elsewhere

EXAMPLES = Path(__file__).parents[3] / "examples"
FAR = "broker-migration-far"
MINE = """\
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

import my_hops

def is_closer(i, s, h, h_j, rules):
    return my_hops.is_shorter(h_j, i.stamp(s).h)

protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
"""
CALLS: list[object] = []


@pytest.fixture
def mine(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(MINE)
    write_helper("new <= old")
    return "mine.py"


def write_helper(expression):
    Path("my_hops.py").write_text(f"def is_shorter(new, old):\n    return {expression}\n")


def is_closer(i, s, h, h_j, rules):
    return h_j <= i.stamp(s).h


def closer(function):
    return variant("mft-pubsub", replace={alg6_bmig.is_closer: function})


def outcome(protocol, scenario=FAR, accept=()):
    result = roamcheck.check(roamcheck.load(scenario, protocol=protocol), accept=accept)
    return result.ok, result.stats.states


def test_variant_and_original_alternate_in_one_process(mine):
    protocols = [closer(is_closer), "mft-pubsub", Path(mine), "mft-pubsub"]
    assert [*map(outcome, protocols)] == [(True, 18), (False, 19)] * 2


@pytest.mark.parametrize("statement", ["import", "lazy import"])
def test_digest_covers_imports_and_captured_values(mine, statement):
    Path(mine).write_text(MINE.replace("import my_hops", f"{statement} my_hops"))

    def digest(protocol):
        return roamcheck.load(FAR, protocol=protocol).digest()

    def with_slack(slack):
        return closer(lambda i, s, h, h_j, rules: h <= i.stamp(s).h + slack)

    before = digest(mine)
    assert digest(mine) == before
    assert digest(with_slack(1)) == digest(with_slack(1))
    write_helper("new >= old")
    others = [mine, "mft-pubsub", with_slack(1), with_slack(2)]
    assert len({before, *map(digest, others)}) == 5


def by_attribute(i, b_j, m, rules):
    return alg6_bmig.on_bmig(i, b_j, m, rules)


def by_late_import(i, b_j, m, rules):
    from roamcheck.spec.algorithms.alg6_bmig import on_bmig as original

    return original(i, b_j, m, rules)


TABLE = {"bmig": on_bmig}
FROZEN_TABLE = frozendict(TABLE)


@pytest.mark.parametrize(
    "handler",
    [
        by_attribute,
        by_late_import,
        partial(on_bmig),
        lambda *given: TABLE["bmig"](*given),
        lambda *given: FROZEN_TABLE["bmig"](*given),
    ],
)
def test_original_that_a_replacement_calls_sees_the_other_replacements(handler):
    protocol = variant(closer(is_closer), replace={on_bmig: handler})
    assert outcome(protocol) == (True, 18)


def test_functions_are_replaced_where_they_are_imported_or_listed():
    def silent(i, s, b_j, rules):
        return []

    modules = variant("mft-pubsub", {alg7_consistency.send_subscriptions: silent}).link()
    assert modules["alg6_bmig"].send_subscriptions(1, 2, 3, 4) == []
    modules = variant("mft-pubsub-r", {custody.on_got: lambda *given: 1 / 0}).link()
    handlers = behaviour(PROTOCOLS["mft-pubsub-r"], {**modules}).handlers
    assert modules["custody"].on_got in handlers.values()
    assert custody.on_got not in handlers.values()


@pytest.mark.parametrize(
    ("replace", "message"),
    [
        ({alg3_mobile_brokers.on_bmig: on_bmig}, "never calls .*; replace alg6_bmig.on_bmig"),
        ({custody.on_got: on_bmig}, "never calls custody.on_got; vary mft-pubsub-r"),
        ({is_closer: alg6_bmig.is_closer}, "not a function of the algorithms"),
        ({alg6_bmig.is_closer: lambda i, s: True}, r"\(i, s, h, h_j, rules\)"),
        ({alg6_bmig.is_closer: lambda i, s, h_j, h, rules: True}, r"\(i, s, h, h_j, rules\)"),
        ({alg6_bmig.is_closer: True}, "needs a function"),
        ({}, "expected replace="),
    ],
)
def test_replacement_that_would_not_work_is_refused(replace, message):
    with pytest.raises(UsageError, match=message):
        variant("mft-pubsub", replace)


def remembers(i, s, h, h_j, rules):
    CALLS.append(h)
    return len(CALLS) > 1


def thaws(i, s, h, h_j, rules):
    object.__setattr__(i, "routing", ())
    return True


class Holder:
    @staticmethod
    def original(*given):
        return alg6_bmig.is_closer(*given)


@pytest.mark.parametrize(
    ("function", "message"),
    [
        (remembers, "changes state outside"),
        (thaws, "mutates its input"),
        (lambda *given: time.time() > 0, "calls time.time"),
        (lambda *given: not given[-1].matching.clear(), "rules.matching"),
        (lambda *given: Holder.original(*given), "reaches the unreplaced"),
        (lambda *given: None, "returns None"),
    ],
)
def test_impure_or_broken_replacement_is_refused(function, message):
    with pytest.raises(ModelError, match=message):
        outcome(closer(function))


def test_mutable_result_is_refused():
    protocol = variant("mft-pubsub", {on_bmig: lambda i, b, m, rules: Reaction(i, ((b, []),))})
    with pytest.raises(ModelError, match="mutable"):
        outcome(protocol)


def test_exception_in_a_replacement_is_a_counterexample():
    result = roamcheck.check(roamcheck.load(FAR, protocol=closer(lambda *given: 1 / 0)))
    assert not result.ok
    assert "ZeroDivisionError" in str(result.failure)


def test_variant_gets_no_hints_about_the_published_handlers():
    def bounds(protocol):
        system = roamcheck.load(FAR, protocol=protocol, world="ideal")
        return system.with_model(lambda model: model.hints.append_bounds)

    assert bounds("mft-pubsub")
    assert not bounds(closer(is_closer))


def test_trace_needs_its_variant_and_notices_an_edit(mine):
    write_helper("False")
    result = roamcheck.check(roamcheck.load(FAR, protocol=mine))
    next(iter(result.traces.values())).save("t.jsonl")
    with pytest.raises(UsageError, match=r"--protocol mine\.py"):
        roamcheck.replay("t.jsonl")
    assert not roamcheck.replay("t.jsonl", protocol=mine).warnings
    write_helper("bool(0)")
    assert "has changed" in run("replay", "t.jsonl", "--protocol", mine).stderr
    write_helper("new <= old")
    assert run("replay", "t.jsonl", "--protocol", mine).returncode == 4


def test_assignment_to_a_module_is_warned_about_and_not_shipped(monkeypatch):
    assert roamcheck.load(FAR).digest() is not None
    monkeypatch.setattr(alg6_bmig, "is_closer", is_closer)
    system = roamcheck.load(FAR)
    assert system.digest() is None
    assert any("roamcheck.variant" in text for text in roamcheck.check(system).warnings)
    with pytest.raises(UsageError, match=r"roamcheck\.variant"):
        ship(system)
    with pytest.raises(UsageError, match=r"roamcheck\.variant"):
        roamcheck.sweep(FAR)


@pytest.mark.parametrize("module", ALGORITHMS)
def test_unedited_starter_behaves_as_the_original(module, tmp_path):
    file = tmp_path / "starter.py"
    file.write_text(starter(module))
    base = starter_base(module)
    scenario = FAR if "migrate" in PROTOCOLS[base].moves else "two-brokers-subscribe"
    # The scenario does not call every algorithm.
    assert outcome(file, scenario, accept="unused-function") == outcome(base, scenario)


@pytest.mark.parametrize("module", ALGORITHMS)
def test_starter_replaces_every_function_that_it_offers(module, tmp_path):
    file = tmp_path / "starter.py"
    file.write_text(starter(module))
    lines = file.read_text().splitlines()
    offered = {line[4:].partition("(")[0] for line in lines if line.startswith("def ")}
    assert offered == {name for _, name in load_variant(str(file)).replacements}


@pytest.mark.parametrize(
    ("module", "helper"),
    [
        ("alg5_migrate", "has_live_hop"),
        ("mftr_alg2_events", "resend_from_custody"),
    ],
)
def test_starter_only_imports_a_helper_of_another_reading(module, helper):
    assert f"def {helper}(" not in starter(module)
    assert f".{module} import {helper}\n" in starter(module)


def test_pickled_variant_needs_none_of_its_files(mine):
    loaded = load_variant(mine)
    content = pickle.dumps(loaded)
    for file in Path().glob("*.py"):
        file.unlink()
    restored = unpickled_elsewhere(content)
    assert restored.digest() == loaded.digest()
    assert outcome(restored) == (True, 18)


def test_unpickling_leaves_the_methods_of_a_variant_with_their_globals(tmp_path):
    file = tmp_path / "limited.py"
    file.write_text(SHARED_GLOBAL)
    loaded = load_variant(str(file))
    digest = loaded.digest()
    limits = loaded.definition.broker.has_room.__globals__["LIMITS"]
    pickle.loads(pickle.dumps(loaded))  # as a sweep does with its list of jobs
    assert loaded.digest() == digest
    limits[0] = 0
    roamcheck.check(FAR, protocol=loaded).assert_violated("has_room")


def test_an_executor_runs_each_sweep_with_the_globals_of_that_sweep(tmp_path):
    file = tmp_path / "limited.py"
    file.write_text(SHARED_GLOBAL)
    loaded = load_variant(str(file))
    roomy = pickle.dumps(loaded)
    loaded.definition.broker.has_room.__globals__["LIMITS"][0] = 0
    full = pickle.dumps(loaded)
    passes = [
        roamcheck.check(FAR, protocol=unpickled_elsewhere(content), properties=["has_room"]).ok
        for content in (full, roomy, full)
    ]
    assert passes == [False, True, False]


WITH_EVERY_KIND = """
from enum import Enum
from roamcheck.spec.state import Subscriber

class Mode(Enum):
    OPEN = 1

    def has_room(self):
        return LIMITS[0] > 0

@dataclass(frozen=True)
class Counting(Subscriber):
    count: int = 0

def is_open(i: Limited):
    return Mode.OPEN.has_room()

def make():
    return variant("mft-pubsub", broker=Limited, subscriber=Counting, always=[has_room, is_open])

protocol = make()
"""


def test_an_old_pickle_changes_no_other_variant(tmp_path):
    def violated(protocol):
        return {*roamcheck.check(FAR, protocol=protocol, properties=["has_room", "is_open"]).traces}

    file = tmp_path / "limited.py"
    file.write_text(SHARED_GLOBAL + WITH_EVERY_KIND)
    loaded = load_variant(str(file))
    names = loaded.definition.broker.has_room.__globals__
    roomy = pickle.dumps(loaded)
    names["LIMITS"] = [0]
    full = unpickled_elsewhere(pickle.dumps(loaded))
    digest = names["make"]().digest()
    old = pickle.loads(roomy)
    assert names["make"]().digest() == digest
    assert violated(names["make"]()) == violated(full) == {"has_room", "is_open"}
    assert violated(old) == violated(roamcheck.variant(old, name="derived")) == set()


def test_proof_is_about_the_variant(mine):
    def verdicts(*protocols):
        output = run("prove", *protocols, "--property", "well-formed", "--json", "-").stdout
        return {row["protocol"]: row["verdict"] for row in map(json.loads, output.splitlines())}

    Path("broken.py").write_text(
        "from roamcheck import variant\n"
        "from roamcheck.spec.baselines import rp16_alg1_static as alg\n"
        "protocol = variant('simple-routing', {alg.on_sub: lambda i, z, m, rules: 1 / 0})\n"
    )
    found = verdicts("simple-routing", "broken.py")
    assert found["simple-routing"] == "proved"
    assert found["simple-routing+broken"] in ("violated", "not-inductive")
    write_helper("type(new) is int")
    assert verdicts(mine) == {"mft-pubsub+mine": "unknown"}


def test_a_variant_whose_code_names_it_is_hashed_and_shipped(tmp_path):
    file = tmp_path / "namesake.py"
    file.write_text(
        "from roamcheck import variant\n"
        "me = variant('mft-pubsub', on_link_down=lambda i, z, rules: i.me and me and i)\n"
    )
    shipped = unpickled_elsewhere(pickle.dumps(load_variant(str(file))))
    assert shipped.digest() == load_variant(str(file)).digest()


def test_a_pubsub_model_is_not_told_to_become_a_variant():
    with pytest.raises(ModelError, match=r"is a pubsub model, not a variant; .* roamcheck sweep "):
        load_variant(str(EXAMPLES / "classes/pubsub.py"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "file", "name"),
    [
        ("compare --out=out.d", "classes/pubsub.py", ""),
        ("evaluate C2 --out=out.d --protocols", "rivals/mqtt.py", ":qos1"),  # one of two models
        ("simulate C2 --protocol", "rivals/siena_ok.py", ""),  # its clients do not move
    ],
)
def test_a_pubsub_model_is_sent_to_a_sweep_that_works(command, file, name, tmp_path, monkeypatch):
    target = f"{EXAMPLES / file}{name}"
    monkeypatch.chdir(tmp_path)
    refused = run(*command.split(), target)
    assert refused.returncode == 2
    advised = shlex.split(refused.stderr.partition("run: roamcheck ")[2])
    assert advised[:2] == ["sweep", target]
    advised[advised.index("--seeds") + 1] = "1"  # to save time
    done = run(*advised)
    assert done.returncode == 0, done.stderr
    assert "MEASURED" in done.stdout
