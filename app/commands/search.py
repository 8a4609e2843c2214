"""`roamcheck search`: beyond what can be exhausted, run by run."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Unpack

import click
from click.core import ParameterSource

from roamcheck.app.deprecated import generate
from roamcheck.app.options import (
    BAD_INPUT,
    SEED,
    SearchOptions,
    everywhere,
    question_options,
    refuse,
    to_question,
    trace_options,
    world_option,
)
from roamcheck.checker.files import FileError, load_scenario, writable
from roamcheck.checker.verdict import ExitCode
from roamcheck.model.scenario import Scenario

STRATEGIES = ("hypothesis", "random", "swarm")
SOLUTIONS = 200  # of Z3, which takes its time
LONGEST = 500  # steps of a run: what Hypothesis can hold


@click.command(epilog="Example: roamcheck search hunt-child-above-parent --strategy swarm --seed 7")
@click.argument("scenarios", nargs=-1, metavar="SCENARIO…")
@world_option()
@question_options
@click.option(
    "--strategy",
    type=click.Choice(STRATEGIES),
    default=STRATEGIES[0],
    show_default=True,
    help="Who chooses the steps.",
)
@click.option(
    "--guide",
    type=click.Choice(["z3"]),
    help="Z3 orders events so that a condition arises; goes with --reach.",
)
@click.option(
    "--reach",
    metavar="CONDITION",
    help="Find a run on which this comes about; goes with --guide z3.",
)
@click.option(
    "--no-targets",
    is_flag=True,
    help=(
        "Hypothesis follows no measures (staleness, disagreement, hop-count error, queued events)."
    ),
)
@click.option(
    "--examples",
    type=click.IntRange(1, 10_000_000),
    default=2_000,
    show_default=True,
    metavar="N",
    help="How many runs.",
)
@click.option(
    "--steps",
    type=click.IntRange(1, LONGEST),
    default=200,
    show_default=True,
    metavar="N",
    help="The longest run.",
)
@SEED
@click.option(
    "--seconds",
    type=click.FloatRange(min=0, min_open=True),
    metavar="S",
    help="End the search after so long; then the answer may vary.",
)
@click.option(
    "--database",
    metavar="DIR",
    help="Where Hypothesis keeps runs that found something, to try them first the next time.",
)
@click.option(
    "--compare",
    type=click.IntRange(min=0),
    default=20_000,
    show_default=True,
    metavar="N",
    help="Look for the shortest in N states.",
)
@trace_options
@generate.generation_options
@everywhere
@click.pass_context
def search(
    context: click.Context,
    /,
    scenarios: tuple[str, ...],
    json_to: str | None,
    traces: str | None,
    tell: str,
    **options: Unpack[SearchOptions],
) -> None:
    """Search runs of each SCENARIO for violations, where exploring all interleavings would take too
    long; what is found is shrunk and replayed.

    With --guide z3 and --reach, Z3 looks for a run on which a condition comes about, and no
    property is asked.

    Exit code: 1 a property is violated, 2 bad input, 3 nothing was found, 4 what was found does
    not replay, 130 interrupted.
    """
    from roamcheck.app import report

    from .check import FIRST_OF, can_write

    chosen = {
        name
        for name in options
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE
    }
    if bool(scenarios) == (options["generate"] is not None):
        raise click.UsageError(
            "--generate takes no SCENARIO" if scenarios else "Missing argument 'SCENARIO…'"
        )
    for bound in sorted(chosen.intersection(generate.BOUNDS)) if scenarios else ():
        report.warn(f"warning: --{bound} has no effect without --generate")
    see_to_options(options, chosen)
    if options["reach"] is not None:
        from .reach import reach_all

        solutions = options["examples"] if "examples" in chosen else SOLUTIONS
        reach_all(
            scenarios, options["reach"], json_to, traces, tell, {**options, "examples": solutions}
        )
    lines = report.JsonLines(json_to)
    folder = traces if traces is not None else (None if lines.quiet else "roamcheck-traces")
    codes: list[ExitCode] = []
    written: set[Path] = set()
    try:
        if options["database"] is not None:
            writable(Path(options["database"]))
        if folder is not None and not can_write(folder, asked=traces is not None):
            folder = None
        targets: list[str | Scenario] = [*scenarios]
        if options["generate"] is not None:
            if "examples" not in chosen:
                options["examples"] = generate.RUNS_PER_SCENARIO
            failing = generate.find_failing_scenario(options, to_effort(options), lines, folder)
            if failing is None:
                sys.exit(ExitCode.UNDECIDED)
            targets, options["properties"], options["strategy"] = [failing[0]], failing[1:], "swarm"
        for name in targets:
            codes.append(search_one(name, lines, folder, written, tell, options, apart=bool(codes)))
            if codes[-1] is ExitCode.INTERRUPTED:
                break
    except BAD_INPUT as error:
        codes.append(refuse(error))
    if ExitCode.INTERRUPTED in codes:
        report.warn("interrupted; this is what was found so far")
    sys.exit(next(code for code in FIRST_OF if code in codes))


def see_to_options(options: SearchOptions, chosen: set[str]) -> None:
    """Refuse options that do not go together; `chosen` are those that were given.

    Raises click.UsageError.
    """
    if (options["guide"] is None) != (options["reach"] is None):
        raise click.UsageError("--guide z3 and --reach CONDITION go together: give both or neither")
    beside = [
        option
        for option in (
            "strategy",
            "steps",
            "compare",
            "mutant",
            "no_targets",
            "database",
            "generate",
        )
        if option in chosen
    ]
    if options["guide"] is not None and beside:
        raise click.UsageError(f"--{beside[0].replace('_', '-')} is no option of --guide z3")
    for option in ("no_targets", "database"):
        if options[option] and options["strategy"] != "hypothesis":
            raise click.UsageError(
                f"--{option.replace('_', '-')} is an option of --strategy hypothesis"
            )


def search_one(
    target: str | Scenario,
    lines: Any,
    folder: str | None,
    written: set[Path],
    tell: str,
    options: SearchOptions,
    apart: bool,
) -> ExitCode:
    """One scenario; a bad one is told and the rest go on.

    `written` are the traces of those before it.
    """
    from roamcheck.app import report
    from roamcheck.checker.check import write_traces
    from roamcheck.checker.runs import searching

    from .check import tell_counterexamples

    name = target if isinstance(target, str) else target.name
    try:
        asked = to_question(load_scenario(target) if isinstance(target, str) else target, options)
        with report.status(asked.scenario.name) as tick:
            named, observe = frozenset(options["properties"]), observer(tick)
            given = searching.search(
                asked, to_effort(options), named=named, observe=observe, mutant=options["mutant"]
            )
    except BAD_INPUT as error:
        lines.add({"scenario": None, "file": name, "error": str(error)})
        return refuse(error)
    code = given.exit_code
    try:
        if folder is not None:
            given = searching.with_answer(given, write_traces(given.answer, Path(folder), written))
    except FileError as error:
        code = refuse(error)
    lines.add(searching.as_record(given))
    for what in given.disagreements:
        report.warn(f"error: {name}: {what}")
    if given.failed is not None:  # nobody's input is to blame: the model itself raised
        report.warn(f"error: {name}: the model failed: {given.failed}")
    for warning in given.answer.warnings:
        report.warn(f"warning: {asked.scenario.name}: {warning}")
    if not lines.quiet:
        if apart:
            report.say("")
        show(given)
        tell_counterexamples(given.answer, tell)
    return code


def to_effort(options: SearchOptions) -> Any:
    """The options that say how to search."""
    from roamcheck.checker.runs.searching import Effort

    folder = options["database"]
    return Effort(
        options["strategy"],
        not options["no_targets"],
        options["examples"],
        options["steps"],
        options["seed"],
        options["seconds"],
        None if folder is None else Path(folder),
        options["compare"],
    )


def observer(tick: Callable[[str], None]) -> Callable[[Any], None]:
    """What a search reports, in words."""

    def observe(now: Any) -> None:
        rate = now.steps / now.seconds if now.seconds else 0
        found = f"{now.found} properties violated" if now.found != 1 else "1 property violated"
        tick(
            f"{now.examples:,} of {now.of:,} runs, {now.steps:,} steps, {rate:,.0f} steps/s,"
            f" {now.states:,} states seen, {found}"
        )

    return observe


def show(given: Any) -> None:
    """The verdicts, how they came about, and how far the search went."""
    from roamcheck.app import report

    report.verdicts(given.answer)
    if given.answer.model is None:
        return
    runs = "1 run" if given.examples == 1 else f"{given.examples:,} runs"
    report.say(
        f"{runs} {given.effort.says()}: {given.steps:,} steps, the longest run {given.reached},"
        f" {given.states:,} states seen; {given.seconds:.2f} s"
    )
    if given.hits:
        rows = []
        for name, hit in sorted(given.hits.items(), key=lambda item: item[1].example):
            shortest = "not known" if hit.shortest is None else str(hit.shortest)
            rows.append([name, f"{hit.example:,}", str(hit.length), str(hit.shrunk), shortest])
        report.table(["found", "in run", "steps", "shrunk to", "shortest (breadth first)"], rows)
