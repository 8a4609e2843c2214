"""`roamcheck search`: randomized search of models that are too large to check exhaustively."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Unpack

import click

from roamcheck.app import report
from roamcheck.app.options import (
    common_options,
    config_options,
    given_options,
    load_target,
    reject_options,
    set_option,
    trace_options,
    warn_unused,
    world_option,
)
from roamcheck.app.results import Reporter
from roamcheck.app.sampling_options import SEED, SearchOptions
from roamcheck.checker import loader
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.options import (
    COMPARED_PROGRAM_STATES,
    COMPARED_STATES,
    MAX_RUN_LENGTH,
    STRATEGIES,
    SamplingOptions,
)
from roamcheck.checker.core.verdicts.verdict import ExitCode
from roamcheck.checker.explorer.sampling.sampler import SamplingProgress
from roamcheck.checker.explorer.sampling.search import search_system

from .papers.deprecated_options import BOUNDS, RUNS_PER_SCENARIO, generation_options

Z3_SOLUTIONS = 200  # unless --examples is given
PROGRESS_WIDTH = 66  # 80 columns, less the spinner and the elapsed time
SAMPLING_ONLY = (
    "strategy",
    "steps",
    "compare",
    "mutant",
    "no_targets",
    "database",
    "generate",
    "given",
)


@click.command(epilog="Example: roamcheck search hunt-child-above-parent --strategy swarm --seed 7")
@click.argument("targets", nargs=-1, metavar="MODEL…")
@world_option()
@config_options
@click.option(
    "--strategy",
    type=click.Choice(STRATEGIES),
    default=STRATEGIES[0],
    show_default=True,
    help="How to choose the steps of each run.",
)
@click.option(
    "--guide",
    type=click.Choice(["z3"]),
    help="Use Z3 to find an order of events that meets the --reach condition.",
)
@click.option(
    "--reach",
    metavar="CONDITION",
    help="Find a run that meets CONDITION (needs --guide z3).",
)
@click.option(
    "--no-targets",
    is_flag=True,
    help=(
        "Do not let Hypothesis maximize the model's measures (staleness, disagreement,"
        " hop-count error, queued events)."
    ),
)
@click.option(
    "--examples",
    type=click.IntRange(1, 10_000_000),
    default=2_000,
    show_default=True,
    metavar="N",
    help="Number of runs to sample.",
)
@click.option(
    "--steps",
    type=click.IntRange(1, MAX_RUN_LENGTH),
    default=200,
    show_default=True,
    metavar="N",
    help="Maximum number of steps per run.",
)
@SEED
@click.option(
    "--seconds",
    type=click.FloatRange(min=0, min_open=True),
    metavar="S",
    help="Time limit in seconds. Results may then vary for the same seed.",
)
@click.option(
    "--database",
    metavar="DIR",
    help="Folder in which Hypothesis stores failing runs, to try them first next time.",
)
@click.option(
    "--compare",
    type=click.IntRange(min=0),
    show_default=f"{COMPARED_STATES}; for programs, {COMPARED_PROGRAM_STATES}",
    metavar="N",
    help="Search N states breadth-first to see whether the traces are shortest (0: skip).",
)
@trace_options
@generation_options
@set_option
@common_options
def search(
    targets: tuple[str, ...],
    json_to: str | None,
    traces: str | None,
    tell: str,
    given: tuple[str, ...],
    **options: Unpack[SearchOptions],
) -> None:
    """Sample runs of each MODEL that is too large to check, and shrink those that fail.

    With --guide z3 and --reach, Z3 looks for a run of a scenario that reaches a condition, and no
    property is checked.

    Exit code: 1 a property is violated, 2 bad input, 3 no violation found, 4 a trace does
    not replay, 130 interrupted.
    """
    validate_options(targets, options)
    has_examples = bool(given_options(["examples"]))
    # `reach_all` exits, so nothing is sampled in this case.
    if options["reach"] is not None:
        from .papers.reach import reach_all

        options["examples"] = options["examples"] if has_examples else Z3_SOLUTIONS
        reach_all(
            targets,
            text=options["reach"],
            json_to=json_to,
            traces=traces,
            tell=tell,
            options=options,
        )
    reporter = Reporter(json_to, traces, tell)
    # The rest is the deprecated `--generate`: find a random scenario that fails, then search it.
    if options["generate"] is None:
        sys.exit(reporter.for_each(targets, given, partial(search_target, reporter, options)))
    from .papers import deprecated_search  # slow to import

    options["examples"] = options["examples"] if has_examples else RUNS_PER_SCENARIO
    failing = deprecated_search.find_failing_scenario(options, reporter.lines, reporter.folder)
    if failing is None:
        sys.exit(ExitCode.UNDECIDED)
    scenario, violated = failing
    options |= {
        "properties": (violated,),
        "strategy": "swarm",
        "database": None,
        "no_targets": False,
    }
    sys.exit(search_target(reporter, options, scenario, given))


def validate_options(targets: Sequence[str], options: SearchOptions) -> None:
    """Refuse options that do not go together, and warn about those without effect."""
    # Exactly one of MODEL and `--generate`, which makes up its own scenarios, must be given.
    if bool(targets) == (options["generate"] is not None):
        raise click.UsageError(
            "--generate takes no MODEL" if targets else "Missing argument 'MODEL…'"
        )
    if targets:
        warn_unused(BOUNDS, "without --generate")
    else:
        reject_options(["given"], "applies only to Python models")  # "given" is --set
        warn_unused(("database", "no_targets"), "with --generate")
    if (options["guide"] is None) != (options["reach"] is None):
        raise click.UsageError("--guide z3 and --reach CONDITION must be used together")
    if options["guide"] is not None:
        for target in targets:
            loader.require_scenario(target, "--guide z3")
        reject_options(SAMPLING_ONLY, "cannot be used with --guide z3")
        warn_unused(["properties"], "with --guide z3")
    if options["mutant"] is not None:
        warn_unused(["traces"], "with --mutant")  # a run with an injected bug saves no traces


def search_target(
    reporter: Reporter, options: SearchOptions, target: loader.Target, params: Sequence[str]
) -> ExitCode:
    """Sample one target, report the result, and return its exit code.

    `params` are the NAME=VALUE arguments of `--set`.
    """
    system = load_target(target, options, params)
    sampling = SamplingOptions(
        strategy=options["strategy"],
        targets=not options["no_targets"],
        examples=options["examples"],
        max_steps=options["steps"],
        seed=options["seed"],
        seconds=options["seconds"],
        database=None if options["database"] is None else Path(options["database"]),
        compare=options["compare"],
    )
    with reporter.model_output(), report.status() as show:
        result = search_system(
            system,
            sampling,
            progress=lambda progress: show(progress_text(system.name, progress)),
            on_violation=partial(reporter.announce, can_stop=False),
        )
    # Measures are the state metrics that Hypothesis maximizes, which `--no-targets` turns off.
    if result.model is not None and not system.builder().measures():
        warn_unused(["no_targets"], "on a model without measures")
    paths = reporter.record(result)
    if not reporter.lines.quiet:
        reporter.print_result(result, paths)
        print_discoveries(result)
        reporter.print_traces(result)
    return result.exit_code


def progress_text(name: str, progress: SamplingProgress) -> str:
    """Return the progress line, shortening the model's name if the line would be too long."""
    rate = progress.steps / progress.seconds if progress.seconds else 0
    counts = (
        f": {progress.examples:,} of {progress.max_examples:,} runs, {rate:,.0f} steps/s,"
        f" {progress.traces} {'trace' if progress.traces == 1 else 'traces'}"
    )
    if progress.activity:
        counts = f": run {progress.examples:,}, {progress.activity}"
    width = PROGRESS_WIDTH - len(counts)
    return (name if len(name) <= width else f"{name[: width - 1]}…") + counts


def print_discoveries(result: Result) -> None:
    """Print in which run each trace was found, and how far it was shrunk."""
    # A discovery has the number of the run that found a trace (`example`), the trace's length
    # before shrinking, and the shortest length if a breadth-first search determined it.
    hits = [(p.discovery, name) for name, p in result.properties.items() if p.discovery]
    rows = [
        (
            result.system.label(name),
            f"{hit.example:,}",
            str(hit.length),
            str(result.traces[name].length),
            "unknown" if hit.shortest is None else str(hit.shortest),
        )
        for hit, name in sorted(hits, key=lambda item: item[0].example)
    ]
    report.property_table(
        ("found", "in run", "steps", "shrunk to", "shortest (breadth first)"), rows, ()
    )
