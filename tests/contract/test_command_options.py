"""Every option of the commands that ask no question is applied or refused.

The cases come from click's option lists. A new option needs an example in `VALUES`, and must then
change what each form of its command does, unless `FORMS` lists it as refused.
"""

import re
import shlex
from dataclasses import dataclass, field
from functools import cache, partial
from unittest.mock import AsyncMock, Mock, patch

import click
import pytest

from roamcheck.app.cli.group import COMMANDS, commands
from roamcheck.checker.questions.entries import KINDS
from support import endings
from support.commands import roamcheck
from support.contract import FOLDER, MODELS, MUTANT, observe
from support.tables import sample


def examples(text):
    """Parse "--a 1 --b" into {"a": "1", "b": ""}."""
    return dict(part.strip().partition(" ")[::2] for part in text.split("--")[1:])


VALUES = examples(f"""
    --graph site.txt
    --world ideal --protocol modular --readings amended --reading on-return=reroute --in-flight lost
    --bounce atomic --client-links queued --radio silent --notice together --losses 1 --repeats 1
    --periods 1 --property delivered --mutant {MUTANT} --set events=2 --json out.json --debug
    --master local[1] --conf spark.app.name=x --max-memory 1G --resume --max-states 3 --max-depth 1
    --traces elsewhere --tell none --open --enumerate --brokers 3 --components 2 --subscribers 2
    --publishers 2 --filters 2 --events 2 --moves 2 --overlay heartbeat --kinds publisher-move
    --leaders one --unordered --where 'two migrations concurrent' --at-most 1 --yes --seed 5
    --reach 'a PUB is in flight on the link that falls' --speed 9 --speeds 9 --seeds 2
    --latency 3-9s --finds-out 70-80s --loss 0.9 --log log --logs logs --out other --figures figures
    --protocols aodv --step 1 --interactive --to mermaid --model MODEL --of MODEL --trace run.jsonl
    --port 1 --no-browser --spread 9ms --fault delay=1ms --peers PEERS --tasks --for 9
    --timeout 0.000001 --audit 9 --strict --stubs --secret-file SECRET --html report.html
    --accept vacuous --overlapping-filters --data data
    --steps-only --pages --variant alg6 --example cafe --plot plot.svg --all-scenarios
    --seconds 9 --verbose --help-all
""")
PROTOCOL = "protocol readings reading mutant"
ASSUMPTIONS = "in-flight bounce client-links radio notice repeats periods"
SCENARIO_ONLY = f"{PROTOCOL} {ASSUMPTIONS}"
BOUNDS = "brokers components subscribers publishers filters events moves overlay kinds leaders"
BOUNDS += " unordered where overlapping-filters"
COMMAND, CHECKER = "roamcheck.app.cli.commands", "roamcheck.checker"
SESSION = f"{CHECKER}.cluster.session.spark_session"
ENUMERATOR = {f"{CHECKER}.papers.enumeration.generator.estimate": f"{BOUNDS} yes"}
ENUMERATE = "--enumerate --brokers 2 --moves 0"
SHORT = "--set lasts=10 --set publishes=8"


@dataclass
class Form:
    """One way to call a command. Options are named without dashes, and separated by spaces."""

    line: str
    kind: str = "scenario"
    refused: str = ""
    reaches: dict = field(default_factory=dict)  # function -> options that change its arguments
    needs: dict = field(default_factory=dict)  # further arguments -> options that depend on them
    required: str = ""  # options in `line` without which it is refused
    values: str = ""  # examples that replace those in VALUES


def forms_for_both_inputs(line, scenario=None, network=None, **shared):
    """Return a form for each kind of input, with its own entries added to the shared ones."""
    for kind, own in (("scenario", scenario or {}), ("network", network or {})):
        entries = {"refused": "set" if kind == "scenario" else SCENARIO_ONLY}
        for key, value in (*shared.items(), *own.items()):
            if key not in entries:
                entries[key] = value
            else:
                entries[key] = (
                    entries[key] | value if type(value) is dict else f"{entries[key]} {value}"
                )
        yield Form(line, kind, **entries)


