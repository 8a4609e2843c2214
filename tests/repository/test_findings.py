"""Each finding in FINDINGS.md and docs/findings/protocols.md has its status, effect and fix.

The counterexamples also execute the lines that their explanations blame.
"""

from __future__ import annotations

import json
import re
import shlex
import shutil
import subprocess
import sys
from collections import defaultdict
from itertools import product
from pathlib import Path

import pytest

from roamcheck.checker.sweeps.stores.parquet import read_rows
from roamcheck.spec.readings import READINGS, REPAIRED, Kind
from support.commands import roamcheck
from support.figures import follow
from support.findings import (
    AS_PRINTED,
    FAVOURABLE,
    FINDINGS,
    UNCLAIMED,
    WITH_THE_PROSE,
    Finding,
    settings_in,
)

ROOT = Path(__file__).parents[2]
FRONT_PAGE = (ROOT / "FINDINGS.md").read_text(encoding="utf-8")
SEMANTICS = (ROOT / "docs" / "semantics.md").read_text(encoding="utf-8")
# The rows of FINDINGS.md, as what becomes of the event and the command.
HEADLINES = re.findall(r"^\| \d\. .* \| (.*) \| `(.*)` \|$", FRONT_PAGE, re.MULTILINE)
EFFECT_OF_FATE = {
    "Dropped": "Event dropped",
    "Stored": "Event stored",
    "Passed back and forth": "Event circulates forever",
}
# The other meanings of > in Algorithm 7, line 48, between the timestamps `new` and `own`.
OTHER_ORDERS = {"number": "new.t > own.t", "pair": "(new.t, new.h) > (own.t, own.h)"}
OTHER_ORDER = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg7_consistency as alg7
from roamcheck.spec.rules import Reaction

def on_bsub(i, z, m, rules):
    new, own = m.stamp, i.stamp(m.subscriber)
    if not {is_greater}:
        return Reaction(i)
    # Forget the timestamp, so that the original's own test of line 48 lets the message pass.
    return alg7.on_bsub(i.with_stamp(m.subscriber, 0, 0), z, m, rules)

