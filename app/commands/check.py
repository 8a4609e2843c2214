"""`roamcheck check`: explore every state of each model, and print verdicts and traces."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple, Unpack

import click

from roamcheck.app import report
from roamcheck.app.engines import engine_named
from roamcheck.app.help_sections import SectionedCommand
from roamcheck.app.options import (
    BOTH_WORLDS,
    ByteSize,
    CheckOptions,
    config_options,
    given_options,
    json_option,
    load_target,
    parse_assignments,
    refuse,
    reject_options,
    set_option,
    spark_options,
    trace_options,
    warn_unused,
    world_option,
)
from roamcheck.app.results import Reporter, wrap_command
from roamcheck.checker import loader
from roamcheck.checker.core.check import check_system
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.support.options import (
    ENGINES,
    NOT_WITH_DEVIATIONS,
    OVERLAP_BOUNDS,
    EngineOptions,
)
from roamcheck.checker.core.support.time_limit import TimeLimit, TimeLimitReached
from roamcheck.checker.core.verdicts.exit_code import worst
from roamcheck.checker.core.verdicts.verdict import ExitCode
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.errors import UsageError

from .papers.options import (
    CLIENT_SIZES,
    cost_option,
    enumeration_options,
    overlap_options,
    reject_enumeration_bounds,
)

SINGLE_MODEL_OPTIONS = (
    "checkpoint",
    "max_memory",
    "debug",
    "counts",
    "cost",
    "first",
    "given",
    "strict",
    "audit",
    "deviations",
)
HELP_SECTIONS = {  # what every model needs comes first
    "Model": "--set --property --world --losses --strict",
    "Search limits": (
        "--first --seconds --deviations --max-states --max-depth --max-memory --checkpoint --resume"
    ),
    "Output": "--tell --open --pages --traces --json --counts --help",
    "Engine": "--engine --workers --no-reduction --fingerprint-bits --audit --debug",
    "Spark (--engine spark)": "--master --conf --partitions",
    "Bundled publish/subscribe protocols only (TOML scenarios)": (
        "--protocol --readings --reading --in-flight --bounce --client-links --radio --notice"
        " --repeats --periods --mutant --cost"
    ),
    "Bundled protocols only: every network of some sizes, instead of a MODEL": (
        "--brokers --subscribers --filters --events --kinds --concurrent-moves --pending"
    ),
    "Bundled protocols only: generated scenarios of those sizes": (
        "--enumerate --components --publishers --moves --overlay --leaders --unordered --where"
        " --at-most --yes"
    ),
}


@click.command(
    cls=SectionedCommand,
    sections=HELP_SECTIONS,
    epilog="Example: roamcheck check protocol.py --losses 2 --open",
)
@click.argument("targets", nargs=-1, metavar="MODEL…")
@world_option(BOTH_WORLDS)
@config_options
@click.option(
    "--engine",
    type=click.Choice(ENGINES),
    default="tabled",
    show_default=True,
    help="tabled: memoized and compiled; reference: simple and slow; spark: distributed.",
)
@spark_options
@click.option(
    "--workers",
    type=click.IntRange(1, 64),
    metavar="N",
    default=1,
    help="Threads of the tabled engine (default: 1), or processes for --deviations (default: all"
    " cores, if it takes long). The result does not depend on it.",
)
@click.option(
    "--no-reduction",
    is_flag=True,
    help="Turn off partial-order and symmetry reduction: explore every state.",
)
@click.option(
    "--without", multiple=True, type=click.Choice(["partial-order", "symmetry"]), hidden=True
)
@click.option(
    "--fingerprint-bits",
    type=click.Choice(["64", "128"]),
    default="64",
    show_default=True,
    help="Size of the state fingerprints; more bits make a collision less likely.",
)
@click.option(
    "--max-memory",
    type=ByteSize(),
    metavar="SIZE",
    help="Spill states to disk above SIZE of memory, such as 4G or 800M.",
)
@click.option(
    "--checkpoint",
    metavar="DIR",
    help="Save the search to DIR after each BFS level (one MODEL only).",
)
@click.option(
    "--resume", is_flag=True, help="Continue the search saved in the --checkpoint folder."
)
@click.option(
    "--max-states",
    type=click.IntRange(min=1),
    metavar="N",
    help="Stop after N states; a partial search proves nothing.",
)
@click.option(
    "--max-depth",
    type=click.IntRange(min=0),
    metavar="N",
    help="Stop at depth N; a partial search proves nothing.",
)
@click.option(
    "--seconds",
    type=click.FloatRange(min=0, min_open=True),
    metavar="S",
    help="Stop after S seconds for each MODEL; a partial search proves nothing.",
)
@click.option("--first", is_flag=True, help="Stop at the first violation.")
@click.option(
    "--deviations",
    type=click.IntRange(min=0),
    metavar="K",
    help="Programs only: explore the executions with up to K delays, faults or other deviations.",
)
@click.option(
    "--strict",
    is_flag=True,
    help="Exit 3 instead of 0 if a result is vacuous, or a warning says that it may be wrong.",
)
@click.option(
    "--audit",
    type=click.IntRange(0),
    metavar="STEPS",
    help="Test a `holds` with this many steps on live objects; 0: none. Default: by model size.",
)
@trace_options
@click.option(
    "--open", "opens", is_flag=True, help="Open the printed counterexample in the browser."
)
@click.option("--pages", is_flag=True, help="Write an HTML page beside each saved trace.")
@click.option(
    "--counts",
    is_flag=True,
    help="Also print the search rate, transitions per action, and unused guards and moves.",
)
@cost_option
@click.option(
    "--debug",
    is_flag=True,
    help=(
        "Validate each step against its declared footprint (slow), and show the traceback of an"
        " internal error."
    ),
)
@set_option
@enumeration_options
@overlap_options
@json_option
def check(
    targets: tuple[str, ...],
    json_to: str | None,
    traces: str | None,
    tell: str,
    opens: bool,
    pages: bool,
    given: tuple[str, ...],
    without: tuple[str, ...],
    **options: Unpack[CheckOptions],
) -> None:
    """Explore all interleavings of each MODEL and give a verdict per property.

    MODEL is FILE.py, FILE.py:NAME, package.module:NAME, FILE.toml or a bundled scenario.

    With --brokers and no MODEL, check a publish/subscribe protocol on every network of those sizes,
    under any number of moves. Each subscriber may take any of the --filters, and --events counts
    those in play at a time.

    Exit code: 0 all hold, 1 a property is violated, 2 bad input, 3 undecided, 130 interrupted.
    """
    if without:  # partial order is the only reduction, so "symmetry" is already off
        report.warn("warning: --without is deprecated; use --no-reduction")
        options["no_reduction"] |= "partial-order" in without
    validate_options(targets, options)
    engine_options = to_engine_options(options)
    if options["enumerating"]:
        from .papers.enumerate import check_all

        check_all(options, json_to, traces)  # exits
    reporter = Reporter(json_to, traces, tell)
    reporter.hides_output = not options["debug"]
    if targets:
        code = reporter.for_each(
            targets, given, partial(check_target, reporter, options, engine_options)
        )
    else:
        from .papers.scopes import check_sizes

        code = reporter.for_each(
            ["closure"], (), lambda *_: check_sizes(reporter, options, engine_options)
        )
    if pages:
        code = worst([code, write_pages(reporter)])
    if opens:
        open_printed_trace(reporter)
    sys.exit(code)


def write_pages(reporter: Reporter) -> ExitCode:
    """Write the page of each saved trace. Return the exit code for a failure to do so, or 0."""
    from roamcheck.app.pages.export import write_page

    if reporter.folder is None:
        warn_unused(["pages"], "while no traces are saved; add --traces DIR")
    for _, path, trace in reporter.saved:
        try:
            with reporter.model_output():
                page = write_page(trace, path)
        except FileError as error:
            return refuse(error)
        report.warn(f"note: wrote {page}")
    return ExitCode.HOLDS


def open_printed_trace(reporter: Reporter) -> None:
    """Open the most relevant saved trace, which the terminal also shows, in the browser."""
    from .replay import open_page

    if not reporter.saved:
        report.warn("note: --open: there is no counterexample file to open")
        return
    _, path, trace = min(reporter.saved, key=lambda saved: saved.priority)
    open_page(trace, path)


def validate_options(targets: Sequence[str], options: CheckOptions) -> None:
    """Refuse incompatible options, and warn about those without effect."""
    for target in targets:
        # These two flags apply only to TOML scenarios, so a Python model is refused.
        for flag in given_options(("enumerating", "cost")):
            loader.require_scenario(target, flag)
    if targets or options["enumerating"]:
        reject_options(
            OVERLAP_BOUNDS, "takes sizes such as --brokers 2-3, and no MODEL or --enumerate"
        )
    if options["enumerating"]:
        from roamcheck.spec.protocols import OVERLAY

        if targets:
            raise click.UsageError("--enumerate generates its own scenarios and takes no MODEL")
        reject_options(
            SINGLE_MODEL_OPTIONS, "needs a single MODEL and cannot be combined with --enumerate"
        )
        warn_unused(("tell", "opens", "pages"), "with --enumerate")
        # This protocol only maintains the tree of brokers, so the bounds on clients are unused.
        if options["protocol"] == OVERLAY:
            warn_unused(CLIENT_SIZES, f"with --protocol {OVERLAY}, which has only brokers")
        if (options["workers"] or 1) > 1:  # a worker's scenario cannot be cut short
            reject_options(["seconds"], "cannot be combined with both --enumerate and --workers")
        if options["engine"] != "tabled":
            raise click.UsageError("--enumerate supports only --engine tabled")
    elif targets:
        reject_enumeration_bounds()
    elif not given_options(["brokers"]):
        raise click.UsageError(
            "missing MODEL (`roamcheck init` writes one), --brokers 2-3 or --enumerate"
        )
    if options["world"] == BOTH_WORLDS:
        reject_options(
            ("enumerating", "checkpoint", "cost"),
            "cannot be combined with --world both; check one world at a time",
        )
    if options["mutant"] is not None:
        reject_options(["cost"], "cannot be combined with --mutant; remove one of them")
        warn_unused(
            ["traces", "pages"], "with --mutant"
        )  # a run with an injected bug saves no traces
    if options["seconds"] is not None:
        reject_options(["cost"], "cannot be combined with --seconds; use --max-states")
    if options["checkpoint"] is not None and len(targets) > 1:
        raise click.UsageError("--checkpoint needs a single MODEL; check them one at a time")
    if options["deviations"] is not None:
        reject_options(["counts", "master", "conf", "partitions"], NOT_WITH_DEVIATIONS)
    if options["engine"] == "spark":
        reject_options(["counts"], "is an option of --engine tabled and --engine reference")


def to_engine_options(options: CheckOptions) -> EngineOptions:
    """Return the engine's options for the command line. Raises UsageError."""
    workers = options["workers"]
    bits = int(options["fingerprint_bits"])
    if options["engine"] == "reference":
        warn_unused(("workers", "fingerprint_bits"), "with --engine reference")
        workers = 1
        bits = 64
    engine_options = EngineOptions(
        max_states=options["max_states"],
        max_depth=options["max_depth"],
        seconds=options["seconds"],
        first=options["first"],
        # `--counts` reports on every transition, and a reduction would skip some.
        reduce=not options["no_reduction"] and not options["counts"],
        workers=workers,
        takes_all_cores=options["deviations"] is not None and not given_options(["workers"]),
        fingerprint_bits=bits,
        max_memory=options["max_memory"],
        checkpoint=options["checkpoint"],
        resume=options["resume"],
        master=options["master"],
        conf=parse_assignments(options["conf"], "--conf"),
        partitions=options["partitions"],
        debug=options["debug"],
        strict=options["strict"],
        audit=options["audit"],
        deviations=options["deviations"],
        warn_only=True,
    )
    engine_options.validate(options["engine"])
    return engine_options