REPEATS = {"--protocol mft-pubsub-r --reading acknowledged-links=on": "repeats"}
CONSISTENT = {"--events 2": "publishers", "--kinds client-move": "leaders"}
CONSISTENT["--filters 2"] = "overlapping-filters"
NODES = f"{CHECKER}.papers.system.ScenarioDeployment.node_configs"
SERVER = "roamcheck.app.pages.server.serve"
FORMS = [
    *forms_for_both_inputs(
        "simulate MODEL --seeds 10 --moves 0.02 --verbose",
        refused="speed periods",
        values="--seconds 0.01",
        needs={"--losses 1": "loss"},
        scenario={"needs": REPEATS},
    ),
    *forms_for_both_inputs(
        "probability MODEL",
        refused="periods strict accept",  # the last two need --at-most; see test_evidence.py
        values="--max-memory 1K --radio detected",
        needs={"--loss 0.1,0.2": "plot"},
        scenario={"needs": REPEATS},
    ),
    Form(
        f"simulate C2 --seeds 1 {SHORT}",
        refused=f"{ASSUMPTIONS} world losses property latency finds-out moves seconds traces",
        reaches={f"{COMMAND}.papers.radio_simulation.WatchedExperiment": "readings reading mutant"},
        values="--set period=2",
    ),
    Form(
        f"evaluate C2 --speeds 2 --protocols mft-pubsub --seeds 1 --master none --out out {SHORT}",
        reaches={
            f"{COMMAND}.papers.radio_simulation.WatchedExperiment": "reading",
            SESSION: "master conf",
            f"{CHECKER}.sweeps.stores.local_store.LocalStore.prepare": "resume",
        },
        needs={"--master local[2]": "master conf"},
        values="--set period=2",
    ),
    Form(
        "report SWEEP --master none",
        refused="model",
        # This sweep has a violation, beside which an accepted warning changes no output.
        reaches={
            SESSION: "master conf",
            "roamcheck.app.cli.commands.sweeps.report.run_queries": "accept strict",
        },
        # With local[N], the folder is read without Spark. The session is intercepted, not started.
        needs={"--master local-cluster[1,1,1024]": "master conf"},
        values="--master local-cluster[2,1,1024]",
    ),
    Form("replay TRACE", refused="model set", values="--model NETWORK"),
    Form(
        "replay TRACE --model MODEL",
        "network",
        required="model",
        refused="protocol",
        needs={"--steps-only": "set"},
    ),
    *forms_for_both_inputs(
        "explore MODEL",
        reaches={SERVER: "protocol readings reading world set port"},
        refused="model",
    ),
    Form(
        "explore TRACE",
        refused="readings reading world set model",
        values="--model NETWORK",
        reaches={SERVER: "port"},
    ),
    Form(
        "explore TRACE --model MODEL",
        "network",
        required="model",
        refused="protocol readings reading world set",
        reaches={SERVER: "port"},
    ),
    # Runs over sockets are not reproducible, so their settings are compared.
    *forms_for_both_inputs(
        "run MODEL --seeds 1 --tasks",
        refused="peers stubs secret-file",
        reaches={
            f"{COMMAND}.run.execute_runs": "set seeds seed spread fault for logs tasks",
            NODES: PROTOCOL,
            "roamcheck.app.cli.terminal.report.JsonLines": "json",
        },
    ),
    *forms_for_both_inputs(
        "serve MODEL b1 --peers PEERS",
        required="peers",
        refused="stubs data",
        reaches={f"{COMMAND}.serve.make_node": "set secret-file", NODES: PROTOCOL},
    ),
    Form(
        "validate LOGS",
        refused="set",
        values="--tell --of publish-while-cut",
        reaches={f"{COMMAND}.validate.validate_logs": f"{PROTOCOL} of"},
    ),
    Form(
        "validate LOGS --of MODEL",
        "network",
        required="of",
        refused=PROTOCOL,
        values="--tell",
        reaches={f"{COMMAND}.validate.validate_logs": "set"},
    ),
    Form(
        "prove simple-routing --property well-formed",
        values="--property one-next-hop --filters MODEL --mutant rp16-1-l2-not-stored --peers 2",
        refused="set peers graph strict accept traces all-scenarios filters",
        reaches={
            f"{CHECKER}.papers.proofs.prover.Prover.prove": "reading readings property mutant"
        },
    ),
    Form(
        "prove --filters hot-and-cold",
        refused=f"{PROTOCOL} property timeout all-scenarios set peers graph strict accept traces",
        values="--filters MODEL --peers 2",
    ),
    Form(
        f"scenarios {ENUMERATE}",
        required="enumerate",
        reaches=ENUMERATOR,
        needs=CONSISTENT,
    ),
    Form("scenarios show MODEL"),
    Form("scenarios validate MODEL"),
    Form("list protocols"),
    Form("init model.py"),
]


def command_of(form):
    name, argument = form.line.split()[:2]
    command = commands.get_command(None, name)
    return getattr(command, "commands", {}).get(argument, command)


def cases():
    for form in FORMS:
        for param in command_of(form).params:
            if isinstance(param, click.Option):
                name = param.opts[0].removeprefix("--")
                label = "-".join([*re.findall(r"\w+", form.line)[:3], form.kind, name])
                yield pytest.param(form, name, param, id=label)


