"""Hunts from the command line, the API and pytest."""

import gc
import json
from itertools import count, islice
from pathlib import Path
from textwrap import indent

import pytest

from roamcheck import UsageError, check, hunt, load, replay
from roamcheck.checker.hunts import search as hunting
from roamcheck.checker.papers.families import findings
from roamcheck.checker.papers.families.runs import BrokerRun
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.scenario_hunter import ScenarioHunter
from roamcheck.checker.papers.hunts.search import HuntSearch
from roamcheck.nodes.errors import ReplayMismatch
from support.commands import briefly, press_ctrl_c
from support.commands import roamcheck as command
from support.endings import suggested
from support.garbage import collect_garbage

REPAIR = {"protocol": "mft-pubsub-r", "brokers": 2, "moves": 3}
LOSES_A_FAILURE = 7  # of 2–8 brokers: it has two failures with different causes
VARIANT = """
import random, time
from roamcheck import variant
from roamcheck.spec.messages import SubSince, Turn
from roamcheck.spec.repaired import mftr_alg1_turns, mftr_alg2_events, mftr_alg3_filters

calls = []

def changed({parameters}):
{body}
    return {function}({parameters})

protocol = variant("mft-pubsub-r", replace={{{function}: changed}})
"""
SHORT_QUEUE = "if len(i.queue(s)) >= 3: return i"
CUT_TURN = """
for k, (s, t) in enumerate(m.turned):
    if i.is_home(s) and t <= i.arrival(s):
        m = Turn(m.turned[: k + 1])
        break
"""
SKIP_GAP = """
s = m.subscriber
if isinstance(m, SubSince) and m.filter in i.filters(s) and m.base > i.number(s):
    i = i.with_stamp(s, m.base)
"""


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_variant(body, function="mftr_alg2_events.retain", parameters="i, e, s, z, y, rules"):
    text = VARIANT.format(body=indent(body, "    "), function=function, parameters=parameters)
    Path("mine.py").write_text(text)


def hunted(options):
    """Return the process and its JSON."""
    brokers = [] if "--brokers" in options else ["--brokers=2-4"]
    process = command("hunt", *brokers, "--json=out.json", "-v", *options.split())
    return process, json.loads(Path("out.json").read_text())


def printed_commands(process):
    return [words[1:] for words in suggested(process.stdout).values()]


