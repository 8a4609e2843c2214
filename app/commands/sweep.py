"""`roamcheck sweep`: check many configurations, on Spark or in one process."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from importlib.util import find_spec
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Any, Unpack

import click

from roamcheck.app.options import (
    BOTH_WORLDS,
    SweepOptions,
    common_options,
    parse_assignments,
    refuse,
    refuse_target,
    reject_options,
    warn_unused,
)
from roamcheck.checker import loader
from roamcheck.checker.extras import install_hint
from roamcheck.checker.files import FileError
from roamcheck.checker.options import MAX_RUN_LENGTH, STRATEGIES, require_choice
from roamcheck.checker.sources import version
from roamcheck.checker.verdict import ExitCode
from roamcheck.model.scenario import ASSUMPTIONS, WORLDS
from roamcheck.spec.errors import EngineSetupError, RoamcheckError, UsageError
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS

from .enumerate import (
    SIZES,
    enumeration_options,
    generate_scenarios,
    reject_enumeration_bounds,
    run_enumeration,
)

if TYPE_CHECKING:
    from roamcheck.checker.pubsub.sweep.driver import ChunkTask, Outcomes
    from roamcheck.checker.pubsub.sweep.folder import SweepFolder
    from roamcheck.checker.pubsub.sweep.jobs import Axes, Job, Source

ALL, NONE = "all", "none"
DEFAULT_SEEDS = 3
ENUMERATION_BOUNDS = (*SIZES, "kinds", "leaders", "unordered", "where", "at_most")

AXIS_OPTIONS = (
    click.option(
        "--protocol",
        "protocols",
        multiple=True,
        type=click.Choice([*KNOWN_PROTOCOLS, ALL]),
        help="Protocol to check, or all (repeatable; default: the scenario's).",
    ),
    click.option(
        "--readings",
        multiple=True,
        type=click.Choice([*NAMED_SETS, ALL]),
        help="Named set of readings (repeatable; default: the scenario's).",
    ),
    click.option(
        "--reading",
        multiple=True,
        metavar="NAME=VALUE",
        help="Override one reading in all jobs (repeatable).",
    ),
    click.option(
        "--world",
        "worlds",
        multiple=True,
        type=click.Choice([*WORLDS, BOTH_WORLDS]),
        help="Network assumptions, as in `check` (repeatable).",
    ),
    click.option(
        "--in-flight",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["in-flight"]),
        help="What happens to messages in flight when their link goes down (repeatable).",
    ),
    click.option(
        "--bounce",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["bounce"]),
        help="When an undelivered message returns to its sender (repeatable).",
    ),
    click.option(
        "--client-links",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["client-links"]),
        help="Whether client messages are queued or delivered instantly (repeatable).",
    ),
    click.option(
        "--radio",
        "radios",
        multiple=True,
        metavar="LOSS",
        help=(
            "Message loss: reliable, detected:N or silent:N (repeatable). A scenario that sets its"
            " own losses keeps them."
        ),
    ),
    click.option(
        "--property",
        "properties",
        multiple=True,
        metavar="NAME",
        help="Check only this property (repeatable).",
    ),
)
LIMIT_OPTIONS = (
    click.option(
        "--max-states",
        type=click.IntRange(min=1),
        default=100_000,
        show_default=True,
        metavar="N",
        help="State limit for each configuration.",
    ),
    click.option(
        "--seeds",
        type=click.IntRange(min=0),
        default=DEFAULT_SEEDS,
        show_default=True,
        metavar="N",
        help="Number of random searches for each configuration that exceeds --max-states.",
    ),
    click.option(
        "--seed",
        type=click.IntRange(0, 2**62),
        default=0,
        show_default=True,
        metavar="N",
        help="Seed of the first random search, and of --generate.",
    ),
    click.option(
        "--strategy",
        type=click.Choice(STRATEGIES),
        default="swarm",
        show_default=True,
        help="How a random search chooses steps.",
    ),
    click.option(
        "--examples",
        type=click.IntRange(1, 10_000_000),
        default=200,
        show_default=True,
        metavar="N",
        help="Runs per random search.",
    ),
    click.option(
        "--steps",
        type=click.IntRange(1, MAX_RUN_LENGTH),
        default=200,
        show_default=True,
        metavar="N",
        help="Maximum steps per run.",
    ),
)
SPARK_OPTIONS = (
    click.option(
        "--master",
        metavar="URL",
        help=(
            f"Spark master URL (default: spark-submit's, or local[*]); {NONE} runs in one process"
            " without Spark."
        ),
    ),
    click.option(
        "--conf", multiple=True, metavar="NAME=VALUE", help="A Spark property (repeatable)."
    ),
)


def add_options(*groups: tuple[Callable[..., Any], ...]) -> Callable[..., Any]:
    """Return a decorator that adds the given groups of click options, in order."""

    def add(command: Callable[..., Any]) -> Callable[..., Any]:
        for option in reversed([option for group in groups for option in group]):
            command = option(command)
        return command

    return add


@click.command(
    epilog=(
        "Example: roamcheck sweep bundled --protocol all --readings all --radio reliable --radio"
        " silent:1 --out sweep.d"
    )
)
@click.argument("scenarios", nargs=-1, metavar="SCENARIO|FOLDER…")
@click.option(
    "--out",
    required=True,
    metavar="DIR",
    help="Output folder; all executors must be able to access it.",
)
@click.option(
    "--resume",
    is_flag=True,
    help="Continue the sweep in DIR, skipping finished jobs.",
)
@add_options(SPARK_OPTIONS, AXIS_OPTIONS, LIMIT_OPTIONS)
@click.option(
    "--generate",
    type=click.IntRange(1, 1_000_000),
    metavar="N",
    help="Add N scenarios generated by Hypothesis, within --brokers and --subscribers.",
)
@click.option(
    "--set",
    "parameters",
    multiple=True,
    metavar="NAME=VALUES",
    help="Values for a parameter of a Python model, such as n=1..4 or mode=a,b (repeatable).",
)
@enumeration_options
@common_options
def sweep(
    scenarios: tuple[str, ...],
    out: str,
    resume: bool,
    parameters: tuple[str, ...],
    json_to: str | None,
    **options: Unpack[SweepOptions],
) -> None:
    """Check many scenarios, or one Python model, under every combination of options.

    SCENARIO is a TOML file, a folder of them, a bundled name, or `bundled` for all. Each
    configuration is explored up to --max-states; if it has more states, seeded random searches
    follow. The results are Parquet files in DIR, which `roamcheck report DIR` summarizes.

    A Python model, FILE.py, is checked for every combination of the --set values. It gets no random
    searches, and the results go to DIR/grid.jsonl.

    Exit code: 0 all hold, 1 violation, 2 bad input, 3 undecided, 130 interrupted (finished jobs are
    kept).
    """
    from roamcheck.app import report

    require_pyarrow()
    from roamcheck.checker.pubsub.sweep.driver import count_outcomes
    from roamcheck.checker.pubsub.sweep.folder import SweepFolder

    if not scenarios and options["generate"] is None and not options["enumerating"]:
        raise click.UsageError(
            "nothing to sweep; pass a SCENARIO or --generate N, or --enumerate with bounds"
        )
    lines, start_time = report.JsonLines(json_to), monotonic()
    if options["master"] == NONE:
        warn_unused(["conf"], "with --master none")
    if any(map(loader.takes_params, scenarios)):
        from .grid import sweep_grid

        if len(scenarios) > 1:
            raise click.UsageError(
                f"a Python model must be the only target of a sweep, got {len(scenarios)} targets"
            )
        try:
            sys.exit(
                sweep_grid(
                    scenarios[0],
                    parse_assignments(parameters, "--set"),
                    Path(out),
                    lines,
                    resume,
                    options,
                )
            )
        except RoamcheckError as error:
            sys.exit(refuse_target(scenarios[0], error, lines))
    reject_options(["parameters"], "applies only to Python models")
    if not options["seeds"]:
        seed = () if options["generate"] else ("seed",)
        warn_unused((*seed, "strategy", "examples", "steps"), "with --seeds 0")
    for name in options["properties"]:
        require_choice("--property", name, tuple(PROPERTIES))
    if not options["enumerating"]:
        reject_enumeration_bounds(*(("brokers", "subscribers") if options["generate"] else ()))
    code: ExitCode | None = None
    folder = SweepFolder(Path(out).absolute())
    jobs, code = collect_jobs(scenarios, options)
    if code is None:
        code = execute_sweep(folder, jobs, manifest_options(scenarios, options), resume, options)
    try:
        counts = (
            count_outcomes(folder)
            if code in (None, ExitCode.INTERRUPTED, ExitCode.UNDECIDED) and folder.path.is_dir()
            else None
        )
        if counts is not None:
            total = {
                "out": out,
                "questions": len(jobs),
                "complete": code is None,
                **counts.to_json(),
                "seconds": round(monotonic() - start_time, 3),
            }
            lines.add(total)
            lines.close()
    except FileError as error:
        sys.exit(refuse(error))
    if counts is not None and not lines.quiet:
        print_outcomes(out, counts, len(jobs), monotonic() - start_time)
    if code is ExitCode.INTERRUPTED:
        report.warn("interrupted; finished jobs are kept; pass --resume to continue")
    sys.exit(counts.exit_code if counts is not None and code is None else code)


def require_pyarrow() -> None:
    """Exit with an installation hint if pyarrow is missing."""
    if find_spec("pyarrow") is None:
        sys.exit(refuse(EngineSetupError(f"pyarrow is not installed: {install_hint('spark')}")))


# ---- planning ------------------------------------------------------------------------------------


def collect_jobs(
    scenarios: tuple[str, ...], options: SweepOptions
) -> tuple[list[Job], ExitCode | None]:
    """Return the jobs, and an exit code if collecting them failed or was interrupted."""
    from roamcheck.checker.pubsub.sweep.jobs import Source, make_jobs

    sources: list[Source] = []

    def enumerate_all() -> int:
        new_sources = [Source("enumerated", scenario) for scenario in generate_scenarios(options)]
        sources.extend(new_sources)
        return len(new_sources)

    try:
        sources += list(collect_sources(scenarios, options))
        code = run_enumeration(enumerate_all, options) if options["enumerating"] else None
        return list(make_jobs(sources, to_axes(options))) if code is None else [], code
    except RoamcheckError as error:
        return [], refuse(error)
    except KeyboardInterrupt:
        return [], ExitCode.INTERRUPTED


def collect_sources(scenarios: tuple[str, ...], options: SweepOptions) -> Iterator[Source]:
    """Yield the named scenarios, then the generated ones."""
    from roamcheck.checker.pubsub.random_scenarios import Bounds
    from roamcheck.checker.pubsub.sweep.sources import generate_sources, load_sources

    yield from load_sources(scenarios)
    if options["generate"] is not None:
        bounds = Bounds(
            options["generate"], max(2, options["brokers"][-1]), max(1, options["subscribers"][-1])
        )
        yield from generate_sources(
            bounds, options["seed"], [name or "mft-pubsub" for name in to_axes(options).protocols]
        )


def to_axes(options: SweepOptions) -> Axes:
    """Return the sweep axes that the options select. Raises UsageError."""
    from roamcheck.checker.pubsub.sweep.jobs import Axes, parse_radio

    def axis(values: tuple[str, ...], all_values: Iterable[str] = ()) -> tuple[str | None, ...]:
        chosen = tuple(all_values) if ALL in values else values
        return tuple(dict.fromkeys(chosen)) or (None,)

    return Axes(
        axis(options["protocols"], PROTOCOLS),
        axis(options["readings"], NAMED_SETS),
        tuple(parse_assignments(options["reading"], "--reading").items()),
        tuple(WORLDS) if BOTH_WORLDS in options["worlds"] else axis(options["worlds"]),
        axis(options["in_flight"]),
        axis(options["bounce"]),
        axis(options["client_links"]),
        tuple(dict.fromkeys(map(parse_radio, options["radios"]))) or (None,),
        options["properties"],
    )


def manifest_options(scenarios: tuple[str, ...], options: SweepOptions) -> dict[str, Any]:
    """Return the options that identify this sweep in its manifest."""
    values: dict[str, Any] = {**options}
    axes = (
        "protocols",
        "readings",
        "reading",
        "worlds",
        "in_flight",
        "bounce",
        "client_links",
        "radios",
        "properties",
    )
    limits = ("max_states", "seeds", "seed", "strategy", "examples", "steps", "generate")
    bounds = (
        {name: str(values[name]) for name in ENUMERATION_BOUNDS}
        if options["enumerating"] or options["generate"] is not None
        else None
    )
    chosen = {name: list(values[name]) for name in axes} | {name: values[name] for name in limits}
    return {"version": version(), "scenarios": list(scenarios), **chosen, "bounds": bounds}


# ---- execution -----------------------------------------------------------------------------------


def execute_sweep(
    folder: SweepFolder,
    jobs: list[Job],
    identity: dict[str, Any],
    resume: bool,
    options: SweepOptions,
) -> ExitCode | None:
    """Prepare the folder and run the jobs. Return an exit code only if the sweep ends early."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.sweep.driver import ChunkTask
    from roamcheck.checker.pubsub.sweep.jobs import JobLimits

    seeds = tuple(range(options["seed"], options["seed"] + options["seeds"]))
    limits = JobLimits(
        options["max_states"], options["strategy"], seeds, options["examples"], options["steps"]
    )
    try:
        if options["strategy"] == "hypothesis":
            from roamcheck.checker.sampling.search import import_hypothesis_guide

            import_hypothesis_guide()
        if resume and folder.manifest() is None:
            report.warn(f"note: {folder.path} has no sweep to resume; starting a new one")
        if folder.prepare(identity, jobs, resume):
            folder.remove_partial_files()
            folder.verify_files()
    except RoamcheckError as error:
        return refuse(error)
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    try:
        with report.status() as set_status:
            dispatch_jobs(
                ChunkTask(folder, limits),
                jobs,
                lambda phase, text: set_status(f"{phase}: {text}"),
                options,
            )
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except (FileError, OSError, MemoryError, RuntimeError) as error:  # machine or Spark failure
        report.warn(
            f"error: the sweep ended early: {error or type(error).__name__}; finished jobs are"
            " kept; pass --resume to continue"
        )
        return ExitCode.UNDECIDED
    except (UsageError, EngineSetupError) as error:  # after FileError, which is a UsageError
        folder.discard_if_empty()
        return refuse(error)
    finally:
        folder.remove_partial_files()
    return None