@pytest.fixture(autouse=True)
def disable_blocking(monkeypatch):
    """Keep `explore` and `serve` from waiting for Ctrl-C, and the browser closed."""
    monkeypatch.setattr("webbrowser.open", lambda _: print("browser opened") or True)
    monkeypatch.setattr(f"{COMMAND}.explore.Event", Mock())
    monkeypatch.setattr(
        f"{COMMAND}.explore.Thread", lambda target, daemon: Mock(start=target.__self__.server_close)
    )
    monkeypatch.setattr(
        f"{COMMAND}.serve.serve_forever",
        AsyncMock(side_effect=lambda _, socket, *rest: socket.close()),
    )
    monkeypatch.setattr(f"{COMMAND}.run.start", lambda nodes, _: dict.fromkeys(nodes, "process"))
    monkeypatch.setattr(f"{COMMAND}.run.new_secret", lambda: b"reproducible")


def run(stored, kind, line):
    paths = {"MODEL": MODELS[kind], "NETWORK": MODELS["network"], "PEERS": FOLDER / "peers.toml"}
    paths["SECRET"] = paths["PEERS"]  # any text will do
    paths |= {
        name: stored(name.lower(), kind) for name in ("TRACE", "LOGS", "SWEEP") if name in line
    }
    return roamcheck(*(paths.get(argument, argument) for argument in shlex.split(line)))


def output(stored, kind, line):
    result = run(stored, kind, line)
    assert result.returncode in (0, 1, 3), result.stderr
    shown = endings.COMMAND.sub("", result.stdout)  # it may repeat an option that had no effect
    return f"{result.returncode}\n{shown}\n{result.stderr}"


@cache
def baseline(stored, kind, line, until):
    first, second = (observe(partial(output, stored, kind, line), until) for _ in range(2))
    assert first == second, "the command is not reproducible, so a difference would prove nothing"
    return first


def with_last_values(line):
    """Drop all but the last use of each option that has a value, except the repeatable ones."""
    return re.sub(r" (--(?!set |reading |property )[\w-]+) [^-]\S*(?=.* \1 )", "", line)


def keys_with(name, table):
    return [key for key, names in table.items() if name in names.split()]


def assert_refused(result, text):
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1), (
        result.stderr
    )
    assert text in result.stderr


def test_cli_option_test_cases_cover_every_command():
    top = [commands.get_command(None, name) for name in COMMANDS.keys() - KINDS]
    nested = [sub for command in top for sub in getattr(command, "commands", {}).values()]
    assert {*map(command_of, FORMS)} == {*top, *nested}


@pytest.mark.parametrize(("form", "name", "param"), sample([*cases()], rows=18, seed=1))
def test_no_cli_option_is_silently_ignored(stored, form, name, param):
    assert name in VALUES, f"add an example of --{name} to VALUES"
    option = f" --{name} {(VALUES | examples(form.values))[name]}".rstrip()
    option = option.replace("--strict", "--no-strict")  # the other is the default
    call, line = partial(run, stored, form.kind), form.line.replace(option, "")
    line = " ".join([line, *keys_with(name, form.needs)])
    line = with_last_values(line)
    extended = with_last_values(line + option)
    if name in form.required.split():
        # Without its model, a trace's steps are only listed.
        assert call(line).returncode == (3 if " TRACE" in line else 2)
        assert call(form.line).returncode in (0, 1)
    elif name == "protocol" and " TRACE" in line and form.kind == "scenario":
        done = call(extended)  # the steps are listed with a wrong protocol too
        assert (done.returncode, done.stderr.count("\n")) == (2, 1)
        assert "--protocol must be" in done.stderr
    elif name in form.refused.split():
        assert_refused(call(extended), f"--{name}")
    elif name == "debug" and not param.expose_value:
        with patch.object(command_of(form), "callback", side_effect=KeyError):
            assert "Traceback" in call(extended).stderr
            assert "Traceback" not in call(line).stderr
    else:
        [until] = keys_with(name, form.reaches) or [None]
        before = baseline(stored, form.kind, line, until)
        after = observe(partial(output, stored, form.kind, extended), until)
        assert after != before
        assert f"--{name} has no effect" not in after


@pytest.mark.parametrize(
    "line",
    [
        "prove --filters MODEL",
        "scenarios show MODEL",
        "scenarios validate MODEL",
        "hunt MODEL --reach x",
    ],
)
def test_features_for_toml_scenarios_refuse_a_python_model(stored, line):
    assert_refused(run(stored, "network", line), "applies only to")