@pytest.mark.parametrize(
    "change",
    [
        pytest.param([SHORT_QUEUE], id="short queue"),
        pytest.param([CUT_TURN, "mftr_alg1_turns.on_turn", "i, z, m, rules"], id="cut turn"),
        pytest.param(
            [SKIP_GAP, "mftr_alg3_filters.on_change", "i, z, m, rules"],
            id="skip gap",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_a_hunt_finds_a_faulty_variant_unaided(change):
    write_variant(*change)
    result = hunt(protocol="mine.py", brokers="2-6", examples=20_000, first=True)
    [finding] = result.findings
    result.assert_violated(finding.name)
    assert len(finding.scenario.brokers) <= 6
    assert not check(load(finding.scenario), max_states=5_000)[finding.name].failed


@pytest.mark.parametrize(
    ("options", "body", "codes"),
    [
        ("", "", {"replay": 0, "check": 1}),
        ("--protocol mine.py --world ideal", "return i", {"replay": 0, "check": 1}),
        ("--protocol mine.py", "raise KeyError(s)", {"replay": 0, "check": 1}),
        # The hunt is offered with acknowledged links, and then finds nothing.
        ("--protocol mft-pubsub-r --radio silent", "", {"replay": 0, "check": 1, "hunt": 0}),
        ("--protocol simple-routing --mutant rp16-1-l2-not-stored", "", {"check": 1}),
    ],
)
def test_the_printed_commands_reproduce_the_failure(options, body, codes):
    write_variant(body)
    process, record = hunted(f"--first {options}")
    [finding] = record["findings"]
    assert process.returncode == 1
    assert record["runs"] == finding["found_in_example"] == finding["seed"] + 1
    printed = printed_commands(process)
    assert {words[0]: command(*briefly(words)).returncode for words in printed} == codes


@pytest.mark.parametrize(
    ("options", "body", "base", "words"),
    [
        ("--protocol mine.py", "return i", "holds", "steps, where mft-pubsub-r satisfies"),
        ("--protocol mine.py --radio silent", "", "fails", ", where mft-pubsub-r fails too"),
        ("--protocol mine.py --radio silent --readings amended", "", "fails", "can hide it\n"),
        ("--protocol mft-pubsub", "", None, " steps\n"),
    ],
)
def test_a_finding_says_whether_the_variant_is_to_blame(options, body, base, words):
    write_variant(body)
    process, record = hunted(f"--first {options}")
    assert [finding["base"] for finding in record["findings"]] == [base]
    assert words in process.stdout
    assert ("inherited ones can hide it" in process.stdout) == (base == "fails")


def test_search_and_sweep_share_the_spellings_of_radio():
    def heading(options):
        process = command("hunt", "--brokers=2", "--seeds=1", "--tell=none", *options.split())
        return process.stdout.partition("each run")[0]

    assert heading("--radio silent:2") == heading("--radio silent --losses 2")
    assert heading("--radio silent:2") != heading("--radio silent")
    assert command("hunt", "--brokers=2", "--radio=silent:2", "--losses=1").returncode == 2
    sweep = "sweep --brokers 2 --seeds 1 --radio silent --master none --out out --json -"
    assert json.loads(command(*sweep.split()).stdout)["hunts"][0]["radio"] == "silent:3"


def test_a_run_counts_against_every_property_that_it_violates():
    process, record = hunted("--brokers 2-6 --seeds 12 --seed 11 --tell all")
    counts = record["failing_runs"]
    assert counts["eventual-delivery"] == counts["delivered"] > 0
    assert counts["routing-converged"] >= counts["no-routing-loop"] > 0
    assert record["shrunk_runs"] == record["cut_short_runs"] < sum(counts.values())
    assert process.stdout.count(": a counterexample, ") == len(record["findings"])
    assert "also violates eventual-delivery" in process.stdout
    for name, entry in record["properties"].items():
        if name in counts:
            assert entry["verdict"] == "violated"
            assert replay(entry["trace"]).property == name
        else:
            cut_short = record["cut_short_runs"]
            assert entry["why"] == f"not violated in 12 runs, {cut_short} cut short by a failure"


def test_a_failure_that_shrinking_loses_is_shrunk_by_itself():
    result = hunt(brokers="2-8", seed=LOSES_A_FAILURE, examples=1)
    assert result.shrunk_runs > result.cut_short_runs == 1
    assert all(result[name].failed and result[name].trace for name in result.failing_runs)


def test_an_endless_run_violates_both_liveness_properties():
    names = ["eventual-quiescence", "eventual-delivery"]
    system = load_hunt(brokers=3, strategy="swarm", properties=names)
    hunter = Hunter(system.hunt)
    seed = next(n for n in count() if any(f.is_suspected for f in hunter.run(n).failures))
    result = HuntSearch(system, seed=seed, examples=1).run()
    assert result.shrunk_runs == 1
    assert all(result[name].failed and result[name].trace.loop_start is not None for name in names)


@pytest.mark.parametrize(
    ("found", "implied"),
    [("delivered", "eventual-delivery"), ("no-routing-loop", "routing-converged")],
)
def test_the_fixture_passes_no_property_that_a_finding_violates(roamcheck, found, implied):
    answer = roamcheck(brokers="2-8", examples=12).violated(found)
    with pytest.raises(pytest.fail.Exception, match=f"{implied} is violated"):
        answer.holds(implied)


def test_a_hunt_overwrites_no_edited_scenario():
    path = Path(hunted("--first")[1]["findings"][0]["scenario"])
    assert hunted("--first")[1]["findings"][0]["scenario"] == str(path)
    path.write_text("# edited")
    [finding] = hunted("--first")[1]["findings"]
    assert path.read_text() == "# edited"
    assert Path(finding["scenario"]).read_text() == finding["toml"]


def test_most_failures_are_only_counted(monkeypatch):
    monkeypatch.setattr(ScenarioHunter, "shrunk_per_kind", 1)
    result = hunt(brokers=3, examples=100, properties="no-routing-loop")
    assert result.shrunk_runs <= 3 < result.failing_runs["no-routing-loop"]
    collect_garbage()
    before = sum(type(value) is BrokerRun for value in gc.get_objects())
    longer = HuntSearch(result.system, examples=200)
    longer.run()
    collect_garbage()
    assert sum(type(value) is BrokerRun for value in gc.get_objects()) <= before + 3


def test_one_run_repeats_the_seed_of_a_finding():
    [found] = hunt(brokers=3, moves=2, seed=5, first=True).findings
    [again] = hunt(brokers=3, moves=2, seed=found.seed, examples=1).findings
    assert again.trace.dumps() == found.trace.dumps()


def test_different_seeds_share_no_later_runs():
    hunts = [[*islice(hunting.seeds_from(seed), 1000)] for seed in range(5)]
    assert hunts[0] == [*range(1000)]
    assert [seeds[0] for seeds in hunts] == [*range(5)]
    assert len({seed for seeds in hunts for seed in seeds[1:]}) == 5 * 999


def test_seconds_alone_lifts_the_limit_on_runs(monkeypatch):
    monkeypatch.setattr(hunting, "DEFAULT_RUNS", 3)
    monkeypatch.setattr(hunting, "monotonic", count().__next__)
    assert hunted("--protocol mft-pubsub-r")[1]["runs"] == 3
    assert hunted("--protocol mft-pubsub-r --moves 10-30 --seconds 50")[1]["runs"] > 3
    assert hunted("--protocol mft-pubsub-r --seconds 50 --seeds 2")[1]["runs"] == 2


def test_only_an_explicit_limit_cuts_a_run_short():
    options = "--protocol mft-pubsub-r --brokers 16 --moves 30 --seeds 5"
    process, record = hunted(options)
    assert process.returncode == 0
    assert record["longest"] > 200
    assert hunted(f"{options} --steps 9")[1]["longest"] == 9


def test_a_finding_is_saved_at_once_and_survives_ctrl_c(monkeypatch):
    run = Hunter.run

    def run_until_saved(self, seed):
        if any(Path().glob("*/*.toml")):
            monkeypatch.setattr(Hunter, "run", run)
            press_ctrl_c()
        return run(self, seed)

    monkeypatch.setattr(Hunter, "run", run_until_saved)
    process, record = hunted("")
    assert process.returncode == 130
    assert "violated with seed" in process.stderr
    assert command("replay", record["findings"][0]["trace"]).returncode == 0


@pytest.mark.parametrize(("interrupts", "status"), [(1, "violated"), (2, "unknown")])
def test_an_interrupt_while_shrinking_keeps_the_failure(monkeypatch, interrupts, status):
    calls = count()
    original = ScenarioHunter.examine

    def examine(*arguments):
        if next(calls) < interrupts:
            raise KeyboardInterrupt
        return original(*arguments)

    monkeypatch.setattr(ScenarioHunter, "examine", examine)
    result = hunt(brokers=3, seed=1)
    [name] = result.failing_runs
    assert (result.exit_code, result[name].status) == (130, status)


def test_a_failure_that_does_not_replay_is_an_error(monkeypatch):
    def disagree(*_):
        raise ReplayMismatch("another state")

    monkeypatch.setattr(findings, "verdict_of", disagree)
    process, record = hunted("--seeds 10")
    assert process.returncode == 4
    assert {finding["verdict"] for finding in record["findings"]} == {"unknown"}


@pytest.mark.parametrize(
    ("body", "culprit"),
    [
        ("calls.append(s)", "calls"),
        ("calls.append(s); return i", "calls"),
        ("time.time()", "time"),
        ("random.random()", "random"),
        ("open('written', 'w').close()", "open()"),
    ],
)
def test_an_impure_variant_is_refused(body, culprit):
    write_variant(body)
    process, record = hunted("--protocol mine.py --seeds 200")
    assert (process.returncode, process.stdout) == (2, "")
    assert culprit in record["error"]
    assert not Path("written").exists()
    assert not any(Path().glob("*/*.toml"))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--brokers 0", "--brokers"),
        ("--brokers 3 --kinds fly", "fly"),
        ("--brokers 3 --mutant absent", "absent"),
        ("--brokers 3 --protocol none", "heartbeat"),
        ("--brokers 3 --protocol simple-routing --property timestamp-bound", "does not apply"),
    ],
)
def test_bad_options_are_refused_in_one_line(options, message):
    process = command("hunt", *options.split())
    assert (process.returncode, process.stderr.count("\n")) == (2, 1)
    assert message in process.stderr


@pytest.mark.parametrize("brokers", ["2-3", (2, 3), range(2, 4)])
def test_the_api_takes_sizes_in_several_forms_and_writes_nothing(brokers):
    bounds = hunt(brokers=brokers, kinds=["migrate"], examples=3).to_json()["hunt"]
    assert (bounds["brokers"], bounds["kinds"]) == ([2, 3], ["migrate"])
    assert [*Path().iterdir()] == []


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *[("brokers", value) for value in (True, "many", [2, 32], (3, 2))],
        *{"kinds": 3, "seed": -1, "examples": 0, "database": "x", "colour": 1}.items(),
        ("target", "peers-b"),
        ("params", {"a": 1}),
    ],
)
def test_the_api_refuses_bad_keywords(name, value):
    with pytest.raises(UsageError, match="no model" if name == "target" else name):
        hunt(**{"brokers": 2, name: value})


