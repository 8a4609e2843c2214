"""A flag's name is refused if its keyword is spelled otherwise. The error names the keyword."""

import inspect

import click
import pytest

import roamcheck as api
from roamcheck import Timing, UsageError
from roamcheck.app.cli.group import commands
from roamcheck.app.testing.fixture import KEYWORDS

MODEL = "client-migration"
OUTPUT = "verbose debug json help_all traces tell open pages counts"
GENERATION = (
    "enumerate components publishers overlapping_filters overlay leaders unordered where at_most"
    " yes"
)
# The flags for which Python has no keyword at all.
ONLY_FLAGS = {
    "check": f"{OUTPUT} {GENERATION} cost",
    "hunt": f"{OUTPUT} loss reach",
    "sweep": f"{OUTPUT} {GENERATION} generate workers",
    "compare": OUTPUT,
    "simulate": f"{OUTPUT} speed log",
    "probability": f"{OUTPUT} at_most plot",
    "validate": f"{OUTPUT} trace",
    "replay": f"{OUTPUT} step interactive to",
    "prove": f"{OUTPUT} property readings reading mutant all_scenarios timeout filters",
}


def other_flags(command, keywords):
    """Return the names of the command's flags that should have a keyword, but are none."""
    options = commands.get_command(click.Context(commands), command).params
    flags = [flag for each in options for flag in (*each.opts, *each.secondary_opts)]
    names = {flag[2:].replace("-", "_") for flag in flags if flag.startswith("--")}
    return sorted(names - {*keywords, *ONLY_FLAGS[command].split()})


@pytest.mark.parametrize("command", ONLY_FLAGS)
def test_each_flag_of_a_command_is_a_keyword_or_leads_to_one(command):
    if command == "sweep":
        pytest.importorskip("pyspark")
    function = getattr(api, command)
    names = other_flags(command, inspect.signature(function).parameters)
    assert names
    for name in names:
        with pytest.raises(UsageError, match=rf"^{command}\(\) takes no {name}; write \w+="):
            function(MODEL, **{name: 1})


@pytest.mark.parametrize("command", ["check", "hunt"])
def test_each_flag_is_a_keyword_of_the_fixture_or_leads_to_one(roamcheck, command):
    for name in other_flags(command, KEYWORDS):
        with pytest.raises(pytest.fail.Exception, match=rf"takes no {name}; write \w+="):
            roamcheck(MODEL, **{name: 1})


@pytest.mark.parametrize(
    ("function", "name", "argument"),
    [
        ("hunt", "seeds", "examples=…"),
        ("simulate", "seeds", "runs=…"),
        ("load", "radio", 'assumptions={"radio": …}'),
        ("load", "set", "params=…"),
        ("start", "in_flight", 'assumptions={"in-flight": …}'),
        ("check", "property", "properties=…"),
        ("check", "no_reduction", "reduce=False"),
        ("check", "max-states", "max_states=…"),
        ("prove", "no_strict", "strict=False"),
        ("probability", "radio", 'target=load(model, assumptions={"radio": …})'),
        ("simulate", "finds_out", "timing=Timing(notice=…)"),
        ("validate", "of", "target=…"),
        ("replay", "set", "target=load(model, params=…)"),
    ],
)
def test_the_error_names_what_to_write(function, name, argument):
    with pytest.raises(UsageError) as error:
        getattr(api, function)(MODEL, **{name: 1})
    assert str(error.value) == f"{function}() takes no {name}; write {argument}"


def test_prove_does_not_advise_load_since_it_takes_no_loaded_model():
    with pytest.raises(UsageError, match=r"takes no radio; see help\(roamcheck.prove\)"):
        api.prove(MODEL, radio="silent")


def test_timing_names_its_field_for_a_flag():
    with pytest.raises(TypeError, match="no keyword 'seconds'; use most="):
        Timing(seconds=1)
