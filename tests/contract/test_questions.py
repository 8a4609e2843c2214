"""An option is a field of a question. The answer reads it, and other questions do not ignore it."""

import inspect
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

import roamcheck as api
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.entries import FIXTURE, KINDS, Entry
from roamcheck.checker.questions.question import COMMAND, PYTHON, SWITCH
from roamcheck.checker.sweeps.plans.hunts.plan import DEFAULT_SEEDS
from roamcheck.checker.sweeps.plans.rows import JobLimits
from roamcheck.spec.readings import NAMED_SETS
from support.commands import roamcheck as command
from support.contract import FOLDER, MODELS
from support.tables import sample

SCENARIO, NETWORK = map(str, MODELS.values())
GRAPHS = str(FOLDER / "graphs.py")
PROGRAMS = f"{FOLDER.parents[1] / 'extensions/programs' / 'models' / 'gated.py'}:collector"
FLOOD = f"{FOLDER.parents[1] / 'extensions/pubsub' / 'pubsub_lossy.py'}:flood"
CONDITION = "a PUB is in flight on the link that falls"
ENUMERATE = {"enumerate": True, "brokers": 2, "moves": 0}
SMALLEST = {  # by kind: its verb, its targets and the options that choose it
    "Check": ("check", [NETWORK], {}),
    "Deviations": ("check", [PROGRAMS], {"deviations": 0}),
    "Scopes": ("check", [], {"brokers": 1, "concurrent_moves": 1}),
    "GraphScopes": ("check", [GRAPHS], {"nodes": 2, "concurrent_moves": 1}),
    "Enumeration": ("check", [], ENUMERATE),
    "Hunt": ("hunt", [], {"brokers": 2, "examples": 1}),
    "GraphHunt": ("hunt", [GRAPHS], {"nodes": 2, "examples": 1}),
    "Sample": ("hunt", [SCENARIO], {"examples": 1}),
    "Reach": ("hunt", [SCENARIO], {"reach": CONDITION}),
    "GridSweep": ("sweep", [NETWORK], {}),
    "ScenarioSweep": ("sweep", [], ENUMERATE),
    "HuntSweep": ("sweep", [], {"brokers": 2, "seeds": 1}),
    "DeliverySweep": ("sweep", [], {"brokers": 2, "seeds": 1, "loss": 0.1}),
    "ModelDeliverySweep": ("sweep", [FLOOD], {"brokers": 2, "seeds": 1, "loss": 0.1}),
    "GraphHuntSweep": ("sweep", [GRAPHS], {"nodes": 2, "seeds": 1}),
    "ScopeSweep": ("sweep", [], {"brokers": 1, "concurrent_moves": 1}),
    "GraphScopeSweep": ("sweep", [GRAPHS], {"nodes": 2, "concurrent_moves": 1}),
    "DeviationSweep": ("sweep", [PROGRAMS], {"deviations": 0}),
    "Compare": ("compare", ["modular"], {"seeds": 10, "scenarios": "none", "seconds": 0.1}),
}
UNREAD = {  # what only chooses the kind or its targets, and what its `conflicts` rule out here
    "Compare": {"params"},
    "Enumeration": {"enumerate"},
    "Reach": {"first"},
    "DeliverySweep": {"losses"},
    "ModelDeliverySweep": {"losses"},
    "DeviationSweep": {"seconds"},
}
SPELLINGS = [  # of one silent loss
    {"radio": "silent:1"},
    {"radio": "silent", "losses": 1},
    {"radio": "silent"},
    {"losses": 1},
]
VERBS = [verb for verb in KINDS if verb != FIXTURE.verb]
ENTRIES = [FIXTURE, *(Entry(verb, interface) for verb in VERBS for interface in (COMMAND, PYTHON))]

