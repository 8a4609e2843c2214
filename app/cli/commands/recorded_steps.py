"""Help `replay` and `explore` to load a trace, or to print it as recorded if it cannot be run."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from roamcheck.app.cli.options.flags import parse_assignments
from roamcheck.app.cli.terminal import report
from roamcheck.checker import recordings
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.presenter.export import step_record
from roamcheck.checker.counterexamples.traces.stored.recording import (
    ModelNotNamed,
    RecordedStep,
    Recording,
)
from roamcheck.checker.counterexamples.traces.trace import Presenter
from roamcheck.checker.verdicts.verdict import ExitCode
from roamcheck.nodes.errors import ReplayMismatch, RoamcheckError
lazy from roamcheck.checker.core.loading.factories import as_params
lazy from roamcheck.checker.counterexamples.traces.stored import listing
lazy from roamcheck.checker.papers.trace_format import ScenarioRecording
lazy from roamcheck.checker.papers.variants.variant import Variant


@contextmanager
def showing_unexecuted(
    recording: Recording, lines: report.JsonLines, form: str = "text", only: int | None = None
) -> Iterator[None]:
    """Print the recorded steps and exit, if the block cannot load or build their model.

    `form` is the value of `--to`, and `only` the value of `--step`.
    """
    try:
        yield
    except ReplayMismatch:
        raise
    except RoamcheckError as error:
        # To name no model is valid, but leaves the replay undone. A broken model is bad input.
        code = ExitCode.UNDECIDED if isinstance(error, ModelNotNamed) else ExitCode.USAGE
        for step in recording.steps:
            if only in (None, step.number):
                lines.add(recorded_json(None, step, is_executed=False))
        lines.add(ending_json(recording) | {"error": str(error), "exit_code": int(code)})
        lines.close()
        print_listing(listing.unexecuted_text(recording, only), lines, form)
        if code is ExitCode.USAGE:
            raise
        report.warn(f"note: {error}")
        sys.exit(code)


def print_mismatch(
    system: System, recording: Recording, executed: int, lines: report.JsonLines, form: str
) -> None:
    """Print every recorded step, and mark the one after the `executed` steps that did replay."""
    text = [listing.title_line(recording)]
    for step in recording.steps:
        lines.add(recorded_json(system.presenter, step, step.number <= executed))
        mark = "  <- cannot be executed as recorded" if step.number == executed + 1 else ""
        text.append(listing.step_line(step) + mark)
    lines.close()
    text += listing.ending_lines(recording, "not reproduced")
    print_listing("\n".join(text), lines, form)


def print_listing(text: str, lines: report.JsonLines, form: str) -> None:
    if lines.quiet:
        return
    if form in ("text", "steps"):
        report.say(text, flush=True)
    else:  # standard output is reserved for the requested format
        report.warn(text)


def recorded_json(
    presenter: Presenter | None, step: RecordedStep, is_executed: bool
) -> dict[str, Any]:
    record = step_record(presenter, step.number, step.kind, dict(step.arguments), step.message)
    if step.ticks:
        record["ticks"] = step.ticks
    return {**record, "changes": [], "sends": [], "executed": is_executed}


def ending_json(recording: Recording) -> dict[str, Any]:
    """Return the recorded violation, under the keys of a trace's header."""
    header = recording.header
    breach = None
    if header.violation is not None:
        breach = {"conjunct": header.violation.conjunct, "values": dict(header.violation.values)}
    return {
        "property": header.property,
        "breach": breach,
        "loop": header.loop,
        "length": header.length,
        "executed": False,
    }


def with_variant_params(
    path: str, model: str | None, protocol: str | Variant | None, given: tuple[str, ...]
) -> tuple[str | Variant | None, tuple[str, ...]]:
    """Return the protocol of a scenario's trace with `--set` applied, and the unused `--set`."""
    if not (protocol and given):
        return protocol, given
    recording = recordings.read_recording(path, model, protocol)
    if not isinstance(recording, ScenarioRecording):
        return protocol, given
    changed = as_params(parse_assignments(given, "--set"))
    with report.redirect_model_output():
        return recordings.with_recorded_params(recording.header, protocol, changed), ()
