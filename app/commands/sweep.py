"""`roamcheck sweep`: many scenarios × protocols × readings × assumptions × seeds, on
Spark or in one process, into a folder of Parquet files.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from importlib.util import find_spec
from pathlib import Path
from time import monotonic
from typing import Any, Unpack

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
from roamcheck.spec.errors import (
    EngineSetupError,
    RoamcheckError,
    UsageError,
)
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

ALL, NONE = "all", "none"
SEEDS = 3
ENUMERATION = (*SIZES, "kinds", "leaders", "unordered", "where", "at_most")

AXES = (
    click.option(
        "--protocol",
        "protocols",
        multiple=True,
        type=click.Choice([*KNOWN_PROTOCOLS, ALL]),
        help="Repeatable; all: each (default: the file's).",
    ),
    click.option(
        "--readings",
        multiple=True,
        type=click.Choice([*NAMED_SETS, ALL]),
        help="A named set, repeatable (default: the file's own).",
    ),
    click.option(
        "--reading",
        multiple=True,
        metavar="NAME=VALUE",
        help="One reading, in all jobs (repeatable).",
    ),
    click.option(
        "--world",
        "worlds",
        multiple=True,
        type=click.Choice([*WORLDS, BOTH_WORLDS]),
        help="As in check; repeatable.",
    ),
    click.option(
        "--in-flight",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["in-flight"]),
        help="As in check; repeatable.",
    ),
    click.option(
        "--bounce",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["bounce"]),
        help="As in check; repeatable.",
    ),
    click.option(
        "--client-links",
        multiple=True,
        type=click.Choice(ASSUMPTIONS["client-links"]),
        help="As in check; repeatable.",
    ),
    click.option(
        "--radio",
        "radios",
        multiple=True,
        metavar="LOSS",
        help=(
            "reliable, detected:N or silent:N (repeatable); a file that fixes its losses itself is"
            " asked under those alone."
        ),
    ),
    click.option(
        "--property",
        "properties",
        multiple=True,
        metavar="NAME",
        help="Ask only this (repeatable).",
    ),
)
BUDGET = (
    click.option(
        "--max-states",
        type=click.IntRange(min=1),
        default=100_000,
        show_default=True,
        metavar="N",
        help="Of a job that is explored.",
    ),
    click.option(
        "--seeds",
        type=click.IntRange(min=0),
        default=SEEDS,
        show_default=True,
        metavar="N",
        help="Beyond them, N searches by runs.",
    ),
    click.option(
        "--seed",
        type=click.IntRange(0, 2**62),
        default=0,
        show_default=True,
        metavar="N",
        help="The first seed, and that of --generate.",
    ),
    click.option(
        "--strategy",
        type=click.Choice(STRATEGIES),
        default="swarm",
        show_default=True,
        help="Who chooses the steps of a run.",
    ),
    click.option(
        "--examples",
        type=click.IntRange(1, 10_000_000),
        default=200,
        show_default=True,
        metavar="N",
        help="Runs of a seed.",
    ),
    click.option(
        "--steps",
        type=click.IntRange(1, MAX_RUN_LENGTH),
        default=200,
        show_default=True,
        metavar="N",
        help="The longest run.",
    ),
)
SPARK = (
    click.option(
        "--master",
        metavar="URL",
        help=(
            f"Spark's master (default: local[*], or what spark-submit says); {NONE}: one process,"
            " no Spark."
        ),
    ),
    click.option(
        "--conf", multiple=True, metavar="NAME=VALUE", help="A Spark property (repeatable)."
    ),
)


def options_of(*groups: tuple[Callable[..., Any], ...]) -> Callable[..., Any]:
    """A decorator that adds all of them, in order."""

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
    help="Where the results go; all executors have to see this folder.",
)
@click.option(
    "--resume",
    is_flag=True,
    help="Go on with the sweep that is in DIR; what is done is not done again.",
)
@options_of(SPARK, AXES, BUDGET)
@click.option(
    "--generate",
    type=click.IntRange(1, 1_000_000),
    metavar="N",
    help="N scenarios drawn by Hypothesis, no larger than the bounds below.",
)
@click.option(
    "--set",
    "parameters",
    multiple=True,
    metavar="NAME=VALUES",
    help="Of a protocol of one's own, FILE.py: a parameter and its values, 1..4 or a,b,c.",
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
    """Ask every SCENARIO (a file, a folder of them, a bundled name, or `bundled` for all) under all
    combinations of what is given; or a protocol of one's own, FILE.py, under all that --set says.

    Each job is explored to its end, or within --max-states and then searched by runs of several
    seeds.  The results are Parquet files in DIR, which `roamcheck report DIR` reads.
    For FILE.py there are no seeded runs, and the results go to DIR/grid.jsonl instead.

    Exit code: 0 all hold, 1 something is violated, 2 bad input, 3 undecided, 130 interrupted;
    what is finished is kept.
    """
    from roamcheck.app import report

    need_parquet()
    from roamcheck.checker.pubsub.sweep.driver import outcomes
    from roamcheck.checker.pubsub.sweep.folder import Folder

    if not scenarios and options["generate"] is None and not options["enumerating"]:
        raise click.UsageError("name SCENARIOs, or give --generate N, or --enumerate and bounds")
    lines, began = report.JsonLines(json_to), monotonic()
    if options["master"] == NONE:
        warn_unused(["conf"], "with --master none")
    if any(map(loader.takes_params, scenarios)):
        from .grid import sweep_grid

        if len(scenarios) > 1:
            raise click.UsageError("a Python model is swept alone: name one")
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
    folder = Folder(Path(out).absolute())
    jobs, code = gather(scenarios, options)
    if code is None:
        code = done(folder, jobs, described(scenarios, options), resume, options)
    try:
        found = (
            outcomes(folder)
            if code in (None, ExitCode.INTERRUPTED, ExitCode.UNDECIDED) and folder.path.is_dir()
            else None
        )
        if found is not None:
            total = {
                "out": out,
                "questions": len(jobs),
                "complete": code is None,
                **found.as_record(),
                "seconds": round(monotonic() - began, 3),
            }
            lines.add(total)
            lines.close()
    except FileError as error:
        sys.exit(refuse(error))
    if found is not None and not lines.quiet:
        show(out, found, len(jobs), monotonic() - began)
    if code is ExitCode.INTERRUPTED:
        report.warn("interrupted; what is finished is kept, and --resume goes on from there")
    sys.exit(found.exit_code if found is not None and code is None else code)


def need_parquet() -> None:
    """Exits with one line where pyarrow is not installed."""
    if find_spec("pyarrow") is None:
        sys.exit(refuse(EngineSetupError(f"pyarrow is not installed: {install_hint('spark')}")))


# ---- what is asked -------------------------------------------------------------------------------


def gather(scenarios: tuple[str, ...], options: SweepOptions) -> tuple[list[Any], ExitCode | None]:
    """The jobs, and what ended the gathering too early."""
    from roamcheck.checker.pubsub.sweep.jobs import Source, questions

    sources: list[Source] = []

    def enumerate_all() -> int:
        found = [Source("enumerated", scenario) for scenario in generate_scenarios(options)]
        sources.extend(found)
        return len(found)

    try:
        sources += list(given(scenarios, options))
        code = run_enumeration(enumerate_all, options) if options["enumerating"] else None
        return list(questions(sources, to_axes(options))) if code is None else [], code
    except RoamcheckError as error:
        return [], refuse(error)
    except KeyboardInterrupt:
        return [], ExitCode.INTERRUPTED


def given(scenarios: tuple[str, ...], options: SweepOptions) -> Iterator[Any]:
    """Yield the named scenarios, then the generated ones."""
    from roamcheck.checker.pubsub.random_scenarios import Bounds
    from roamcheck.checker.pubsub.sweep.sources import generated, named

    yield from named(scenarios)
    if options["generate"] is not None:
        bounds = Bounds(
            options["generate"], max(2, options["brokers"][-1]), max(1, options["subscribers"][-1])
        )
        yield from generated(
            bounds, options["seed"], [name or "mft-pubsub" for name in to_axes(options).protocols]
        )


def to_axes(options: SweepOptions) -> Any:
    """Raises UsageError."""
    from roamcheck.checker.pubsub.sweep.jobs import Axes, to_radio

    def several(given: tuple[str, ...], every: Any = ()) -> tuple[str | None, ...]:
        chosen = tuple(every) if ALL in given else given
        return tuple(dict.fromkeys(chosen)) or (None,)

    return Axes(
        several(options["protocols"], PROTOCOLS),
        several(options["readings"], NAMED_SETS),
        tuple(parse_assignments(options["reading"], "--reading").items()),
        tuple(WORLDS) if BOTH_WORLDS in options["worlds"] else several(options["worlds"]),
        several(options["in_flight"]),
        several(options["bounce"]),
        several(options["client_links"]),
        tuple(dict.fromkeys(map(to_radio, options["radios"]))) or (None,),
        options["properties"],
    )


def described(scenarios: tuple[str, ...], options: SweepOptions) -> dict[str, Any]:
    """What the folder keeps, to tell one sweep from another."""
    all_of: dict[str, Any] = {**options}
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
    budget = ("max_states", "seeds", "seed", "strategy", "examples", "steps", "generate")
    bounds = (
        {name: str(all_of[name]) for name in ENUMERATION}
        if options["enumerating"] or options["generate"] is not None
        else None
    )
    chosen = {name: list(all_of[name]) for name in axes} | {name: all_of[name] for name in budget}
    return {"version": version(), "scenarios": list(scenarios), **chosen, "bounds": bounds}


# ---- doing it ------------------------------------------------------------------------------------


def done(
    folder: Any, jobs: list[Any], asked: dict[str, Any], resume: bool, options: SweepOptions
) -> ExitCode | None:
    """Do the jobs; what ended it too early."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.sweep.driver import Work
    from roamcheck.checker.pubsub.sweep.jobs import Budget

    seeds = tuple(range(options["seed"], options["seed"] + options["seeds"]))
    budget = Budget(
        options["max_states"], options["strategy"], seeds, options["examples"], options["steps"]
    )
    try:
        if options["strategy"] == "hypothesis":
            from roamcheck.checker.sampling.search import import_hypothesis_guide

            import_hypothesis_guide()
        if resume and folder.manifest() is None:
            report.warn(f"note: {folder.path} holds no sweep yet: it begins anew")
        if folder.begin(asked, jobs, resume):
            folder.tidy()
            folder.see()
    except RoamcheckError as error:
        return refuse(error)
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    try:
        with report.status() as tell:
            run_all(
                Work(folder, budget), jobs, lambda phase, text: tell(f"{phase}: {text}"), options
            )
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except (FileError, OSError, MemoryError, RuntimeError) as error:  # of this machine, or of Spark
        report.warn(
            f"error: the sweep ended early: {error or type(error).__name__}; what is finished is"
            " kept, and --resume goes on from there"
        )
        return ExitCode.UNDECIDED
    except (UsageError, EngineSetupError) as error:  # after FileError, which is a UsageError
        folder.forget()
        return refuse(error)
    finally:
        folder.tidy()
    return None


