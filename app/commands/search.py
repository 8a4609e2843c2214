"""`roamcheck search`: randomized search of models that are too large to check exhaustively."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Unpack

import click

from roamcheck.app import report
from roamcheck.app.help_sections import SectionedCommand
from roamcheck.app.options import (
    common_options,
    given_options,
    load_target,
    reject_options,
    set_option,
    trace_options,
    warn_unused,
    world_option,
)
from roamcheck.app.results import Reporter
from roamcheck.app.sampling_options import (
    NODES,
    REGRESSIONS,
    SEED,
    SearchOptions,
    search_config_options,
)
from roamcheck.checker import loader
from roamcheck.checker.core.results.out_of_time import result_in_time
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.options import (
    COMPARED_PROGRAM_STATES,
    COMPARED_STATES,
    DEFAULT_RUN_LENGTH,
    DEFAULT_RUNS,
    HUNT_BOUNDS,
    MAX_RUN_LENGTH,
    STRATEGIES,
    SamplingOptions,
)
from roamcheck.checker.core.support.time_limit import TimeLimit
from roamcheck.checker.core.verdicts.verdict import ExitCode
from roamcheck.checker.explorer.sampling.sampler import SamplingProgress
from roamcheck.checker.explorer.sampling.search import search_system
from roamcheck.checker.pubsub.radio import parse_radio

from .papers.options import Range

Z3_SOLUTIONS = 200  # unless --examples is given
RUNS_PER_SCENARIO = 100  # of --generate, likewise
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

HELP_SECTIONS = {
    "Search limits": "--seconds --first --examples --steps --seed",
    "Model": "--set --nodes --property --world --losses",
    "Hunts, instead of a MODEL": (
        "--brokers --protocol --subscribers --moves --kinds --regressions --cost"
    ),
    "Output": "--tell --traces --json --help",
    "Strategy": "--strategy --guide --reach --no-targets --database --compare --debug",
    "Bundled publish/subscribe protocols only": (
        "--readings --reading --in-flight --bounce --client-links --radio --notice --repeats"
        " --periods --mutant"
    ),
}


@click.command(
    cls=SectionedCommand,
    sections=HELP_SECTIONS,
    epilog="Example: roamcheck search --brokers 2-32 --seconds 60 --first",
)
@click.argument("targets", nargs=-1, metavar="[MODEL…]")
@world_option()
@search_config_options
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
    default=DEFAULT_RUNS,
    show_default=True,
    metavar="N",
    help="Number of runs to sample. A hunt with --seconds has no default.",
)
@click.option(
    "--steps",
    type=click.IntRange(1, MAX_RUN_LENGTH),
    default=DEFAULT_RUN_LENGTH,
    show_default=True,
    metavar="N",
    help="Maximum number of steps per run. A hunt has no default.",
)
@SEED
@click.option(
    "--seconds",
    type=click.FloatRange(min=0, min_open=True),
    metavar="S",
    help="Time limit in seconds. Results may then vary for the same seed.",
)
@click.option("--first", is_flag=True, help="Stop at the first violation.")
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
@NODES
@click.option(
    "--brokers",
    type=Range(),
    metavar="N|A-B",
    help="Hunt, without MODEL: each run draws a network with this many brokers.",
)
@click.option(
    "--subscribers",
    type=Range(),
    metavar="N|A-B",
    help="Subscribers in each run of a hunt (default: up to as many as brokers).",
)
@click.option(
    "--moves",
    type=Range(),
    metavar="N|A-B",
    help="Moves in each run of a hunt, including publications (default: 10-30).",
)
@click.option(
    "--kinds",
    metavar="KIND,…",
    help="Kinds of moves in a hunt, as in `check` (default: all that the protocol should survive).",
)
@REGRESSIONS
@click.option(
    "--cost",
    is_flag=True,
    help="Do not hunt, but compare the messages and bytes of a variant with those of its base.",
)
@click.option("--generate", type=click.IntRange(1, 100_000), hidden=True)
@click.option("--budget", type=click.IntRange(0, 5), default=1, hidden=True)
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

    With --nodes, hunt for bugs of a Python model: each run passes its function another `graph`,
    and a failure is shrunk to a small one.

    With --brokers and no MODEL, hunt for bugs of a bundled protocol or a variant. Each run draws
    its own network and moves, and a failure is shrunk to a small scenario.

    With --cost, a variant and its base make the same moves, and their traffic is compared. The exit
    code is then 0, or 3 if no pair is left or the variant fails first in one.

    With --guide z3 and --reach, Z3 looks for a run of a scenario that reaches a condition, and no
    property is checked.

    Exit code: 1 a property is violated, 2 bad input, 3 no violation found, 4 a trace does
    not replay, 130 interrupted.
    """
    validate_options(targets, options)
    split_radio(options)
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
    reporter = Reporter(json_to, traces, tell, saves_traces=not options["cost"])
    if options["nodes"] is not None:
        from .network_hunt import hunt_network

        hunt_one = partial(hunt_network, reporter, options, progress_text)
        sys.exit(reporter.for_each(targets, given, hunt_one))
    if targets:
        sys.exit(reporter.for_each(targets, given, partial(search_target, reporter, options)))
    if options["cost"]:
        from .papers.paired_costs import compare_costs

        sys.exit(reporter.for_each(["hunt"], (), lambda *_: compare_costs(reporter, options)))
    if options["generate"] is None:
        from .papers.hunt import hunt

        describe = partial(progress_text, "hunt")
        sys.exit(reporter.for_each(["hunt"], (), lambda *_: hunt(reporter, options, describe)))
    # The rest is the deprecated `--generate`: find a random scenario that fails, then search it.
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


