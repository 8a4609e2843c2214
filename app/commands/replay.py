"""`roamcheck replay`: read a trace, re-execute it, and show it in the form that is asked for."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from roamcheck.app import report
from roamcheck.app.options import everywhere, model_option
from roamcheck.checker.files import FileError, read_text
from roamcheck.checker.traces import fates, narrate
from roamcheck.checker.traces.replay import Replay, ReplayMismatch, described, replay, step_record
from roamcheck.checker.traces.trace import Trace, TraceError, loads
from roamcheck.checker.verdict import ExitCode
from roamcheck.spec.filters import printable
from roamcheck.spec.messages import describe

from .stepping import Session

FORMS = {"mermaid": narrate.mermaid, "itf": narrate.itf}
PAGES = ("html", "svg", "shiviz")


@click.command("replay", epilog="Example: roamcheck replay traces/figure-3.jsonl --open")
@click.argument("trace", metavar="TRACE")
@click.option(
    "--step",
    type=click.IntRange(min=0),
    metavar="N",
    help="Show step N alone, with the local states that it touched in full.",
)
@click.option(
    "--interactive",
    is_flag=True,
    help="Step through it: next, previous, go, state, enabled, why, take.",
)
@click.option(
    "--to",
    "form",
    type=click.Choice(["text", *PAGES, *FORMS]),
    default="text",
    help="The form to tell it in; html is a page that needs nothing else, svg its chart.",
)
@click.option("--open", "opens", is_flag=True, help="Write the page beside TRACE, and open it.")
@model_option
@everywhere
def replay_command(
    trace: str,
    step: int | None,
    interactive: bool,
    form: str,
    opens: bool,
    model: str | None,
    json_to: str | None,
) -> None:
    """Re-execute TRACE step by step and show what changed.

    Exit code: 0 the steps and the recorded breach reproduce, 2 no trace of this format and
    version, 4 it does not replay.
    """
    lines = report.JsonLines(json_to)
    if model is not None:
        from .networks import replay_network

        if interactive:
            raise click.UsageError(
                "--interactive is for traces of scenarios: use `roamcheck explore TRACE --model"
                " FILE.py`"
            )
        code = replay_network(trace, model, form, step, lines)
    else:
        code = run(trace, step, interactive, form, lines)
    if opens and code is ExitCode.HOLDS:
        open_page(Path(trace), model)
    sys.exit(code)


def open_page(trace: Path, model: str | None = None) -> None:
    """Write the page of a trace that replays, and open it."""
    from roamcheck.app.explorer import forms

    try:
        report.warn(f"note: the page is {forms.open_page(trace, model)}")
    except FileError as error:
        report.warn(f"error: {error}")


def run(
    path: str, step: int | None, interactive: bool, form: str, lines: report.JsonLines
) -> ExitCode:
    """Replay the trace in the file `path`."""
    try:
        text = read_text(path)
        if '"format": "roamcheck-network-trace' in text[:100]:
            raise FileError(
                f"{printable(path)}: is a run of somebody's own network: name its file, --model"
                " FILE.py"
            )
        trace = loads(text, path)
        if lines.quiet and (interactive or form != "text"):
            raise FileError(
                "--json - takes standard output for itself; leave out --interactive and --to, or"
                " write the JSON to a file"
            )
        if step == 0 and lines.quiet:
            raise FileError(
                "--step 0 --json -: step 0 is the start, and nothing has happened; steps count"
                " from 1"
            )
        if interactive and form != "text":
            raise FileError(
                f"--interactive --to {form}: a walk is told as text; leave one of the two out"
            )
        if step is not None and form != "text":
            raise FileError(
                f"--step {step} --to {form}: a step alone is told as text; leave one of the two out"
            )
        if step is not None and step > trace.header.length:
            raise FileError(f"{printable(path)}: has no step {step}; it has {trace.header.length}")
        found = replay(trace)
        messages = fates.of_replay(found)
        for replayed in found.steps:
            if step is None or step == replayed.number:
                sends = fates.as_data(messages, replayed.number)
                lines.add({**described(replayed), "sends": sends})
        lines.close()
    except (FileError, TraceError) as error:
        report.warn(f"error: {error}")
        return ExitCode.USAGE
    except ReplayMismatch as error:
        show_recorded(trace, error.executed, form, lines)
        report.warn(f"error: {printable(path)}: does not replay: {error}")
        return ExitCode.DISAGREES
    if found.divergence is not None:
        report.warn(f"note: {printable(path)}: {found.divergence}")
    if interactive:
        walk(Session(found, step or 0))
    elif not lines.quiet:
        show(found, step, form, path)
    return ExitCode.HOLDS


def show_recorded(trace: Trace, executed: int, form: str, lines: report.JsonLines) -> None:
    """Print every step of a trace as recorded, and mark the first one that does not replay."""
    header = trace.header
    text = [f"{header.scenario.name}: protocol {header.protocol}, {header.length} recorded steps"]
    for step in trace.steps:
        record = step_record(step.number, step.kind, dict(step.arguments), step.message)
        lines.add({**record, "changes": [], "sends": [], "executed": step.number <= executed})
        message = "" if step.message is None else f"  {describe(step.message)}"
        mark = "  <- cannot be executed as recorded" if step.number == executed + 1 else ""
        text.append(f"{step.number:4}  {step}{message}{mark}")
    lines.close()
    if header.loop is not None:
        text.append(f"recorded cycle: steps {header.loop + 1}–{header.length}")
    if header.breach is not None:
        text.append(f"recorded violation of {header.property}, not reproduced: {header.breach}")
    if not lines.quiet:
        # With --to, standard output is reserved for the requested format.
        (report.say if form == "text" else report.warn)("\n".join(text))


def show(found: Replay, step: int | None, form: str, path: str) -> None:
    """Print the run, or one step of it."""
    header = found.header
    if form == "text":
        report.say(f"{header.scenario.name}  {header.scenario.title}")
        asked = header.question()
        report.say(
            f"protocol {header.protocol}, readings {report.readings_text(asked)},"
            f" {report.assumptions_text(asked)}"
        )
        report.say(
            f"{header.property or 'a run'}, {header.length} steps, recorded by {header.engine};"
            " every step has been replayed"
        )
        report.say(narrate.text(found) if step is None else narrate.one_step(found, step))
    elif form in PAGES:
        from roamcheck.app.explorer import forms

        report.say(forms.of_replay(found, form, path))
    else:
        report.say(FORMS[form](found))


def walk(session: Session) -> None:
    """Ask for commands until there are no more."""
    report.say(
        f"{session.found.header.scenario.name}: {len(session.found.steps)} steps; h for help"
    )
    while not session.done:
        try:
            line = report.prompt(session.prompt)
        except (EOFError, KeyboardInterrupt):
            report.say("")
            return
        except UnicodeDecodeError:
            report.say("that is no text; h lists the commands")
            continue
        answer = session.ask(line)
        if answer:
            report.say(answer)
