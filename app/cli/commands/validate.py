"""The `validate` command, which checks that the nodes' logs match an execution of the model."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from roamcheck.app.cli.options.common import (
    common_options,
    load_options,
    refuse,
    reject_unused,
    set_option,
)
from roamcheck.app.cli.terminal import report
from roamcheck.checker import recordings
from roamcheck.checker.logs.validation import validate_logs
from roamcheck.checker.support.storage.outputs import keeping_verdict
from roamcheck.nodes.errors import RoamcheckError


@click.command()
@click.argument("logs", metavar="LOGS")
@click.option(
    "--of",
    "name",
    metavar="MODEL",
    help="The model (default: the one that `run` saved with the logs).",
)
@click.option("--protocol", metavar="NAME", help="Validate against another protocol.")
@click.option("--readings", metavar="SET", help="A named set: printed, or amended (our protocol).")
@click.option("--reading", multiple=True, metavar="NAME=VALUE", help="One reading (repeatable).")
@set_option
@click.option("--tell", is_flag=True, help="Print the run, step by step.")
@click.option("--trace", metavar="FILE", help="Write the run to FILE, for `replay` and `explore`.")
@common_options
def validate(
    logs: str,
    name: str | None,
    protocol: str | None,
    readings: str | None,
    reading: tuple[str, ...],
    given: tuple[str, ...],
    tell: bool,
    trace: str | None,
    json_to: str | None,
) -> None:
    """Check that the logs in a folder are a run of the model.

    \b
    Examples:
      roamcheck run broker-migration-publish --seeds 1 --logs runs.d
      roamcheck validate runs.d/0000 --tell

    LOGS holds one NODE.ndjson per node, with a JSON line for each event. An implementation in any
    language can write them.

    Exit code: 0 a run without violations, 1 a violation or not a run of the model, 2 bad input, 3
    an unfinished run.
    """
    lines = report.JsonLines(json_to)
    if lines.quiet:
        reject_unused(["tell"], "with --json -")
    try:
        options = load_options(
            {"protocol": protocol, "readings": readings, "reading": reading}, given
        )
        with report.redirect_model_output(), report.status(logs) as show:
            show("validating")
            result = validate_logs(
                recordings.load_for_logs(Path(logs), name, **options), Path(logs)
            )
            text = str(result.trace) if tell else ""
            if trace is not None:
                with keeping_verdict():
                    result.trace.save(trace)
        lines.add({"logs": logs, **result.to_json()})
        lines.close()
    except RoamcheckError as error:
        lines.add({"logs": logs, "error": str(error)})
        sys.exit(refuse(error))
    if not lines.quiet:
        for log in result.truncated:
            report.warn(f"note: {log}: skipped its incomplete last line")
        if result.unlogged:
            report.warn(f"note: no log of {', '.join(result.unlogged)}; any behaviour is allowed")
        report.say(f"{result}\n{text}".rstrip())
    sys.exit(result.exit_code)
