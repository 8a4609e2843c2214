"""`--regressions`, and whose fault a finding is."""

import json
from pathlib import Path

import pytest

from roamcheck import UsageError, hunt, native
from roamcheck.app.testing.engines import RESULTS
from roamcheck.checker.hunts.interface import SHRUNK_PER_KIND
from roamcheck.checker.papers.families import confirmation, findings
from roamcheck.checker.sweeps.stores.parquet import read_rows
from support.commands import roamcheck as command
from support.contract import MUTANT

VARIANTS = """
from dataclasses import dataclass, replace

from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4, returns
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.messages import Mig, Pub, Rep
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker, Send, Subscriber


@dataclass(frozen=True)
class Wrapped:
    mig: Mig


@dataclass(frozen=True)
class Noise:
    pass


def drop(i, y, m, rules):
    return Reaction(i)


def keep(i, y, m, rules):
    return returns.on_return(i, y, m, rules)


def crash(i, y, m, rules):
    raise KeyError(y)


def on_mig(i, z, m, rules):
    i, original = alg4.on_mig(i, z, m, rules)
    sends = []
    for to, message in original:
        if isinstance(message, Mig) and to in i.neighbours:
            sends += [Send(to, Noise()), Send(to, Wrapped(message))]
        else:
            sends.append(Send(to, message))
    return Reaction(i, tuple(sends))


def on_wrapped(i, z, m, rules):
    return on_mig(i, z, m.mig, rules)


def on_noise(i, z, m, rules):
    return Reaction(i)


def short_queues(broker: Broker):
    return not broker.queues


@dataclass(frozen=True)
class Touchy(Subscriber):
    is_deaf: bool = False


def deafen(s, m, rules):
    is_deaf = s.is_deaf or m.event in s.received
    return ClientReaction(replace(s, is_deaf=True) if is_deaf else s.accepted(m.event))


def once(s, m, rules):
    return ClientReaction(s if m.event in s.received else s.accepted(m.event))


deaf = variant("mft-pubsub-r", subscriber=Touchy, subscriber_handlers={Pub: deafen})
unique = variant("mft-pubsub", subscriber_handlers={Pub: once, Rep: once})
dropping = variant("mft-pubsub", replace={returns.on_return: drop})
same = variant("mft-pubsub", replace={returns.on_return: keep})
crashing = variant("mft-pubsub", replace={returns.on_return: crash})
demanding = variant("mft-pubsub", always=[short_queues])
renamed = variant(
    "mft-pubsub", replace={alg4.on_mig: on_mig}, handlers={Wrapped: on_wrapped, Noise: on_noise}
)
"""
LOST = {"protocol": "mine.py:dropping", "brokers": "2-8", "properties": "delivered"}
DOUBTFUL = {
    "brokers": "2-4",
    "assumptions": {"in-flight": "doubtful"},
    "examples": 60,
    "regressions": True,
}
SWEEP = "sweep --brokers 2-8 --property delivered --seeds 12 --master none --out out --json -"