WITH_A_NEW_FIELD = """
import inspect, sys
from importlib.util import find_spec, module_from_spec

spec = find_spec("roamcheck.checker.questions.checks")
field = '    patience: int = option(7, "N", "How long to wait.", for_suite=True)\\n'
source = spec.loader.get_source(spec.name).replace("    resume: bool", field + "    resume: bool")
checks = sys.modules[spec.name] = module_from_spec(spec)
exec(source, vars(checks))

seen = []
examine = checks.Check.examine
checks.Check.examine = lambda self, *rest: seen.append(self.patience) or examine(self, *rest)

import pytest, roamcheck
from click.testing import CliRunner
from roamcheck.app.cli.group import commands

def run(*words):
    return CliRunner().invoke(commands, ["check", *words])

model = sys.argv[1]
run(model)
run(model, "--patience=1")
roamcheck.check(model, patience=2)
assert pytest.main(["-p", "roamcheck.app.testing.pytest_plugin", "--roamcheck-patience=4"]) == 0
assert seen == [7, 1, 2, 3, 4], seen
assert "How long to wait (default: 7)." in run("--help-all").output
assert "patience" in inspect.signature(roamcheck.check).parameters
assert "--patience does not apply" in str(run("--brokers=2", "--patience=1").exception)
"""


def test_one_new_field_reaches_the_command_the_function_and_pytest(monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    Path("test_it.py").write_text(
        "def test_it(roamcheck):\n"
        f"    roamcheck({NETWORK!r}, patience=3).holds('bounded')\n"
        f"    roamcheck({NETWORK!r}).holds('bounded')\n"
    )
    words = [sys.executable, "-c", WITH_A_NEW_FIELD, NETWORK]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    "name",
    sample(
        [*SMALLEST],
        rows=3,
    ),
)
def test_the_answer_reads_each_field_of_its_question(name, monkeypatch):
    verb, targets, options = SMALLEST[name]
    kind = Entry(verb, COMMAND).kinds()[name]
    declared = kind.options(COMMAND)
    read = set()

    def spy(question, field):
        frame = sys._getframe(1)
        if field in declared and frame.f_globals["__name__"] != "dataclasses":
            while frame is not None and frame.f_code is not question_from.__code__:
                frame = frame.f_back
            if frame is None:  # to validate an option is not to apply it
                read.add(field)
        return object.__getattribute__(question, field)

    monkeypatch.setattr(kind, "__getattribute__", spy)
    if verb in ("sweep", "compare"):
        options = options | {"master": "none", "out": "out"}
    flags = (
        declared[key].spelled(key) + ("" if value is True else f"={value}")
        for key, value in options.items()
    )
    done = command(verb, *targets, *flags)
    assert done.returncode in (0, 1, 3), done.stderr
    assert declared.keys() - read == UNREAD.get(name, set())


def example(about):
    if about.form == SWITCH:
        return not about.default
    if isinstance(about.form, tuple):
        return about.form[-1]
    return {"a": "b"} if about.is_mapping else 2


@pytest.mark.parametrize("entry", ENTRIES, ids="-".join)
def test_the_option_of_another_kind_is_refused(entry):
    for kind_name, kind in entry.kinds().items():
        _, targets, options = SMALLEST[kind_name]
        if entry.interface != COMMAND and "enumerate" in options:
            targets, options = [SCENARIO], {}
        if (entry, kind_name) == (FIXTURE, "Sample"):
            options = {"engine": "hunt"}
        if entry.verb in ("sweep", "compare"):
            options = options | {"out": "out"}
        assert type(question_from(entry, targets, options)) is kind
        for name, about in entry.options().items():
            try:
                question = question_from(entry, targets, options | {name: example(about)})
            except api.UsageError:
                continue
            is_own = name in entry.options_of(type(question))
            is_met = (name, example(about)) in question.implied
            assert is_own or is_met, (kind_name, name)


def test_the_exceptions_of_each_kind_name_only_options_that_exist():
    options = {name for entry in ENTRIES for name in entry.options()}
    for kind in (kind for entry in ENTRIES for kind in entry.kinds().values()):
        assert {*dict(kind.implied)} <= options


