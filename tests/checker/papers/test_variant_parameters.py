"""`--set` gives values to a variant's function, in every command, and what is stored keeps them."""

import csv
import json
import math
import re
import shlex
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from roamcheck import check, load, replay
from support.commands import roamcheck

SOURCE = """
from roamcheck import Timer, variant
from roamcheck.spec.repaired import mftr_alg2_events as alg2
from roamcheck.spec.rules import Reaction

def waiting(i):
    return [s for s, _ in i.queues]

def expire(i, s, rules):
    for e in i.queue(s):
        i = i.giving_up(e, s)
    return Reaction(i)

def protocol(slots: int = 9, sizes=(1, 2)):
    def retain(i, e, s, z, y, rules):
        i = alg2.retain(i, e, s, z, y, rules)
        return i.with_queue(s, i.queue(s)[:slots])

    return variant("mft-pubsub-r", replace={alg2.retain: retain})

def tagged(tag=None, cap: int = float("inf")):
    return protocol(slots=0)

def lazy():
    return variant("mft-pubsub-r", timers={"expiry": Timer(waiting, expire)}, gives_up=True)

def expiring(ttl=None):
    def is_empty(b1):
        return not b1.queues

    timers = {"expiry": Timer(waiting, expire, lasts=ttl)}
    return variant("mft-pubsub-r", timers=timers, gives_up=True, always=[is_empty])
"""
SCENARIO = str(Path(__file__).parents[3] / "examples" / "variants" / "race.toml")
LOCAL = "--master=none", "--workers=1"
MEASURE = "sweep", "--brokers=3", "--loss=0", "--seeds=5", "--out=out", *LOCAL


@pytest.fixture(autouse=True)
def mine(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(SOURCE)


def cells(*options):
    done = roamcheck(*MEASURE, "--json=-", *options)
    assert done.returncode == 0, done.stderr
    return [cell for line in done.stdout.splitlines() for cell in json.loads(line).get("cells", ())]


def test_python_passes_the_values():
    assert check(SCENARIO, protocol="mine.py").ok
    assert check(SCENARIO, protocol="mine.py", params={"slots": 0})["delivered"].failed


@pytest.mark.parametrize(
    "command",
    [
        ["check", SCENARIO, "--protocol=mine.py"],
        ["check", "mine.py", "--brokers=2", "--kinds=client-move", "--first"],
        ["hunt", "mine.py", "--brokers=2-3", "--seeds=30", "--first", "--workers=1"],
    ],
    ids=["scenario", "scope", "hunt"],
)
def test_a_failure_replays_with_and_without_its_printed_values(command):
    done = roamcheck(*command, "--set=slots=0")
    assert done.returncode == 1, done.stdout + done.stderr
    replay = shlex.split(re.search(r"roamcheck (replay .*?)(?: --open)?\n", done.stdout)[1])
    assert replay[-4:] == ["--protocol", "mine.py", "--set", "slots=0"]
    assert roamcheck(*replay).returncode == roamcheck(*replay[:-2]).returncode == 0


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        ("slot=1", "choose from"),
        ("slots=x", "must be a number"),
        ("slots=1,2", "does not fit"),
        ("unexcused=yes", "must be true or false"),
        ("unexcused=all", "must be true or false"),
    ],
)
def test_a_wrong_value_is_refused(value, reason):
    done = roamcheck("check", SCENARIO, "--protocol=mine.py", f"--set={value}")
    assert (done.returncode, reason in done.stderr) == (2, True), done.stderr


def test_load_takes_the_values():
    assert check(load(SCENARIO, protocol="mine.py", params={"slots": 0}))["delivered"].failed


@pytest.mark.parametrize(
    "value",
    [2, "2", None, "None", True, "true", math.inf, -math.inf, "inf", "a b", (1, "2")],
    ids=repr,
)
def test_a_value_keeps_its_type_in_a_trace_and_in_a_printed_command(value):
    Path("mine.py").write_text(
        SOURCE.replace(
            "    return protocol(slots=0)",
            f"""\
    assert repr(tag) == {repr(value)!r}
    return protocol(slots=0)""",
        )
    )
    result = check(SCENARIO, protocol="mine.py:tagged", params={"tag": value}, first=True)
    [trace, *_] = result.traces.values()
    trace.save("trace.jsonl")
    header = json.loads(Path("trace.jsonl").read_text().splitlines()[0])
    assert header["variant"]["file"] == "mine.py:tagged"
    assert replay("trace.jsonl", protocol="mine.py:tagged").warnings == ()
    done = roamcheck("replay", "trace.jsonl", *result.system.trace_files.replay_options())
    assert (done.returncode, done.stderr) == (0, "")


def test_a_found_scenario_names_its_values():
    options = "--set=tag='2'", "--brokers=2", "--seeds=30", "--first", "--workers=1"
    assert roamcheck("hunt", "--protocol=mine.py:tagged", *options).returncode == 1
    warnings = check(min(Path("roamcheck-traces").glob("*.toml"))).warnings
    command = shlex.split(re.search(r"`roamcheck (.*)`", "".join(warnings))[1])
    assert command[2:] == ["--protocol", "mine.py:tagged", "--set", "tag='2'", "--set", "cap=inf"]