@pytest.fixture(autouse=True)
def beside_variants(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(VARIANTS)


@pytest.fixture
def undecided_base(monkeypatch):
    monkeypatch.setattr(findings, "judge_base", lambda *_: "undecided")


def run(line):
    process = command(*line.split())
    return process.returncode, json.loads(process.stdout)


def test_a_schedule_that_the_base_survives_is_not_inherited():
    result = hunt(**LOST, seed=16, examples=1)
    [finding] = result.findings
    assert (finding.base, finding.blame) == ("survives", "own")
    assert finding.cause.functions == ("on_return",)
    assert confirmation.base_outcome(finding.scenario, "delivered") == "fails"


def test_an_inherited_cause_names_no_function_that_its_trace_avoids():
    [finding] = hunt(**LOST, seed=5, examples=1).findings
    assert (finding.blame, finding.cause.functions) == ("inherited", ())


def test_inherited_failures_are_only_counted():
    plain = hunt(protocol="mft-pubsub", brokers="2-4", examples=40)
    code, record = run(
        "hunt --protocol mine.py:same --brokers 2-4 --seeds 40 --regressions --first --json -"
    )
    assert (code, record["runs"], record["findings"], record["shrunk_runs"]) == (0, 40, [], 0)
    assert record["inherited_runs"] == plain.cut_short_runs > SHRUNK_PER_KIND


def test_first_goes_on_to_the_first_regression():
    result = hunt(**LOST, seed=5, examples=200, first=True, regressions=True)
    assert [finding.blame for finding in result.findings] == ["own"]
    assert (result.exit_code, result.shrunk_runs) == (1, 1)
    assert result.inherited_runs > 0


@pytest.mark.parametrize("examples", [1, pytest.param(300, marks=pytest.mark.slow)])
def test_renamed_and_added_messages_are_no_regression(examples):
    # In this seed, the base fails only if it skips some of the variant's messages, but not all.
    options = {"brokers": "2-32", "seed": 471, "examples": examples, "regressions": True}
    result = hunt(protocol="mine.py:renamed", **options)
    assert not result.findings
    assert result.inherited_runs == result.cut_short_runs > 0


@pytest.mark.parametrize(
    ("variant", "name", "base"),
    [("demanding", "short_queues", "lacks"), ("crashing", "no_exception", "holds")],
)
def test_no_bug_of_the_base_excuses_an_own_property_or_an_exception(variant, name, base):
    options = {"brokers": "2-4", "examples": 200, "first": True, "regressions": True}
    [finding] = hunt(protocol=f"mine.py:{variant}", **options).findings
    assert (finding.name, finding.base, finding.blame) == (name, base, "own")


def test_a_duplicate_of_the_base_does_not_excuse_a_loss():
    result = hunt(protocol="mine.py:deaf", **DOUBTFUL, first=True)
    assert [(each.name, each.blame) for each in result.findings] == [("delivered", "own")]


def test_a_duplicate_of_the_base_does_not_hide_its_later_failure():
    result = hunt(protocol="mine.py:unique", **DOUBTFUL)
    assert result.inherited_runs == result.cut_short_runs > 0


def test_a_mutant_is_compared_with_the_unchanged_protocol():
    result = hunt(mutant=MUTANT, brokers="2-4", examples=200, first=True, regressions=True)
    assert [finding.blame for finding in result.findings] == ["own"]


def test_a_scenario_with_too_many_schedules_is_still_a_regression(monkeypatch):
    monkeypatch.setattr(confirmation, "MAX_STATES", 2)
    result = hunt(**LOST, seed=13, examples=1, regressions=True)
    assert (result.exit_code, result.findings[0].base) == (1, "survives")


@pytest.mark.usefixtures("undecided_base")
def test_an_undecided_base_is_listed_but_decides_nothing():
    code, record = run(
        "hunt --protocol mine.py:dropping --brokers 2-8 --property delivered --seeds 5"
        " --regressions --first --json -"
    )
    assert (code, record["runs"]) == (3, 5)
    assert {finding["blame"] for finding in record["findings"]} == {"undecided"}
    assert "where mft-pubsub may fail too" in record["properties"]["delivered"]["why"]


@pytest.mark.parametrize("assertion", ["no_regressions", "holds"])
@pytest.mark.parametrize(("base", "words"), [("holds", "satisfies"), ("undecided", "may fail too")])
def test_the_gate_fails_unless_the_base_fails_too(
    roamcheck, pytestconfig, monkeypatch, assertion, base, words
):
    monkeypatch.setattr(findings, "judge_base", lambda *_: base)
    monkeypatch.setitem(pytestconfig.stash, RESULTS, {})  # whose keys know nothing of that patch
    answer = roamcheck(**LOST, seed=13, examples=1, regressions=True)
    with pytest.raises(pytest.fail.Exception, match=f"base +mft-pubsub {words}"):
        getattr(answer, assertion)()


def test_a_variants_saved_scenario_does_not_pass_in_silence_without_it():
    _, record = run(
        "hunt --protocol mine.py:dropping --brokers 2-8 --property delivered --seed 13 --seeds 1"
        " --regressions --traces saved --json -"
    )
    [finding] = record["findings"]
    check = "check", finding["scenario"], "--property", "delivered"
    unnamed = command(*check)
    assert unnamed.returncode == 3
    assert "only its base" in " ".join((unnamed.stdout + unnamed.stderr).split())
    assert command(*check, "--accept=other-protocol").returncode == 0
    assert command(*check, "--protocol", "mft-pubsub").returncode == 0
    assert command(*check, "--protocol", "mine.py:dropping").returncode == 1

    replay = "replay", finding["trace"], "--protocol", "mine.py:same"
    assert "--steps-only" in command(*replay).stderr


def test_the_gate_passes_an_inherited_failure(roamcheck):
    unused = "unused-function:on_return"  # the one run fails before anyone returns
    answer = roamcheck(**LOST, seed=5, examples=1, regressions=True, accept=unused).no_regressions()
    assert answer.result.inherited_runs == 1
    with pytest.raises(pytest.fail.Exception, match="regressions=True"):
        roamcheck(**LOST, seed=5, examples=1).no_regressions()


@pytest.mark.skipif(not native.is_built(), reason="the ladder needs the extension")
def test_the_ladder_is_left_out_if_the_base_fails_in_it():
    result = hunt(protocol="mine.py:same", brokers="1-2", seconds=4, regressions=True)
    assert (result.exit_code, result.findings) == (0, ())
    assert "scopes are left out" in result.notes[0]


def test_the_rows_of_a_sweep_say_whose_fault_a_finding_is():
    code, _ = run(f"{SWEEP} --protocol mine.py:dropping")
    rows = [row for path in Path("out/jobs").glob("*.parquet") for row in read_rows(path)]
    found = {row["shrunk_seed"]: (row["blame"], row["cause_functions"]) for row in rows}
    assert (code, found[5], found[4]) == (1, ("inherited", []), ("own", ["on_return"]))


@pytest.mark.parametrize(
    ("variant", "code", "blames"),
    [("dropping", 1, {"own"}), ("dropping", 3, {"undecided"}), ("same", 3, set())],
)
def test_a_sweep_shrinks_only_regressions(request, variant, code, blames):
    if "undecided" in blames:
        request.getfixturevalue("undecided_base")
    actual, record = run(f"{SWEEP} --protocol mine.py:{variant} --regressions")
    [hunt] = record["hunts"]
    assert (actual, {finding["blame"] for finding in hunt["findings"]}) == (code, blames)
    assert hunt["inherited"] == hunt["cut_short"] - len(hunt["findings"]) > 0


@pytest.mark.parametrize(
    "line",
    [
        "hunt --brokers 2",
        "hunt figure-1b --protocol mine.py:same",
        "sweep --brokers 2 --master none --out out",
        "sweep figure-1b --protocol mine.py:same --master none --out out",
        "sweep --brokers 2 --pending 1 --protocol mine.py:same --master none --out out",
    ],
)
def test_regressions_need_a_hunt_with_a_base(line):
    process = command(*line.split(), "--regressions")
    assert (process.returncode, process.stderr.count("\n")) == (2, 1)
    assert "--regressions" in process.stderr


def test_python_refuses_regressions_with_a_target():
    with pytest.raises(UsageError, match="and no model"):
        hunt("figure-1b", regressions=True)