def run_all(
    work: Any, jobs: list[Any], observe: Callable[[str, str], None], options: SweepOptions
) -> None:
    """Here, or on Spark.

    Raises what doing a job raises, UsageError, EngineSetupError, SparkFailed, KeyboardInterrupt.
    """
    from roamcheck.checker.pubsub.sweep.driver import in_this_process
    from roamcheck.checker.pubsub.sweep.driver import sweep as do_all

    if options["master"] == NONE:
        do_all(work, jobs, in_this_process, observe)
        return
    from roamcheck.checker.pubsub.sweep.spark_executor import SETTINGS, on_spark
    from roamcheck.checker.spark.session import spark_session

    observe("start", "Spark")
    with spark_session(
        options["master"],
        {**SETTINGS, **parse_assignments(options["conf"], "--conf")},
        "roamcheck sweep",
        quick=True,
    ) as session:
        do_all(work, jobs, on_spark(session), observe)


def show(out: str, found: Any, questions: int, seconds: float) -> None:
    """How many jobs came to what."""
    from roamcheck.app import report

    words = [*dict.fromkeys([*found.explored, *found.searched])]
    words.sort(key=["violated", "undecided", "holds", "not-applicable", "error"].index)
    report.say(
        f"{questions:,} questions, {found.explored.total():,} explored, {found.searched.total():,}"
        f" searches by seed; {seconds:.1f} s"
    )
    report.table(
        ["outcome", "explored", "searched"],
        [[word, f"{found.explored[word]:,}", f"{found.searched[word]:,}"] for word in words],
    )
    for place, why in [*found.refused, *found.failed]:
        report.warn(f"error: {why if why.startswith(place) else f'{place}: {why}'}")
    report.say(f"the rows are in {out}; roamcheck report {out} tells what they say")