def test_each_of_several_variants_gets_the_values():
    Path("other.py").write_text(SOURCE)
    done = roamcheck("check", SCENARIO, "mine.py", "other.py", "--set=slots=0", "--json=-")
    verdicts = [json.loads(line)["properties"]["delivered"] for line in done.stdout.splitlines()]
    assert [each["verdict"] for each in verdicts] == ["violated"] * 2


@pytest.mark.parametrize(("text", "fails"), [("1", True), ("TRUE", True), ("0", False)])
def test_unexcused_is_read_as_a_boolean(text, fails):
    options = "--protocol=mine.py:lazy", f"--set=unexcused={text}", "--json=-"
    record = json.loads(roamcheck("check", SCENARIO, *options).stdout)
    assert (record["properties"]["delivered"]["verdict"] == "violated") == fails


def test_a_sweep_tells_a_number_from_a_string():
    options = "--protocol=mine.py:tagged", "--set=tag=2,'2'", "--out=out", *LOCAL
    assert roamcheck("sweep", SCENARIO, *options).returncode == 1
    rows = pq.read_table("out/jobs")["params"].to_pylist()
    assert {dict(each)["tag"] for each in rows} == {"2", "'2'"}
    printed = roamcheck("report", "out", "--traces=saved").stdout
    commands = [
        shlex.split(each)
        for each in re.findall(r"roamcheck (replay saved.*?)(?: --open)?\n", printed)
    ]
    assert commands
    assert all("--set" in each and roamcheck(*each).returncode == 0 for each in commands)


def test_a_parameter_is_an_axis_and_a_protocol_without_it_the_baseline():
    protocols = "mft-pubsub-r", "mine.py:expiring", "mine.py"
    base, other, none, many = cells(*(f"--protocol={p}" for p in protocols), "--set=slots=0,9")
    assert [each["params"] for each in (base, other, none)] == [{}, {}, {"slots": "0"}]
    assert none["delivered"] < many["delivered"] == base["delivered"] == base["wanted"]
    assert roamcheck("report", "out", "--figures=fig").returncode == 0
    rows = csv.DictReader(Path("fig/delivery.csv").read_text("utf-8-sig").splitlines())
    assert [row["slots"] for row in rows] == ["", "", "0", "9"]
    assert ">slots<" in Path("fig/delivery.svg").read_text("utf-8")


def test_a_hunts_figure_has_the_parameter_as_its_axis():
    hunts = "--protocol=mine.py", "--set=slots=0,1", "--brokers=2", "--seeds=6", "--out=out"
    assert roamcheck("sweep", *hunts, *LOCAL).returncode == 1
    done = roamcheck("report", "out", "--figures=fig", "--model=mine.py", "--html=report.html")
    assert done.returncode == 1, done.stderr
    assert ">slots<" in Path("fig/failures.svg").read_text("utf-8")


def test_a_measurement_keeps_to_a_lifetime_and_counts_what_is_given_up():
    short, long = cells("--protocol=mine.py:expiring", "--set=ttl=0,99")
    assert (long["delivered"], long["given_up"]) == (long["wanted"], 0)
    assert short["wanted"] - short["delivered"] == short["given_up"] > 0
    assert short["delay"] == 0 < long["delay"]
    assert long["longest_queue"] > 0 < long["failed_own"]["is_empty"]


def test_rows_record_a_drawn_lifetime():
    cells("--protocol=mine.py:expiring")
    drawn = [dict(each)["expiry"] for each in pq.read_table("out/jobs")["lifetimes"].to_pylist()]
    assert len({*drawn}) > 1
    assert {*drawn} <= {0, 1, 2, 4, 8, 16}


def test_a_comparison_counts_what_is_given_up_and_its_trace_replays():
    options = "--set=ttl=1", f"--scenarios={SCENARIO}", "--seeds=10", "--brokers=2", "--out=out"
    done = roamcheck("compare", "mine.py:expiring", *options, "--master=none")
    assert done.returncode == 1, done.stdout + done.stderr
    replay = shlex.split(re.search(r"roamcheck (replay .*)", done.stdout)[1])
    shown = roamcheck(*replay, "--to=steps")
    assert (shown.returncode, "gives up" in shown.stdout) == (0, True), shown.stdout


@pytest.mark.parametrize(
    "options", [[SCENARIO], ["--brokers=2", "--seeds=3"]], ids=["check", "hunt"]
)
def test_a_sweep_that_passes_says_that_events_may_be_given_up(options):
    Path("mine.py").write_text(SOURCE.replace(", always=[is_empty]", ""))
    done = roamcheck("sweep", *options, "--protocol=mine.py:expiring", "--out=out", *LOCAL)
    assert "may be given up" in done.stdout.partition("PASSED")[2], done.stdout + done.stderr
