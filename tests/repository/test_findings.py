"""Each row of FINDINGS.md has the status, effect and fix that it states.

The counterexamples of the appendix also execute the lines that they blame.
"""

from __future__ import annotations

import json
import re
import shutil
from itertools import product
from pathlib import Path

import pytest

from roamcheck.spec.readings import READINGS, REPAIRED, Kind
from support.commands import roamcheck
from support.findings import ALWAYS, AS_PRINTED, FINDINGS, KINDEST, UNCLAIMED, Finding, settings_in

ROOT = Path(__file__).parents[2]
COUNTEREXAMPLES = re.findall(
    r"^\| `([\w-]+)` \| `([\w-]+)` \| (?:`(.*)` )?\| (\d+) \| (?:(Alg.*) )?\|$",
    (ROOT / "docs" / "appendix" / "findings.md").read_text(encoding="utf-8"),
    re.MULTILINE,
)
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
# Each changes one of our modelling choices. The fair mixtures already replace `return-to=table`.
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
    """Return whether the kindest reading misses only events whose broker lacked the filter."""
    is_missed = finding.settings["property"] == "delivered"
    return is_missed and not finding.fates(KINDEST, owed=lambda subscriber: subscriber.owed)


every_finding = with_status(ALWAYS, AS_PRINTED, UNCLAIMED)


def test_the_tables_have_the_three_statuses_and_the_mixtures_have_both_hop_tests():
    assert {finding.status for finding in FINDINGS} == {ALWAYS, AS_PRINTED, UNCLAIMED}
    assert {mixture["hop-test"] for mixture in FAIR_MIXTURES} == {"message", "listed"}


@every_finding
def test_the_command_fails_as_written_and_passes_with_its_fix(finding, tmp_path):
    words = finding.command.split()[1:]
    assert roamcheck(*words, cwd=tmp_path).returncode == 1
    assert roamcheck(*words, *finding.fix.split(), cwd=tmp_path).returncode == 0


@every_finding
def test_the_kindest_reading_passes_exactly_the_bugs_of_the_pseudocode_as_printed(finding):
    assert finding.fails(KINDEST) == (finding.status != AS_PRINTED)


def test_the_kindest_reading_leaves_stored_the_event_that_circulated():
    command = "roamcheck check loop-after-hand-over --property delivered --world ideal"
    assert Finding("", "", command, "").fates(KINDEST) == {"Event stored"}


@every_finding
def test_named_fair_readings_remove_the_failure_only_if_the_fix_is_one(finding):
    if finding.is_fixed_by_a_fair_reading:
        assert finding.status == AS_PRINTED
        assert [mixture for mixture in mixtures(Kind.LITERAL) if not finding.fails(mixture)] == []
        assert [each for each in agreeing(settings_in(finding.fix)) if finding.fails(each)] == []
    else:
        assert [mixture for mixture in FAIR_MIXTURES if not finding.fails(mixture)] == []


@with_status(ALWAYS, UNCLAIMED)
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
            assert finding.fates(KINDEST) == {finding.effect}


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
def test_the_kindest_reading_passes_the_overlapping_hand_overs_of_the_rivals_table(tmp_path):
    shutil.copy(KINDEST["protocol"], tmp_path)
    (tmp_path / "kind.py").write_text(
        "import favourable\nfrom roamcheck import pubsub\n"
        "model = pubsub.bundled(favourable.protocol)\n",
        encoding="utf-8",
    )
    sizes = ("topics=a", "kinds=announced-move", "moves=2", "overlap=2", "events=1")
    options = [f"--set={size}" for size in sizes]
    assert roamcheck("check", "kind.py", *options, "--workers=1", cwd=tmp_path).returncode == 0


def test_the_demo_is_a_bug_of_the_pseudocode_as_printed():
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    (demo,) = re.findall(r"^demo:.*\n.*roamcheck check ([\w-]+)", makefile, re.MULTILINE)
    assert {finding.status for finding in FINDINGS if finding.scenario == demo} == {AS_PRINTED}
    assert (ROOT / "docs" / "pictures" / f"{demo}.svg").exists()


def test_the_appendix_lists_counterexamples():
    assert len(COUNTEREXAMPLES) == 20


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
    assert (result["verdict"], result["length"]) == ("violated", int(steps))
    executed = executed_lines(roamcheck("replay", result["trace"], "-v", cwd=tmp_path).stdout)
    assert set(re.findall(r"Alg\. \d+ l\.\d+", blamed)) <= executed