@pytest.mark.parametrize(
    ("options", "name"), [({}, "examples"), ({"engine": "hunt"}, "max_states")]
)
def test_only_the_default_of_a_suite_may_be_without_effect(options, name):
    assert question_from(FIXTURE, [NETWORK], options, {name: 5}).asked.unused_defaults == (name,)
    with pytest.raises(api.UsageError, match=f"{name} does not apply"):
        question_from(FIXTURE, [NETWORK], options | {name: 5})


def test_sizes_beside_a_model_are_refused(roamcheck):
    done = command("hunt", NETWORK, "--brokers=2", "--seeds=1", "--strategy=swarm")
    assert "--brokers does not apply" in done.stderr
    with pytest.raises(api.UsageError, match="brokers does not apply"):
        api.hunt(NETWORK, brokers=2)
    with pytest.raises(pytest.fail.Exception, match="brokers does not apply"):
        roamcheck(NETWORK, brokers=2).holds()


def test_check_leaves_the_losses_of_a_python_model_to_load():
    with pytest.raises(api.UsageError, match=r"check\(load"):
        api.check(NETWORK, losses=1)


def test_all_spellings_of_a_radio_are_the_same_at_every_interface(roamcheck):
    digest = api.load(SCENARIO, assumptions={"radio": "silent"}, losses=1).digest()
    assert api.load(SCENARIO, assumptions={"radio": "silent:1"}).digest() == digest
    for keywords in SPELLINGS:
        assert api.check(SCENARIO, max_states=1, **keywords).system.digest() == digest
        assert roamcheck(SCENARIO, **keywords).system.digest() == digest
        flags = [f"--{name}={value}" for name, value in keywords.items()]
        assert digest in command("check", SCENARIO, "--max-states=1", "--json=-", *flags).stdout


def test_all_spellings_of_a_radio_give_a_sweep_the_same_jobs():
    from roamcheck.app.sweeping import plan_of

    def jobs(**options):
        plan = plan_of(question_from(Entry("sweep", PYTHON), [SCENARIO], options))
        return [job.key for job in plan.jobs]

    for keywords in SPELLINGS:
        assert jobs(**keywords) == jobs(params={"radio": "silent:1"}) != jobs()


@pytest.mark.parametrize(
    "line",
    [
        "check --radio silent:1 --losses 2",
        "check --radio loud",
        "probability --radio silent:1",
        "check --radio reliable --losses 1",
        "hunt --radio reliable --losses 1",
        "sweep --radio reliable --losses 1 --master none --out out",
    ],
)
def test_a_budget_of_losses_that_cannot_apply_is_refused(line):
    done = command(*shlex.split(line), SCENARIO)
    assert (done.returncode, "radio" in done.stderr) == (2, True)


def test_a_test_chooses_its_strategy(roamcheck):
    assert roamcheck(GRAPHS, nodes=2, examples=1, strategy="swarm").result.engine == "swarm"


@pytest.mark.parametrize("verb", VERBS)
def test_help_fits_a_screen_and_help_all_has_the_rest(verb, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    lines = command(verb, "--help").stdout.splitlines()
    assert len(lines) <= 50
    assert max(map(len, lines)) <= 80
    listed = command(verb, "--help-all").stdout
    flags = {about.spelled(name) for name, about in Entry(verb, COMMAND).options().items()}
    assert {flag for flag in flags if not re.search(rf"\n  {flag}\s", listed)} == set()
    keywords = inspect.signature(getattr(api, verb)).parameters
    assert Entry(verb, PYTHON).options().keys() <= keywords.keys()


def test_the_declared_defaults_of_sweeps_are_those_of_their_plans():
    entry = Entry("sweep", COMMAND)
    assert f"(default: 3; {DEFAULT_SEEDS:,} for a hunt" in entry.help()["seeds"]
    assert entry.options()["max_states"].default == JobLimits().max_states
    assert entry.options()["readings"].form == (*NAMED_SETS, "all")