def check_target(
    reporter: Reporter,
    options: CheckOptions,
    engine_options: EngineOptions,
    target: str,
    params: Sequence[str],
) -> ExitCode:
    """Check one target in one world or in both; with both, the real one decides the exit code.

    A world is a set of network assumptions. The two ends of a link detect a disconnect separately
    in the real world, and at once in the ideal one. `params` are the NAME=VALUE arguments of
    `--set`.
    """
    cost_config = None
    if options["counts"]:
        from .counts import coverage, print_counts
    if options["cost"]:
        from .papers.costs import cost_record, countable_config, print_cost

        # A scenario whose messages cannot be counted is refused before the search.
        cost_config = countable_config(target, options)
    results: list[Result] = []
    has_both = options["world"] == BOTH_WORLDS
    announce = partial(reporter.announce, name_world=has_both)
    for world in WORLDS if has_both else (options["world"],):
        limit = TimeLimit(engine_options.seconds)
        try:
            system = limit.run(partial(load_target, target, {**options, "world": world}, params))
        except TimeLimitReached as reached:
            if not results:
                raise
            report.warn(f"warning: {target}: in the {world} world, {reached}")
            break
        with reporter.model_output(), report.progress(system.name) as progress:
            results.append(
                check_system(
                    system,
                    engine_named(options["engine"], engine_options),
                    engine_options,
                    progress,
                    counts_guards=options["counts"],
                    on_violation=None if results else announce,  # the first world decides
                    limit=limit,
                )
            )
        warn_if_stopped(target, results[-1], engine_options)
        if results[-1].stats.interrupted:
            break
    result = results[0]  # with both worlds, the real one
    is_both = len(results) > 1
    costs = cost_record(cost_config, options["max_states"]) if cost_config and result.model else {}
    paths = []
    commands = [next_command(each, target, options, params) for each in results]
    for each, command in zip(results, commands, strict=True):
        extra = costs | (coverage(each) if options["counts"] else {})
        if command:
            extra["next_command"] = shlex.join(command.words)
        paths.append(reporter.record(each, extra, name_world=has_both))
    if not reporter.lines.quiet:
        if is_both:
            reporter.print_worlds(result, results[1], paths[0])
        else:
            reporter.print_result(result, paths[0])
        if options["counts"] and result.model is not None:
            print_counts(result)
        if costs:
            print_cost(costs["cost"])
        reporter.print_traces(result)
        if command := next(filter(None, commands), None):
            report.say(f"{command.purpose}:\n{wrap_command(command.words)}")
        # Advice is for a person; in a log it is noise.
        if report.is_terminal() and is_violated_by_loss(result):
            report.warn("note: how likely is that? `roamcheck probability` takes a rate of loss")
    return ExitCode.INTERRUPTED if results[-1].stats.interrupted else result.exit_code