def dispatch_jobs(
    task: ChunkTask, jobs: list[Job], observe: Callable[[str, str], None], options: SweepOptions
) -> None:
    """Run the jobs on Spark, or in this process with `--master none`.

    Raises the jobs' exceptions, UsageError, EngineSetupError, SparkJobError, KeyboardInterrupt.
    """
    from roamcheck.checker.pubsub.sweep.driver import run_in_process, run_sweep

    if options["master"] == NONE:
        run_sweep(task, jobs, run_in_process, observe)
        return
    from roamcheck.checker.pubsub.sweep.spark_executor import SETTINGS, spark_runner
    from roamcheck.checker.spark.session import spark_session

    observe("start", "Spark")
    with spark_session(
        options["master"],
        {**SETTINGS, **parse_assignments(options["conf"], "--conf")},
        "roamcheck sweep",
        fast_start=True,
    ) as session:
        run_sweep(task, jobs, spark_runner(session), observe)


def print_outcomes(out: str, counts: Outcomes, configurations: int, seconds: float) -> None:
    """Print the number of jobs per outcome, and any errors."""
    from roamcheck.app import report

    names = [*dict.fromkeys([*counts.explored, *counts.searched])]
    names.sort(key=["violated", "undecided", "holds", "not-applicable", "error"].index)
    report.say(
        f"{configurations:,} configurations, {counts.explored.total():,} explored,"
        f" {counts.searched.total():,} random searches; {seconds:.1f} s"
    )
    report.table(
        ["outcome", "explored", "searched"],
        [[name, f"{counts.explored[name]:,}", f"{counts.searched[name]:,}"] for name in names],
    )
    for origin, error in [*counts.rejected, *counts.failed]:
        report.warn(f"error: {error if error.startswith(origin) else f'{origin}: {error}'}")
    report.say(f"results are in {out}; summarize them with: roamcheck report {out}")
