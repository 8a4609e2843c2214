"""The violation of a property that a user adds to a bundled protocol is not called a regression."""

import re
from pathlib import Path

import pytest

from roamcheck import hunt, variant
from roamcheck.checker.papers.families.causes import TRIGGERS
from roamcheck.checker.sweeps.comparison.result import Change, Comparison
from roamcheck.spec.state import Broker
from support.commands import roamcheck as command

VARIANTS = """
from roamcheck import Link, variant
from roamcheck.spec.state import Broker

def never_alone(b: Broker):
    return len(b.neighbours) > 0

def no_ping_pong(link: Link):
    i, j = link.i, link.j
    return not any(j.me in i.next_hops(s) and i.me in j.next_hops(s) for s in i.known())

protocol = variant("mft-pubsub", always=[never_alone])
at_rest = variant("mft-pubsub", when_quiescent=[no_ping_pong])
"""
REGRESSION = re.compile(r"(?<!--)regression(?!s=)")  # the word, but not the option
SIZES = "--brokers 2 --moves 2 --kinds link-down"


@pytest.fixture(autouse=True)
def beside_variants(tmp_path_factory, monkeypatch):
    monkeypatch.chdir(tmp_path_factory.mktemp("added"))  # a test's own name could have the word
    Path("mine.py").write_text(VARIANTS)


@pytest.mark.parametrize(
    "line",
    [
        f"hunt {SIZES} --seeds 3",
        f"hunt {SIZES} --seeds 3 --regressions",
        "hunt crash-then-reached-again --seeds 3 --property never_alone",
        "check crash-then-reached-again --property never_alone",
        "check --brokers 2 --concurrent-moves 1 --kinds link-down",
    ],
)
def test_a_command_says_that_the_added_property_is_violated(line):
    process = command(*line.split(), "--protocol", "mine.py", "-v")
    assert process.returncode == 1
    assert "never_alone is violated" in process.stdout
    assert not REGRESSION.search(process.stdout + process.stderr)


def test_the_blame_stays_and_notebooks_and_tests_name_no_regression():
    found = hunt(protocol="mine.py", brokers=2, kinds=["link-down"], examples=3, regressions=True)
    assert {finding.blame for finding in found.findings} == {"own"}
    why = found.found.why_regression("never_alone")
    for text in str(found), found._repr_html_(), found.assertion_text({"never_alone": why}):
        assert "never_alone is violated" in text
        assert not REGRESSION.search(text)


def test_the_base_is_not_said_to_lack_a_bundled_property_that_fails_in_the_same_run():
    both = ["no-routing-loop", "no_ping_pong"]
    found = hunt(protocol="mine.py:at_rest", brokers=2, properties=both, first=True).found
    (finding,) = found.findings
    assert (finding.name, finding.also_violates) == ("no_ping_pong", ["no-routing-loop"])
    assert "no such property" in " ".join(found.failure_facts("no_ping_pong"))
    assert "no such property" not in " ".join(found.failure_facts("no-routing-loop"))


def test_a_cause_tells_a_merge_from_a_migration():
    options = {"protocol": "mine.py:at_rest", "properties": ["no_ping_pong"], "first": True}
    (finding,) = hunt(brokers=2, **options).findings
    assert finding.cause.text.endswith("a merge")
    assert "migration" not in finding.cause.text
    assert len({text.split()[-1] for text in TRIGGERS.values()}) == len({*TRIGGERS.values()})


def test_the_fixture_takes_the_variant_that_it_advises(roamcheck):
    def never_alone(b: Broker):
        return len(b.neighbours) > 0

    protocol = variant("mft-pubsub", always=[never_alone])
    roamcheck("crash-then-reached-again", protocol=protocol).violated("never_alone")


@pytest.mark.parametrize(
    ("name", "start"),
    [
        ("never_alone", "your property never_alone is violated in 1 scenario;"),
        ("delivered", "mine"),
    ],
)
def test_a_comparison_names_an_added_property_first(name, start):
    change = Change("figure-1a", False, name, 1, "", "", ())
    assert Comparison("worse", "mft-pubsub", "mine", broken=(change,)).headline.startswith(start)