class NextCommand(NamedTuple):
    purpose: str
    words: list[str]


def next_command(
    result: Result, target: str, options: CheckOptions, params: Sequence[str]
) -> NextCommand | None:
    """Return a command that gets past an unlikely counterexample, a limit or Ctrl-C, if any."""
    values = {
        "--set": params,
        "--property": options["properties"],
        "--world": [result.system.world] if options["world"] else [],
        "--losses": [] if options["losses"] is None else [str(options["losses"])],
    }
    flags = [word for flag, given in values.items() for value in given for word in (flag, value)]
    for name, trace in result.traces.items():
        level = trace.system.presenter.advised_deviations(trace) if result[name].failed else None
        if level is not None:
            words = ["roamcheck", "check", target, *flags, "--deviations", str(level)]
            if options["first"]:
                words.append("--first")
            return NextCommand("to check only the likely executions", words)
    stats = result.stats
    is_cut_short = stats.interrupted or (stats.time_limit is not None and stats.states > 0)
    is_stopped = not stats.complete and (is_cut_short or stats.diagnosis is not None)
    engine = result.system.runtime.deeper_engine
    if not is_stopped or not engine or stats.deviations is not None:
        return None
    return NextCommand("to go deeper, sample runs instead", ["roamcheck", engine, target, *flags])


def is_violated_by_loss(result: Result) -> bool:
    """Return whether a counterexample loses a message, in a model that `probability` takes."""
    traces = (trace for name, trace in result.traces.items() if result[name].failed)
    if not any(step.action == "lose" for trace in traces for step in trace.steps):
        return False
    try:
        result.system.with_random_losses(None)
    except UsageError:
        return False
    return True


def warn_if_stopped(target: str, result: Result, options: EngineOptions) -> None:
    """Say why a search ended early, unless a violation ended it."""
    # A handler's exception ends the search, unless the search went on without the steps that raise.
    # Only in that case do verdicts exclude exceptions.
    is_past_failures = any(prop.excludes_exceptions for prop in result.properties.values())
    ended_by_exception = result.failure and not is_past_failures
    ended_by_first = options.first and result.exit_code is ExitCode.VIOLATED
    if result.stats.stopped is not None and not (ended_by_exception or ended_by_first):
        from roamcheck.checker.core.checkpoints import checkpoint_file

        why = result.stats.stopped.removeprefix("the search did not finish").lstrip(": ")
        hint = "; --resume continues from the last level" if checkpoint_file(options) else ""
        detail = f": {why}" if why else ""
        report.warn(f"warning: {target}: the search ended early{detail}{hint}")
