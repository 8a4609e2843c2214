"""The readings that take a mechanism out of the repair, which stored traces use."""

import json

import pytest

from roamcheck.checker.papers.coverage.ablations import EDITS
from roamcheck.spec.readings import ABLATIONS
from support.commands import roamcheck as run

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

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


@pytest.mark.parametrize(("reading", "scenario", "prop", "length"), REMOVED_READINGS)
def test_deprecated_option_that_disables_a_protocol_fix_still_gives_its_counterexample(
    reading, scenario, prop, length, tmp_path
):
    options = f"--protocol mft-pubsub-r --world ideal --property {prop} --first --json -".split()
    checked = run(
        "check", scenario, "--reading", f"{reading}=taken-out", "--traces", tmp_path, *options
    )
    record = json.loads(checked.stdout)
    assert record["readings"][reading] == "taken-out"
    assert record["properties"][prop]["length"] == length
    assert run("replay", record["properties"][prop]["trace"]).returncode == 0


def test_deprecated_options_that_disable_protocol_fixes_work_together_with_coverage():
    assert EDITS.keys() == ABLATIONS.keys() == {row[0] for row in REMOVED_READINGS}
    readings = [f"--reading={name}=taken-out" for name in ABLATIONS]
    options = ["--protocol=mft-pubsub-r", "--counts", "--json=-"]
    assert run("check", "merge-from-below", *readings, *options).returncode == 1


@pytest.mark.parametrize("reading", ["reroot-is-nothing", "home-answers"])
def test_disabling_a_protocol_fix_breaks_the_inductive_proof(reading):
    options = [
        "--property=arrow",
        "--readings=printed",
        f"--reading={reading}=taken-out",
        "--json=-",
    ]
    assert json.loads(run("prove", "mft-pubsub-r", *options).stdout)["verdict"] != "proved"
