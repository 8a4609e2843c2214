"""No value is dropped in silence, and a variant or a scenario works in the place of a model."""

import json
from pathlib import Path

import pytest

from roamcheck.checker import loader
from support.commands import roamcheck

BOTH = "--protocol mft-pubsub --protocol mft-pubsub-r"
REPAIR = "--brokers 2 --protocol mft-pubsub-r"
SWEEP = "--master none --out out.d"
VARIANT = """
from roamcheck import variant
from roamcheck.spec.messages import Pub
from roamcheck.spec.rules import Reaction

def swallow(i, z, m, rules):
    return Reaction(i)

protocol = variant("mft-pubsub", handlers={Pub: swallow})
"""
NETWORK = """
from roamcheck import Network, Node

class Idle(Node):
    def receive(self, sender, message):
        pass

def network(size=1):
    return Network({f"n{k}": Idle() for k in range(size)})
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(VARIANT)
    (tmp_path / "both.py").write_text(VARIANT + NETWORK)
    (tmp_path / "idle.py").write_text(NETWORK)
    return lambda line: roamcheck(*line.split())


@pytest.mark.parametrize(
    "line",
    [
        f"check client-then-broker --property delivered {BOTH}",
        "check idle.py --set size=2 --set size=1",
        "check idle.py --max-states=9 --max-states 10",
        f"check --enumerate {REPAIR} --brokers 1 --moves 0 --property well-formed",
        f"hunt {REPAIR} --seeds 1 --examples 20 --workers 1",
        f"sweep idle.py --max-states 9 --max-states 10 {SWEEP}",
        f"sweep {REPAIR} --brokers 1 --concurrent-moves 1 --property well-formed {SWEEP}",
    ],
)
def test_a_dropped_value_gets_a_warning_that_fails_strict_mode(run, line):
    strict = run(f"{line} --strict")
    assert "[repeated-option]" in strict.stderr
    assert strict.returncode == 3
    resume = "--resume" if line.startswith("sweep") else ""
    assert run(f"{line} --strict --accept repeated-option {resume}").returncode == 0


def test_a_dropped_value_keeps_the_exit_code_and_does_not_outlast_its_command(run):
    done = run(f"check client-then-broker --property delivered {BOTH} --json -")
    assert (done.returncode, json.loads(done.stdout)["passes_strict"]) == (0, False)
    assert run("check idle.py --strict").returncode == 0


def test_the_options_of_a_subcommand_are_looked_over(run):
    assert "[repeated-option]" in run("scenarios list --json a --json b").stderr


def test_equal_values_and_repeatable_options_get_no_warning(run):
    line = "check client-migration --property delivered --property no-duplicate"
    done = run(f"{line} --max-states 99 --max-states 99 --strict --strict")
    assert "repeated-option" not in done.stderr


@pytest.mark.parametrize(
    "line",
    [
        "check mine.py --brokers 2 --first",
        "check client-migration-publish mine.py:protocol",
        "check both.py:protocol client-migration-publish",
        "hunt mine.py --protocol mine.py --first --workers 1",
        f"sweep mine.py --brokers 2 --seeds 4 --property delivered {SWEEP}",
    ],
)
def test_a_variant_is_taken_in_the_place_of_a_model(run, line):
    done = run(line)
    assert done.returncode == 1, done.stderr
    assert "mft-pubsub+" in done.stdout


def test_a_file_with_a_network_stays_a_model(run):
    assert json.loads(run("check both.py --json -").stdout)["network"] == "network"


@pytest.mark.parametrize("target", ["both.py", "both.py:network"])
def test_a_model_beside_a_variant_is_imported_only_by_its_command(run, monkeypatch, target):
    monkeypatch.setattr(loader, "load_factory", lambda *_: pytest.fail("imported"))
    assert not loader.is_variant(target)


@pytest.mark.parametrize(
    "source",
    [
        VARIANT + "# Network(...) is not needed here\n",
        '"""It needs no Network(...)."""' + VARIANT,
        "'''It's no Network(...).'''" + VARIANT,
        VARIANT + 'NOTE = "a \\"Network(...)\\" is not needed"\n',
        VARIANT.replace("protocol = variant", "MARK = '#'; protocol = variant"),
        VARIANT.replace("import variant", "import variant as changed").replace(
            "protocol = variant", "mine = changed"
        ),
    ],
    ids=["comment", "docstring", "single-quotes", "string", "hash-in-string", "alias"],
)
def test_a_variant_is_known_however_its_file_makes_it(run, source):
    Path("other.py").write_text(source)
    assert run("check client-migration-publish other.py").returncode == 1


def test_a_variant_alone_is_refused_with_what_it_lacks(run):
    done = run("check mine.py")
    assert (done.returncode, "--brokers 2" in done.stderr) == (2, True)


def test_a_hunt_of_a_scenario_finds_what_a_search_finds(run):
    lines = (f"{verb} client-then-broker --seeds 20 --json -" for verb in ("hunt", "search"))
    hunted, searched = (json.loads(run(line).stdout)["properties"] for line in lines)
    assert hunted["delivered"]["verdict"] == "violated"
    assert hunted == searched