def split_radio(options: SearchOptions) -> None:
    """Turn `--radio silent:2`, as `sweep` spells it, into `--radio silent --losses 2`."""
    if (text := options["radio"]) is None:
        return
    radio = parse_radio(text)
    options["radio"] = radio.kind
    if radio.losses:
        if options["losses"] not in (None, radio.losses):
            raise click.UsageError(f"--radio {text} contradicts --losses {options['losses']}")
        options["losses"] = radio.losses


def validate_options(targets: Sequence[str], options: SearchOptions) -> None:
    """Refuse options that do not go together, and warn about those without effect."""
    if options["nodes"] is not None:
        validate_network_options(targets)
        return
    if not targets and options["generate"] is None:
        validate_hunt_options()
        return
    reject_options(["cost"], "needs --brokers and no MODEL; for a scenario, use check --cost")
    reject_options(["regressions"], "applies only to a hunt: --brokers and no MODEL")
    if targets:
        if options["generate"] is not None:
            raise click.UsageError("--generate takes no MODEL")
        warn_unused(HUNT_BOUNDS, "with a MODEL; leave that out to hunt")
        warn_unused(["budget"], "without --generate")
    else:
        reject_options(["given"], "applies only to Python models")  # "given" is --set
        warn_unused(("database", "no_targets"), "with --generate")
    if (options["guide"] is None) != (options["reach"] is None):
        raise click.UsageError("--guide z3 and --reach CONDITION must be used together")
    if options["guide"] is not None:
        for target in targets:
            loader.require_scenario(target, "--guide z3")
        reject_options(SAMPLING_ONLY, "cannot be used with --guide z3")
        warn_unused(["properties", "first"], "with --guide z3")
    if options["mutant"] is not None:
        warn_unused(["traces"], "with --mutant")  # a run with an injected bug saves no traces


def validate_network_options(targets: Sequence[str]) -> None:
    if not targets:
        raise click.UsageError(
            "--nodes needs a Python MODEL; for a bundled protocol, use --brokers"
        )
    reject_options(["moves", "kinds"], "does not apply with --nodes; use Network(may=, at_most=)")
    of_scenarios = ["brokers", "subscribers", "regressions", "cost", "guide", "reach", "generate"]
    reject_options([*of_scenarios, "budget"], "is for the bundled protocols, and not for --nodes")
    warn_unused(["database", "no_targets", "compare"], "in a hunt")


def validate_hunt_options() -> None:
    if not given_options(["brokers"]):
        raise click.UsageError("Missing argument 'MODEL…', or --brokers for a hunt")
    reject_options(["given"], "applies only to Python models")
    reject_options(["guide", "reach"], "needs a scenario, which a hunt does not have")
    reject_options(["periods"], "needs a heartbeat overlay, which a hunt does not have")
    reject_options(["budget"], "does not apply to a hunt; use --moves")
    warn_unused(["database", "no_targets", "compare"], "in a hunt")
    if given_options(["cost"]):
        reject_options(["losses", "repeats"], "does not apply to --cost, whose moves wait for rest")
        reject_options(["regressions"], "cannot be used with --cost, which looks for no bugs")
        warn_unused(["first", "traces", "tell"], "with --cost")


def search_target(
    reporter: Reporter, options: SearchOptions, target: loader.Target, params: Sequence[str]
) -> ExitCode:
    """Sample one target, report the result, and return its exit code.

    `params` are the NAME=VALUE arguments of `--set`.
    """
    limit = TimeLimit(options["seconds"], only_if_stalled=True)
    system = limit.run(partial(load_target, target, options, params))
    sampling = SamplingOptions(
        strategy=options["strategy"],
        targets=not options["no_targets"],
        examples=options["examples"],
        max_steps=options["steps"],
        seed=options["seed"],
        seconds=limit.seconds_left,
        database=None if options["database"] is None else Path(options["database"]),
        compare=options["compare"],
        first=options["first"],
    )
    with reporter.model_output(), report.status() as show:
        sample = partial(
            search_system,
            system,
            sampling,
            progress=lambda progress: show(progress_text(system.name, progress)),
            on_violation=reporter.announce,
        )
        result = result_in_time(limit, system, sampling.strategy, sample)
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
    limit = "" if progress.max_examples is None else f" of {progress.max_examples:,}"
    counts = (
        f": {progress.examples:,}{limit} runs, {rate:,.0f} steps/s,"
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
