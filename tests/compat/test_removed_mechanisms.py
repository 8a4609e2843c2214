"""The readings that take a mechanism out of the repair, which stored traces use."""

import json
from dataclasses import replace

import pytest

from roamcheck import load
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.stored.removed_mechanisms import EDITS
from roamcheck.model.papers.scenario import to_toml
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck as run

# Reading, scenario, and a counterexample length that commit e5db5db reports.
REMOVED_READINGS = [
    ("pub-targets", "broker-moves-under-shared-filter", "no-duplicate", 9),
    ("home-refuses", "client-there-and-back-instant", "routing-converged", 5),
    ("home-answers", "client-there-and-back-instant", "routing-converged", 5),
    ("fallen-is-lost", "crash-then-reached-again", "eventual-quiescence", 6),
    ("greet-first", "three-trees-two-merges", "routing-converged", 10),
    ("lost-in-o", "merge-from-below", "routing-converged", 4),
    ("o-to-host", "free-star", "routing-converged", 2),
    ("host-claims", "free-merge", "routing-converged", 2),
    ("joiner-ignores", "subscribe-here-then-there", "eventual-quiescence", 11),
    ("host-accepts", "late-joiner", "routing-converged", 12),
    ("bmig-notes", "migrate-to-strangers", "eventual-quiescence", 7),
    ("reroot-is-nothing", "merge-below-a-crash", "eventual-quiescence", 8),
    ("hop-outlives-filters", "event-returns-after-unsubscribe", "no-stranded-event", 6),
    ("base-number", "filters-change-twice", "routing-converged", 8),
    ("second-filters", "gives-up-while-away", "routing-converged", 11),
    ("bmig-numbers", "merge-at-leaders", "routing-converged", 4),
    ("return-routed", "loss-detected", "no-stranded-event", 3),
    ("flush-at-turn", "publish-while-cut", "no-stranded-event", 4),
]


def stored(name, readings, folder):
    """Return a file with the bundled scenario `name`, and these readings besides its own."""
    scenario = load_scenario(name)
    path = folder / "stored.toml"
    scenario = replace(scenario, readings=(*scenario.readings, *readings.items()), expect=())
    path.write_text(to_toml(scenario), encoding="utf-8")
    return path


@pytest.mark.parametrize(("reading", "scenario", "prop", "length"), REMOVED_READINGS)
def test_a_stored_scenario_without_a_mechanism_still_gives_its_counterexample(
    reading, scenario, prop, length, tmp_path
):
    options = f"--protocol mft-pubsub-r --world ideal --property {prop} --first --json -".split()
    path = stored(scenario, {reading: "taken-out"}, tmp_path)
    record = json.loads(run("check", path, "--traces", tmp_path, *options).stdout)
    assert record["readings"].keys() & EDITS.keys() == {reading}
    assert record["properties"][prop]["length"] == length
    assert run("replay", record["properties"][prop]["trace"]).returncode == 0


def test_all_removals_work_together_with_coverage(tmp_path):
    assert EDITS.keys() == {row[0] for row in REMOVED_READINGS}
    path = stored("merge-from-below", dict.fromkeys(EDITS, "taken-out"), tmp_path)
    assert run("check", path, "--protocol=mft-pubsub-r", "--counts", "--json=-").returncode == 1


def test_a_mechanism_that_is_left_in_changes_nothing(tmp_path):
    path = stored("merge-from-below", dict.fromkeys(EDITS, "in"), tmp_path)
    assert load(path).config.readings == load("merge-from-below").config.readings


def test_only_the_repair_can_lose_a_mechanism(tmp_path):
    with pytest.raises(UsageError, match="applies only to mft-pubsub-r"):
        load(stored("merge-from-below", {"lost-in-o": "taken-out"}, tmp_path), protocol="modular")


@pytest.mark.parametrize("value", ["in", "taken-out"])
def test_no_option_takes_these_readings(value):
    done = run("check", "peers-b", "--protocol=mft-pubsub-r", f"--reading=lost-in-o={value}")
    assert done.returncode == 2
    assert "unknown reading" in done.stderr