protocol = variant("mft-pubsub", replace={{alg7.on_bsub: on_bsub}})
"""
# Scenario, property, options, steps, and the lines of TR19 that docs/findings/protocols.md blames.
COUNTEREXAMPLES = [
    ("stale-distance", "delivered", "--reading hop-test=listed", 12, "Alg. 6 l.28, Alg. 1 l.19"),
    ("merge-erases-filter", "delivered", "", 14, "Alg. 7 l.48, Alg. 7 l.49"),
    ("broker-migration-far", "no-routing-loop", "", 8, "Alg. 6 l.28, Alg. 7 l.48"),
    ("child-above-parent", "no-routing-loop", "", 4, "Alg. 6 l.23, Alg. 6 l.27"),
    ("client-then-broker", "routing-converged", "", 10, "Alg. 6 l.33, Alg. 7 l.57, Alg. 7 l.53"),
    ("client-there-and-back", "routing-converged", "", 8, "Alg. 4 l.13, Alg. 4 l.20"),
    ("overlap-queue", "no-duplicate", "", 9, "Alg. 1 l.19, Alg. 2 l.37"),
    ("broker-moves-under-shared-filter", "no-duplicate", "--readings amended", 9, "Alg. 1 l.20"),
    ("loss-silent-control", "routing-converged", "", 2, ""),
    ("broker-migration-publish", "delivered", "--world real", 7, "Alg. 1 l.20, Alg. 6 l.27"),
    ("restless-ring", "settles", "--protocol none", 3, ""),
    ("restless-ring", "no-routing-loop", "", 8, "Alg. 6 l.23, Alg. 6 l.27"),
    ("broken-ring", "no-routing-loop", "", 8, "Alg. 6 l.23, Alg. 6 l.27"),
    ("blinking-link", "routing-converged", "--protocol mft-pubsub-r", 4, ""),
    ("late-heartbeat", "no-hop-cycle", "", 11, ""),
    ("two-late-heartbeats", "no-hop-cycle", "", 14, ""),
    ("forgetful-broker", "no-hop-cycle", "", 8, ""),
    (
        "client-migration-publish",
        "delivered",
        "--protocol phoenix --reading replay=unwanted",
        9,
        "Alg. 1 l.19",
    ),
    (
        "overlap-queue",
        "no-replay",
        "--protocol phoenix --reading replay=unwanted",
        6,
        "Alg. 1 l.20",
    ),
    (
        "subscribe-then-unsubscribe",
        "same-matching",
        "--protocol phoenix --reading matching=first-broker",
        6,
        "Alg. 1 l.9",
    ),
]
PROPERTY_OF_EFFECT = {
    "Event dropped": "delivered",
    "Event stored": "delivered",
    "Event circulates forever": "eventual-quiescence",
    "Wrong route": "no-routing-loop",
    "Missing filter": "routing-converged",
    "Duplicate": "no-duplicate",
}
APPLICABLE = {each.name: each for each in READINGS if each.applies_to("mft-pubsub", False)}


def values_of(reading, *kinds):
    return [value for value in reading.values if reading.kind(value) in kinds]


def combinations(values):
    return [dict(zip(values, chosen, strict=True)) for chosen in product(*values.values())]


def mixtures(*kinds):
    """Return every way to give each reading one of its values of these kinds, if it has any."""
    values = {name: values_of(reading, *kinds) for name, reading in APPLICABLE.items()}
    return combinations({name: each for name, each in values.items() if each})


FAIR_MIXTURES = mixtures(Kind.LITERAL, Kind.FAIR)
SINGLE_FIXES = [
    {name: value} for name, reading in APPLICABLE.items() for value in values_of(reading, Kind.FIX)
]
INSTANT_CLIENTS = {"assumptions": {"client-links": "instant"}}
# Each changes one of our modelling choices.
OTHER_CHOICES = [
    *(
        {name: value}
        for name, reading in APPLICABLE.items()
        for value in values_of(reading, Kind.CHOICE)
        if value != reading.printed
    ),
    INSTANT_CLIENTS,
]


def agreeing(settings):
    """Return the fair mixtures that keep the readings in `settings`."""
    kept = {name: value for name, value in settings.items() if name in APPLICABLE}
    return [mixture for mixture in FAIR_MIXTURES if kept.items() <= mixture.items()]


def with_status(*statuses):
    rows = [finding for finding in FINDINGS if finding.status in statuses]
    return pytest.mark.parametrize("finding", rows, ids=str)


def needs_a_rest(finding):
    """Return whether favourable.py misses only events whose broker lacked the filter."""
    is_missed = finding.settings["property"] == "delivered"
    return is_missed and not finding.fates(FAVOURABLE, owed=lambda subscriber: subscriber.owed)


every_finding = with_status(WITH_THE_PROSE, AS_PRINTED, UNCLAIMED)


def headline(number):
    """Return the row of protocols.md that has the command of this row of FINDINGS.md."""
    _, command = HEADLINES[number - 1]
    (finding,) = [each for each in FINDINGS if each.command == command]
    return finding


def test_the_front_page_is_short_and_has_no_percentage():
    assert len(FRONT_PAGE.split()) <= 700
    assert not re.search(r"%|per ?cent", FRONT_PAGE, re.IGNORECASE)


def test_no_row_escapes_these_tests():
    assert (len(HEADLINES), len(FINDINGS)) == (4, 13)
    assert FRONT_PAGE.count("`roamcheck ") == 4


@pytest.mark.parametrize("number", [1, 2, 3, 4])
def test_a_row_of_the_front_page_is_a_row_of_the_manual_that_the_repair_passes(number, tmp_path):
    fate, command = HEADLINES[number - 1]
    assert headline(number).effect == EFFECT_OF_FATE[fate]
    assert headline(number).status == (WITH_THE_PROSE if number == 4 else AS_PRINTED)
    assert roamcheck(*command.split()[1:], "--protocol", REPAIRED, cwd=tmp_path).returncode == 0


def test_the_second_row_describes_the_moves_that_its_command_prints(tmp_path):
    assert "A client leaves a broker, which moves away and back" in FRONT_PAGE
    output = roamcheck(*HEADLINES[1][1].split()[1:], cwd=tmp_path).stdout
    moves = re.findall(r"(?m)^\W*\d+  (\w+ (?:detaches|migrates) from \w+(?: to \w+)?)", output)
    assert moves == [
        "s1 detaches from b3",
        "b3 migrates from b1 to b2",
        "b3 migrates from b2 to b1",
    ]


def assert_each_hop_test_fails_its_row(changes):
    far, stale = headline(3), headline(4)
    assert far.fails(changes | {"hop-test": "message"})
    assert not far.fails(changes | {"hop-test": "listed"})
    assert stale.fails(changes | {"hop-test": "listed"})


def test_the_hop_test_fails_either_way():
    assert_each_hop_test_fails_its_row({})


@pytest.fixture(params=OTHER_ORDERS)
def other_order(request, tmp_path):
    """Return the path of a variant with another meaning of > in Algorithm 7, line 48."""
    path = tmp_path / f"by_{request.param}.py"
    path.write_text(OTHER_ORDER.format(is_greater=OTHER_ORDERS[request.param]), encoding="utf-8")
    return str(path)


def test_another_order_of_timestamps_saves_stale_distance_but_no_hop_test(other_order):
    printed = {"protocol": other_order, "hop-test": "message"}
    assert not headline(4).fails(printed)
    routes = headline(4).command.replace("delivered", "routing-converged")
    assert Finding("", "", routes, "").fails(printed)
    assert_each_hop_test_fails_its_row({"protocol": other_order})


def test_another_order_of_timestamps_contradicts_figure_4(other_order):
    with pytest.raises(AssertionError, match="'b5', 'b2', Bsub"):
        follow("figure-4", protocol=other_order)


def test_only_resending_removes_the_failures_of_returned_events(tmp_path):
    lines = Path(FAVOURABLE["protocol"]).read_text(encoding="utf-8").splitlines(keepends=True)
    stores = tmp_path / "stores.py"
    stores.write_text("".join(each for each in lines if "returns.on_return:" not in each), "utf-8")
    rows = [finding for finding in FINDINGS if finding.status == AS_PRINTED]
    assert [row for row in rows if row.fails({"protocol": str(stores)})] == rows[-2:]


@pytest.mark.parametrize("number", [1, 3, 4])
def test_no_drop_tells_a_dropped_event_from_a_stored_one(number):
    fate, command = HEADLINES[number - 1]
    row = Finding("", "", command.replace("delivered", "no_drop"), "")
    protocol = str(ROOT / "examples" / "variants" / "no_drop.py")
    assert row.fails({"protocol": protocol}) == (fate == "Dropped")


def test_the_page_on_the_prose_agrees_with_the_kinds_of_the_readings():
    def kinds_in(text):
        named = re.findall(r"(?m)^\|[^|]*`([\w-]+)=([\w-]+)`", text)
        return {name: APPLICABLE[name].kind(value) for name, value in named}

    (section,) = [each for each in SEMANTICS.split("\n## ") if "We found no support" in each]
    supported, unsupported = map(kinds_in, section.split("We found no support"))
    assert supported.pop("on-return") == Kind.FIX  # as its row says
    assert set(supported.values()) == {Kind.FAIR}
    assert set(unsupported.values()) == {Kind.FIX}


def test_the_tables_have_the_three_statuses_and_the_mixtures_have_both_hop_tests():
    assert {finding.status for finding in FINDINGS} == {WITH_THE_PROSE, AS_PRINTED, UNCLAIMED}
    assert {mixture["hop-test"] for mixture in FAIR_MIXTURES} == {"message", "listed"}


@every_finding
def test_the_command_fails_as_written_and_passes_with_its_fix(finding, tmp_path):
    words = finding.command.split()[1:]
    assert roamcheck(*words, cwd=tmp_path).returncode == 1
    if "hop-test=" in finding.fix:  # a reading takes only one value
        words = finding.command.replace("--reading hop-test=listed", "").split()[1:]
    assert roamcheck(*words, *finding.fix.split(), cwd=tmp_path).returncode == 0


@every_finding
def test_favourable_passes_exactly_the_bugs_of_the_pseudocode_as_printed(finding):
    assert finding.fails(FAVOURABLE) == (finding.status != AS_PRINTED)


def test_favourable_leaves_stored_the_event_that_circulated():
    command = "roamcheck check loop-after-hand-over --property delivered --world ideal"
    assert Finding("", "", command, "").fates(FAVOURABLE) == {"Event stored"}


@every_finding
def test_named_fair_readings_remove_the_failure_only_if_the_fix_is_one(finding):
    if finding.is_fixed_by_a_fair_reading:
        assert finding.status == AS_PRINTED
        assert [mixture for mixture in mixtures(Kind.LITERAL) if not finding.fails(mixture)] == []
        assert [each for each in agreeing(settings_in(finding.fix)) if finding.fails(each)] == []
    else:
        assert [mixture for mixture in FAIR_MIXTURES if not finding.fails(mixture)] == []


@with_status(WITH_THE_PROSE, UNCLAIMED)
def test_exactly_duplicates_silent_losses_and_unknown_subscribers_are_outside_the_claims(finding):
    is_silent = finding.system({}).config.layout().assume.radio == "silent"
    is_excused = is_silent or finding.effect == "Duplicate" or needs_a_rest(finding)
    assert (finding.status == UNCLAIMED) == is_excused


@every_finding
def test_no_modelling_choice_of_ours_causes_the_failure(finding):
    # The exception is a race with a subscriber's SUB, as docs/findings/protocols.md says.
    exceptions = [INSTANT_CLIENTS] if finding.scenario == "merge-erases-filter" else []
    assert [choices for choices in OTHER_CHOICES if not finding.fails(choices)] == exceptions
    # What fails in the ideal world also fails in the real one (tests/agreement/test_table.py).
    # Only a row that needs a late detection may leave out the most favourable network.
    assert finding.fails({"world": "ideal"}) == ("world" in finding.settings)


@every_finding
def test_the_effect_is_what_happens_to_the_event(finding):
    assert PROPERTY_OF_EFFECT[finding.effect] == finding.settings["property"]
    if finding.settings["property"] == "delivered":
        is_literal = finding.is_fixed_by_a_fair_reading
        failing = mixtures(Kind.LITERAL) if is_literal else agreeing(finding.settings)
        for changes in ({}, *failing):
            fates = finding.fates(changes)
            # A bug of the pseudocode may strike in other runs of a scenario outside the claims.
            others = fates if finding.status == UNCLAIMED else set()
            assert fates == {finding.effect, *others}, changes
        if finding.status != AS_PRINTED:
            assert finding.fates(FAVOURABLE) == {finding.effect}


@every_finding
def test_no_smaller_fix_passes(finding):
    fix = settings_in(finding.fix)
    if fix.get("protocol") != REPAIRED:
        assert len(fix) == 1
        return
    assert finding.fails({"readings": "amended"})
    assert [single for single in SINGLE_FIXES if not finding.fails(single)] == []
    if len(fix) > 1:
        assert len(fix) == 2
        assert finding.fails({"protocol": REPAIRED})


def test_one_mixture_removes_the_loop_that_needs_no_move_of_a_client():
    """That is why the loop has no row, as docs/findings/protocols.md says."""
    command = "roamcheck check hunt-child-above-parent --property eventual-quiescence --world ideal"
    loop = Finding("", "", command, "")
    values = {"hop-test": ("message", "listed"), "children": ("all-but-old", "neither-old-nor-new")}
    passing = [mixture for mixture in combinations(values) if not loop.fails(mixture)]
    assert passing == [{"hop-test": "message", "children": "neither-old-nor-new"}]


@pytest.mark.slow
@pytest.mark.parametrize("case", ["announced", "silent", "overlapping", "migration", "partition"])
def test_the_repair_has_no_lead_over_favourable_in_the_rivals_table(case, tmp_path):
    shutil.copytree(ROOT / "examples" / "rivals", tmp_path, dirs_exist_ok=True)
    shutil.copy(FAVOURABLE["protocol"], tmp_path)
    (tmp_path / "prose.py").write_text(
        "import favourable, table\nfrom roamcheck import pubsub\n"
        "model = table.row(pubsub.bundled(favourable.protocol))\n",
        encoding="utf-8",
    )
    command = f"check prose.py:model --set case={case} --workers 1 --json -"
    result = json.loads(roamcheck(*command.split(), cwd=tmp_path).stdout)
    verdicts = {name: each["verdict"] for name, each in result["properties"].items()}
    assert verdicts["no_loss"] == "holds"
    assert "unknown" not in verdicts.values()
    # These are the repair's cells: "ok" if hand-overs overlap, and otherwise "reordered".
    violated = [name for name, verdict in verdicts.items() if verdict == "violated"]
    assert violated == ([] if case == "overlapping" else ["in_order"])


@pytest.mark.slow
def test_the_manual_counts_the_failures_of_all_scenarios_with_two_moves(tmp_path):
    section = SEMANTICS.partition("\n## All scenarios with two moves\n")[2].partition("\n## ")[0]
    (commands,) = re.findall(r"```console\n(.*?)```", section, re.DOTALL)
    script = f'roamcheck() {{ {shlex.quote(sys.executable)} -m roamcheck "$@"; }}\n'
    script += re.sub(r"(?m)^\$ ", "", commands)
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    subprocess.run(["bash", "-c", script], cwd=tmp_path, capture_output=True, check=False)

    outcomes = defaultdict(dict)
    for path in tmp_path.glob("*.d/jobs/*.parquet"):
        for row in read_rows(path):
            outcomes[row["protocol"]][row["scenario"]] = row["outcome"]
    assert [len(each) for each in outcomes.values()] == [492] * 5
    failing = {
        protocol: {scenario for scenario in each if each[scenario] == "violated"}
        for protocol, each in outcomes.items()
    }
    printed, dropping = failing["mft-pubsub"], failing["mft-pubsub+no_drop"]
    resending = failing["mft-pubsub+favourable"]
    rows = [printed, dropping, printed - dropping, failing["mft-pubsub+stores"], resending]
    counts = [len(row) for row in (*rows, failing[REPAIRED])]
    assert counts == [int(cell) for cell in re.findall(r"(?m)\| (\d+) \|$", section)]
    assert dropping <= printed
    assert len(resending - printed) == 6


def test_the_demo_is_a_bug_of_the_pseudocode_as_printed():
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    (demo,) = re.findall(r"^demo:.*\n.*roamcheck check ([\w-]+)", makefile, re.MULTILINE)
    assert {finding.status for finding in FINDINGS if finding.scenario == demo} == {AS_PRINTED}
    assert (ROOT / "docs" / "pictures" / f"{demo}.svg").exists()


def executed_lines(replay_output: str) -> set[str]:
    """Return the papers' lines that a verbose replay names, each in the form "Alg. 6 l.28"."""
    lines = set()
    rows = " ".join(re.findall(r"^ +runs (.*(?:\n {10}.*)*)", replay_output, re.M))
    for algorithm, ranges in re.findall(r"(Alg\. \d+) l\.([\d–, ]+)", " ".join(rows.split())):
        for first, last in re.findall(r"(\d+)(?:–(\d+))?", ranges):
            lines |= {f"{algorithm} l.{n}" for n in range(int(first), int(last or first) + 1)}
    return lines


@pytest.mark.parametrize(("scenario", "name", "options", "steps", "blamed"), COUNTEREXAMPLES)
def test_a_counterexample_has_the_listed_length_and_executes_the_blamed_lines(
    scenario, name, options, steps, blamed, tmp_path, monkeypatch
):
    monkeypatch.setenv("COLUMNS", "80")
    world = "" if "--world" in options else "--world ideal"
    command = f"check {scenario} --property {name} {world} {options} --traces . --json -"
    result = json.loads(roamcheck(*command.split(), cwd=tmp_path).stdout)["properties"][name]
    assert (result["verdict"], result["length"]) == ("violated", steps)
    executed = executed_lines(roamcheck("replay", result["trace"], "-v", cwd=tmp_path).stdout)
    assert set(re.findall(r"Alg\. \d+ l\.\d+", blamed)) <= executed