@pytest.mark.roamcheck(**REPAIR, examples=5)
def test_the_marker_hunts(roamcheck_answer):
    assert roamcheck_answer.holds().result.stats.examples == 5


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_the_fixture_applies_each_bound(roamcheck):
    for subscribers in (1, 2):  # the second must not come from the cache
        hunted = roamcheck(**REPAIR, subscribers=subscribers, kinds="join", steps=9, examples=2)
        bounds = hunted.result.system.hunt
        assert [*bounds.brokers, *bounds.subscribers, *bounds.moves] == [2, subscribers, 3]
        assert (bounds.kinds, bounds.max_steps) == (("join",), 9)


@pytest.mark.filterwarnings("ignore:.*unfinished-run")
def test_a_failed_assertion_shows_the_scenario(roamcheck, request, monkeypatch):
    monkeypatch.setattr(request.config.option, "roamcheck_traces", "saved")
    monkeypatch.setattr(request.config.option, "verbose", 1)
    for _ in range(2):  # the second time, there is a saved trace
        with pytest.raises(pytest.fail.Exception, match=r"(?s)\[\[moves\]\].*cause .*seed \d+"):
            roamcheck(brokers=3, properties="delivered", first=True).holds("delivered")
    assert command("replay", *Path("saved").glob("*.jsonl")).returncode == 0


@pytest.mark.parametrize("keyword", [{"scenario": "peers-b"}, {"engine": "tabled"}])
def test_the_fixture_refuses_what_contradicts_a_hunt(roamcheck, keyword):
    with pytest.raises(pytest.fail.Exception, match="a hunt"):
        roamcheck(brokers=3, **keyword).holds()