def test_probability_has_each_option_of_check_or_refuses_it_by_name(stored):
    check, probability = (commands.get_command(None, name) for name in ("check", "probability"))
    own = {param.opts[0] for param in probability.params}
    for flag in {param.opts[0] for param in check.params} - own - {"models"}:
        why = "conflicts with --loss" if flag == "--losses" else "is an option of `check`"
        assert_refused(run(stored, "network", f"probability MODEL {flag}"), f"{flag} {why}")


def test_prove_refuses_a_python_model_without_a_graph(stored):
    assert_refused(run(stored, "network", "prove MODEL"), "a parameter `graph`")


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("evaluate C2 --master none --out out", "--set speed=9"),
        (
            "run MODEL --tasks --protocol mft-pubsub-r --reading acknowledged-links=on",
            "--fault loss=2",
        ),
        (
            "run MODEL --tasks --protocol mft-pubsub-r --reading acknowledged-links=on",
            "--fault loss=nan",
        ),
        *(
            ("sweep MODEL --master none --out out --loss 0.1", option)
            for option in (
                "--seeds 1",
                "--seed 1",
                "--strategy random",
                "--examples 1",
                "--steps 1",
            )
        ),
        ("sweep MODEL --master none --out out --loss 0.1", "--radio silent:1"),
        ("sweep MODEL --master none --out out", "--loss 2"),
        ("sweep MODEL --master none --out out", "--workers 0"),
        ("sweep MODEL --master local[1] --out out", "--workers 2"),
        ("sweep MODEL --out out", "--workers 1"),
        ("sweep --brokers 2 --pending 1 --master none --out out", "--radio silent:0"),
        ("check MODEL", "--resume"),
        ("check MODEL", "--master local"),
        ("check MODEL --world both", "--checkpoint saved"),
        ("check MODEL --engine reference", "--max-memory 1G"),
        ("hunt MODEL --strategy swarm", "--database examples"),
        ("replay TRACE --to itf", "--interactive"),
    ],
)
def test_conflicting_cli_options_are_refused(stored, line, option):
    assert_refused(run(stored, "scenario", f"{line} {option}"), option.split()[0])


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("check MODEL --engine reference", "--workers 2"),
        ("check MODEL --json -", "--tell all"),
        (f"check MODEL --mutant {MUTANT}", "--traces out"),
        (f"check {ENUMERATE} --overlay heartbeat --protocol none", "--events 2"),
        ("check MODEL --json -", "--verbose"),
        ("prove mft-pubsub-r --mutant mftr-3-l38-claims", "--traces out"),
        ("prove simple-routing", "--traces out"),
        ("check MODEL --json -", "--pages"),
        ("check MODEL", "--yes"),
        ("check --brokers 2", "--unordered"),
        ("hunt MODEL", "--brokers 2"),
        ("hunt --brokers 2 --protocol simple-routing", f"--mutant {MUTANT}"),
        ("sweep --brokers 2 --master none --out out", "--max-states 9"),
        ("validate LOGS --json -", "--tell"),
        ("simulate MODEL --seeds 1", "--loss 0.5"),
        (f"simulate C2 --seeds 1 {SHORT} --set speed=4", "--speed 9"),
        (
            f"evaluate C2 --speeds 2 --seeds 1 --protocols aodv --master none --out out {SHORT}",
            "--reading custody=on",
        ),
        ("sweep MODEL --master none --out out --seeds 0", "--examples 5"),
        ("sweep MODEL --master none --out out", "--conf a=b"),
        ("run MODEL --tasks --seeds 1", "--spread 2-4ms"),
        ("replay TRACE --to itf", "--step 1"),
        ("replay TRACE --step 0", "--json out.json"),
    ],
)
def test_an_option_that_would_have_no_effect_is_refused(stored, line, option):
    assert_refused(run(stored, "scenario", f"{line} {option}"), option.split()[0])


@pytest.mark.parametrize(
    "line",
    [
        "check --brokers 1 --concurrent-moves 1 --engine tabled --overlay abstract",
        f"check {ENUMERATE} --engine tabled --tell none",
        "check MODEL --engine reference --workers 1 --json - --tell none",
        "sweep --brokers 2 --seeds 1 --max-states 0 --master none --out out",
    ],
)
def test_a_value_that_says_what_happens_anyway_is_accepted(stored, line):
    result = run(stored, "scenario", line)
    assert (result.returncode in (0, 1, 3), "no effect" in result.stderr) == (True, False)


@pytest.mark.parametrize(
    "option", ["--json - --tell all", "--json - --verbose", f"--mutant {MUTANT} --traces out"]
)
def test_hunt_refuses_an_option_without_effect(stored, option):
    result = run(stored, "scenario", f"hunt MODEL --seeds 1 {option}")
    assert_refused(result, "has no effect")
