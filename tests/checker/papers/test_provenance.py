"""A saved scenario remembers what it failed with."""

import re
import shlex
import tomllib
from pathlib import Path

import pytest
from hypothesis import given, settings

from roamcheck import check
from roamcheck.model.papers.scenario import from_data, to_toml
from roamcheck.strategies import scenarios
from support.commands import roamcheck as command

MUTANT = "tr19-1-l14-no-match"
DEAF = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients
from roamcheck.spec.rules import Reaction

def on_pub(i, z, m, rules):
    return Reaction(i, ())

deaf = variant("mft-pubsub", replace={alg1_mobile_clients.on_pub: on_pub})
"""
IDLE = """
from roamcheck import variant
from roamcheck.spec.messages import Mig

def on_mig(i, s, m, rules):
    raise AssertionError("no broker moves")

protocol = variant("mft-pubsub-r", handlers={Mig: on_mig})
"""
VARIANT = "--protocol", "it's (my) deaf.py:deaf"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "60")
    Path("it's (my) deaf.py").write_text(DEAF)


def saved(*options):
    hunt = "hunt --brokers 2 --moves 4 --kinds subscribe --first --workers 1"
    command(*hunt.split(), "--traces", "my traces", *options)
    [path] = Path("my traces").glob("*.toml")
    return path


def advice(done):
    [line] = re.findall(r"`roamcheck (check .*)`\s+\[other-protocol\]", done.stdout + done.stderr)
    return shlex.split(line)


@pytest.mark.parametrize("options", [VARIANT, ("--mutant", MUTANT), (*VARIANT, "--mutant", MUTANT)])
def test_the_advice_shows_the_failure_from_any_folder(options):
    path = saved(*options)
    done = command("check", path)
    assert done.returncode == 3
    assert advice(done) == ["check", str(path), *options]
    again = command(*advice(command("check", path.name, cwd=path.parent)), cwd=path.parent)
    assert again.returncode == 1
    assert "other-protocol" not in again.stderr


def test_every_command_warns_without_importing_the_variant():
    path = saved(*VARIANT)
    Path("it's (my) deaf.py").write_text("raise ImportError")
    for words, code in [
        (("hunt", path, "--seeds", 1, "--strategy", "swarm"), 3),
        (("simulate", path, "--seeds", 1), 0),
        (("probability", path, "--loss", 0.1), 1),
        (("sweep", path, "--master", "none", "--out", "out"), 3),
        (("report", "out"), 3),
        (("report", "out", "--no-strict"), 0),
    ]:
        done = command(*words)
        assert (advice(done), done.returncode) == (["check", str(path), *VARIANT], code), words


def test_naming_the_protocol_does_not_hide_a_forgotten_mutant():
    result = check(saved("--mutant", MUTANT), protocol="mft-pubsub")
    assert [each.code for each in result.warnings] == ["other-protocol"]


def test_an_older_scenario_names_no_file():
    path = saved(*VARIANT)
    path.write_text(path.read_text().replace(f" ({VARIANT[1]})", ""))
    [warning] = check(path).warnings
    assert warning.endswith("pass --protocol FILE.py, or protocol= in Python")


@pytest.mark.parametrize(
    ("protocol", "warns"), [(VARIANT[1], True), ("phoenix", True), ("mft-pubsub", False)]
)
def test_drawn_scenario_warns_unless_its_protocol_is_checked(protocol, warns):
    @settings(max_examples=1, derandomize=True, deadline=None)
    @given(scenarios(2, moves=0, protocol=protocol))
    def run(scenario):
        result = check(scenario)
        assert [each.code for each in result.warnings] == ["other-protocol"] * warns
        assert all(shlex.quote(protocol) in each for each in result.warnings)
        assert (result.ok, result.passes_strict) == (not warns, not warns)
        for named in (protocol, "mft-pubsub"):
            assert not check(scenario, protocol=named).warnings

    run()


def test_only_a_drawn_scenario_counts_as_one_example_whatever_its_title():
    Path("idle.py").write_text(IDLE)

    @settings(max_examples=1, derandomize=True, deadline=None)
    @given(scenarios(2, moves=0))
    def run(scenario):
        copy = from_data(tomllib.loads(to_toml(scenario)), "mine.toml")
        assert copy == scenario
        for each, warns in ((scenario, False), (copy, True)):
            result = check(each, protocol="idle.py")
            assert [warning.code for warning in result.warnings] == ["unused-function"] * warns

    run()
