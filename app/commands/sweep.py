"""`roamcheck sweep`: check many configurations, on Spark or in one process."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, nullcontext, suppress
from time import monotonic
from typing import TYPE_CHECKING, Any, Unpack

import click

from roamcheck.app import report
from roamcheck.app.help_sections import SectionedCommand
from roamcheck.app.options import (
    BOTH_WORLDS,
    EnumerationOptions,
    add_options,
    common_options,
    given_options,
    parse_assignments,
    refuse,
    refuse_target,
    reject_options,
    warn_unused,
)
from roamcheck.app.sampling_options import NODES, REGRESSIONS
from roamcheck.app.sweep_options import (
    ALL,
    AXIS_OPTIONS,
    LIMIT_OPTIONS,
    NO_SPARK,
    RESUME_HINT,
    SPARK_OPTIONS,
    SweepOptions,
    require_extra,
)
from roamcheck.checker import loader
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.core.results.result import NOT_STRICT
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.support.options import OVERLAP_BOUNDS, require_choice
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.verdicts.verdict import ExitCode
from roamcheck.checker.probability.rates import parse_losses
from roamcheck.model.scenario import WORLDS
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS

from .papers.enumerate import generate_scenarios, require_small_sizes, run_enumeration, to_bounds
from .papers.options import (
    SIZES,
    enumeration_options,
    overlap_options,
    reject_enumeration_bounds,
)

if TYPE_CHECKING:
    from roamcheck.checker.sweeps.results import Outcomes
    from roamcheck.checker.sweeps.rows import JobLimits
    from roamcheck.checker.sweeps.scenarios.jobs import Axes, Source
    from roamcheck.checker.sweeps.store import Store
    from roamcheck.checker.sweeps.sweep import Plan

ENUMERATION_BOUNDS = (*SIZES, "kinds", "leaders", "unordered", "where", "at_most")
GENERATION_BOUNDS = (*SIZES, "overlay", "kinds", "unordered")
SCENARIO_AXES = (
    "protocols",
    "readings",
    "reading",
    "in_flight",
    "bounce",
    "client_links",
    "radios",
)

HELP_SECTIONS = {
    "Output and Spark": "--out --resume --master --conf --json --debug --help",
    "What to compare": "--protocol --regressions --set --property --world --loss",
    "Hunts and generated scenarios": "--nodes --brokers --subscribers --moves --kinds",
    "Every network of those sizes": "--concurrent-moves --pending --filters --events",
    "Search limits": "--deviations --seeds --seed --max-states --strategy --examples --steps",
    "Bundled publish/subscribe protocols only": (
        "--readings --reading --mutant --in-flight --bounce --client-links --radio"
    ),
    "Generated scenarios only": (
        "--enumerate --generate --components --publishers --overlay --leaders"
        " --unordered --where --at-most --yes"
    ),
}


@click.command(
    cls=SectionedCommand,
    sections=HELP_SECTIONS,
    epilog=(
        "Example: roamcheck sweep bundled --protocol all --readings all --radio reliable --radio"
        " silent:1 --out sweep.d"
    ),
)
@click.argument("scenarios", nargs=-1, metavar="SCENARIO|FOLDER…")
@click.option(
    "--out",
    required=True,
    metavar="DIR",
    help="Output folder: a path on this machine, or a URI of the cluster's file system.",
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
    help=(
        "Add N random scenarios, within the sizes, --overlay, --kinds and --unordered"
        " below. --moves defaults to 1-3 here."
    ),
)
@click.option(
    "--set",
    "parameters",
    multiple=True,
    metavar="NAME=VALUES",
    help="Values for a parameter of a Python model, such as n=1..4 or mode=a,b (repeatable).",
)
@click.option(
    "--deviations",
    type=click.IntRange(min=0),
    metavar="K",
    help="Programs only: do what `check --deviations K` does, with the executions as jobs.",
)
@NODES
@REGRESSIONS
@enumeration_options
@overlap_options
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

    SCENARIO is a TOML file, a folder of them, a bundled name, or `bundled` for all. A Python model,
    FILE.py, is checked for every combination of the --set values.

    Each configuration is explored up to --max-states; if it has more states, seeded random searches
    follow. The results are Parquet files in DIR, which `roamcheck report DIR` summarizes.

    With --brokers and no SCENARIO, the sweep is a hunt: each seed draws a network and its moves,
    and is one run. The lowest failing seeds of each kind are shrunk to small scenarios and traces
    in DIR/findings. A hunt has the default sizes and kinds of move of `search`, the strategy
    hypothesis, 10,000 seeds and no limit on --steps. With --resume, --seeds can be raised.

    With --nodes, a Python model is hunted in the same way, for each combination of the --set
    values: each seed passes its function another `graph`.

    With --concurrent-moves or --pending too, each job instead does what `check` does for one scope:
    every network of one size, under one bound. Its shrunk failures also go to DIR/findings.

    With --loss, each job instead computes what `roamcheck probability` does, for one configuration
    and one rate. Any probability above 0 counts as a violation.

    With --deviations, the jobs are the executions of one model of programs. The verdict is that of
    `check --deviations`, and its traces go to DIR/traces.

    Exit code: 0 all hold, 1 violation, 2 bad input, 3 undecided, 130 interrupted (finished jobs are
    kept).
    """

    require_extra(out, on_spark=options["master"] != NO_SPARK)
    if options["deviations"] is not None:
        from .sweep_deviations import sweep_deviations

        sys.exit(sweep_deviations(scenarios, out, resume, parameters, json_to, options))
    from roamcheck.checker.sweeps.pipeline import sweep_session
    from roamcheck.checker.sweeps.storage import open_store, parse_location

    from .grid import print_grid, print_losses

    if options["nodes"] is not None and not any(map(loader.takes_params, scenarios)):
        raise click.UsageError(
            "--nodes needs a Python model; for a bundled protocol, use --brokers"
        )
    has_scopes = asks_for_scopes(scenarios, options)
    is_hunt = not has_scopes and asks_for_hunt(scenarios, options)
    if not is_hunt:
        reject_options(["regressions"], "applies only to a hunt, such as --brokers 2-32")
    lines = report.JsonLines(json_to)
    has_nodes = options["nodes"] is not None
    start_time = monotonic()
    if options["master"] == NO_SPARK:
        warn_unused(["conf"], "with --master none")
    # Without random searches, `--generate` still uses `--seed`.
    sampling = (*(() if options["generate"] else ("seed",)), "strategy", "examples", "steps")
    if losses := parse_losses(options["loss"]):
        reject_options(("seeds", *sampling), "does not apply with --loss, which samples nothing")
    elif not options["seeds"] and not (is_hunt or has_nodes or has_scopes):
        warn_unused(sampling, "with --seeds 0")
    parse_location(out)  # a malformed URI is refused before Spark starts
    conf = parse_assignments(options["conf"], "--conf")
    # A grid is the sweep of a Python model over its parameters, as opposed to one of scenarios.
    is_grid = any(map(loader.takes_params, scenarios))
    with ExitStack() as stack:
        try:
            if has_scopes:
                from . import sweep_scopes

                plan = sweep_scopes.scope_plan(to_axes(options), options)
            elif is_hunt:
                from . import sweep_hunt

                plan = sweep_hunt.hunt_plan(to_axes(options), options)
            elif is_grid:
                plan = grid_plan(scenarios, parameters, options).at_losses(losses)
            else:
                plan = scenario_plan(scenarios, options).at_losses(losses)
            store = open_store(out, stack.enter_context(sweep_session(options["master"], conf)))
            stack.enter_context(store.locked())
            plan.prepare(store, resume)  # claims the folder, or verifies that it can be resumed
            early_code = execute_sweep(plan, store)
        except RoamcheckError as error:
            sys.exit(refuse_target(scenarios[0], error, lines) if is_grid else refuse(error))
        total = {"out": out, "questions": len(plan.jobs), "complete": early_code is None}
        seconds = monotonic() - start_time
        # After an early end, Spark may be unable to read the results.
        with suppress(RoamcheckError) if early_code else nullcontext():
            if losses:
                code = print_losses(plan, store, lines)
            elif is_hunt or has_nodes:
                from .sweep_hunt import print_hunt

                code = print_hunt(plan, store, total, seconds, lines)
            elif is_grid:
                code = print_grid(scenarios[0], plan, store, lines)
            elif has_scopes:
                code = sweep_scopes.print_scopes(plan, store, total, seconds, lines)
            else:
                code = print_totals(store, total, seconds, lines)
    sys.exit(early_code or code)


# ---- planning ------------------------------------------------------------------------------------


def asks_for_scopes(scenarios: tuple[str, ...], options: SweepOptions) -> bool:
    """Return whether each job is a scope. Refuse a bound on the overlap of moves otherwise."""
    has_scenarios = scenarios or options["generate"] is not None or options["enumerating"]
    if has_scenarios or not given_options(["brokers"]):
        why = "takes sizes such as --brokers 2-3, and no SCENARIO, --generate or --enumerate"
        reject_options(OVERLAP_BOUNDS, why)
    if not given_options(OVERLAP_BOUNDS):
        return False
    reject_options(["loss"], "does not apply to scopes, where a loss is a move; use --radio silent")
    return True


def asks_for_hunt(scenarios: tuple[str, ...], options: SweepOptions) -> bool:
    """Return whether the sweep is a hunt. Refuse the axes that only the other kind has."""
    if scenarios or options["generate"] is not None or options["enumerating"]:
        reject_options(["mutants"], "applies only to a hunt or scopes: --brokers and no scenario")
        return False
    if not given_options(["brokers"]):
        raise click.UsageError(
            "nothing to sweep; pass a SCENARIO or --generate N, --enumerate with bounds, or"
            " --brokers 2-32 for a hunt"
        )
    reject_options(["loss"], "does not apply to a hunt; lose messages with --radio silent:N")
    return True


def to_limits(options: SweepOptions) -> JobLimits:
    """Return the state limit of an exploration, and the settings of the searches that follow it."""
    from roamcheck.checker.sweeps.rows import JobLimits

    seeds = range(options["seed"], options["seed"] + options["seeds"])
    return JobLimits(
        max_states=options["max_states"],
        strategy=options["strategy"],
        seeds=seeds,
        examples=options["examples"],
        max_steps=options["steps"],
    )


def grid_plan(targets: tuple[str, ...], parameters: tuple[str, ...], options: SweepOptions) -> Plan:
    """Return the jobs that check one Python model under every combination of parameter values.

    `parameters` are the NAME=VALUES arguments of `--set`. Options for TOML scenarios are refused.
    """
    from roamcheck.checker.sweeps.grid import expand_grid
    from roamcheck.checker.sweeps.networks import NetworkChecker, plan_network

    if len(targets) > 1:
        raise click.UsageError(
            f"a Python model must be the only target of a sweep, got {len(targets)} targets"
        )
    # The options of `--enumerate`. `--yes` cannot change a verdict, so it only gets a warning.
    enumeration = EnumerationOptions.__annotations__.keys() - {"yes"}
    reject_options([*SCENARIO_AXES, "generate", *enumeration], "applies only to TOML scenarios")
    warn_unused(["yes"], "on a sweep of a Python model")
    points = expand_grid(parse_assignments(parameters, "--set"))
    worlds = [*WORLDS] if BOTH_WORLDS in options["worlds"] else [*dict.fromkeys(options["worlds"])]
    if options["nodes"] is not None:
        from .sweep_hunt import network_hunt_plan

        return network_hunt_plan(targets[0], points, worlds, options)
    with report.redirect_model_output():
        plan = plan_network(
            targets[0],
            points,
            limits=to_limits(options),
            worlds=worlds,
            properties=options["properties"],
        )
    # A lower default would leave a model undecided that the present one proves.
    note = plan.execute.late_start_note if isinstance(plan.execute, NetworkChecker) else ""
    if note and options["seeds"] and not given_options(["max_states"]):
        report.warn(note.format(max_states=options["max_states"]))
    return plan


def scenario_plan(scenarios: tuple[str, ...], options: SweepOptions) -> Plan:
    """Return the plan for scenarios. Exits if their enumeration is declined or interrupted."""
    from roamcheck.checker.pubsub.variants.variant import is_variant_file
    from roamcheck.checker.sweeps.scenarios.jobs import Source, plan_scenarios
    from roamcheck.checker.sweeps.scenarios.sources import load_sources

    reject_options(["parameters"], "applies only to Python models")
    # A variant may have more properties, which planning checks once it has loaded the file.
    if not any(map(is_variant_file, options["protocols"])):
        for name in options["properties"]:
            require_choice("--property", name, tuple(PROPERTIES))
    if not options["enumerating"]:
        reject_enumeration_bounds(*(GENERATION_BOUNDS if options["generate"] else ()))
    axes = to_axes(options)
    enumerated = list[Source]()

    def enumerate_all() -> int:
        enumerated.extend(Source("enumerated", item) for item in generate_scenarios(options))
        return len(enumerated)

    def sources() -> Iterator[Source]:
        yield from load_sources(scenarios)
        yield from generated_sources(options, axes)
        # `run_enumeration` calls `enumerate_all`, which fills `enumerated`. It returns an exit code
        # only after a failure or an interrupt.
        if options["enumerating"] and (code := run_enumeration(enumerate_all, options)) is not None:
            sys.exit(code)
        yield from enumerated

    return plan_scenarios(sources(), axes, to_limits(options), manifest_options(scenarios, options))


def generated_sources(options: SweepOptions, axes: Axes) -> Iterator[Source]:
    """Yield the scenarios of `--generate`."""
    from roamcheck.checker.pubsub.config import split_protocol
    from roamcheck.checker.pubsub.random_scenarios import GenerationLimits
    from roamcheck.checker.sweeps.scenarios.jobs import Source
    from roamcheck.checker.sweeps.scenarios.sources import generate_sources

    from .papers import generation

    count = options["generate"]
    if count is None:
        return
    # Without `--enumerate`, these are refused.
    warn_unused(["leaders", "where"] if options["enumerating"] else [], "on --generate")
    # A protocol of None means that `--protocol` was not given, so the default applies.
    protocols = [split_protocol(name or "mft-pubsub")[0] for name in axes.protocols]
    if generation.repeats_old_seed(["seed"], {*GENERATION_BOUNDS} - {"brokers", "subscribers"}):
        require_small_sizes(options)
        # That generator takes the upper ends of the ranges, but at least two brokers and one
        # subscriber.
        brokers = max(2, options["brokers"][-1])
        limits = GenerationLimits(count, brokers, max(1, options["subscribers"][-1]))
        with report.counting("scenarios", count) as tick:
            yield from generate_sources(limits, options["seed"], protocols, tick)
        return
    bounds = generation.with_default_moves(to_bounds(options), protocols)
    for scenario in generation.draw_scenarios(bounds, count, options["seed"]):
        yield Source("generated", scenario)


def to_axes(options: SweepOptions) -> Axes:
    """Return the sweep axes that the options select. Raises UsageError.

    An axis lists the values of one setting. The sweep checks every combination of them.
    """
    from roamcheck.checker.pubsub.radio import parse_radio
    from roamcheck.checker.sweeps.scenarios.jobs import Axes

    def axis(values: tuple[str, ...], all_values: Iterable[str] = ()) -> tuple[str | None, ...]:
        """Return an option's distinct values. None stands for the scenario's own setting."""
        chosen = [item for value in values for item in (all_values if value == ALL else [value])]
        return tuple(dict.fromkeys(chosen)) or (None,)

    radios = (parse_radio(text, has_rates=bool(options["loss"])) for text in options["radios"])
    if given_options(OVERLAP_BOUNDS):
        from roamcheck.checker.sweeps.scopes import parse_scope_radio

        radios = (parse_scope_radio(text) for text in options["radios"])
    return Axes(
        protocols=axis(options["protocols"], PROTOCOLS),
        readings=axis(options["readings"], NAMED_SETS),
        reading=tuple(parse_assignments(options["reading"], "--reading").items()),
        worlds=tuple(WORLDS) if BOTH_WORLDS in options["worlds"] else axis(options["worlds"]),
        in_flight=axis(options["in_flight"]),
        bounce=axis(options["bounce"]),
        client_links=axis(options["client_links"]),
        radios=tuple(dict.fromkeys(radios)) or (None,),
        properties=options["properties"],
    )


def manifest_options(scenarios: tuple[str, ...], options: SweepOptions) -> dict[str, Any]:
    """Return the options that identify this sweep in its manifest.

    The manifest is a file that is stored with the results, and records what was asked.
    """
    values: dict[str, Any] = {**options}
    axes = (*SCENARIO_AXES, "worlds", "properties")
    limits = ("max_states", "seeds", "seed", "strategy", "examples", "steps", "generate")
    # The size bounds matter only if scenarios are enumerated or generated.
    bounds = (
        {name: str(values[name]) for name in ENUMERATION_BOUNDS}
        if options["enumerating"] or options["generate"] is not None
        else None
    )
    chosen = {name: list(values[name]) for name in axes} | {name: values[name] for name in limits}
    return {"scenarios": list(scenarios), **chosen, "bounds": bounds}


# ---- execution -----------------------------------------------------------------------------------


def execute_sweep(plan: Plan, store: Store) -> ExitCode | None:
    """Run the unfinished jobs. Return an exit code only if the sweep ends early."""
    from roamcheck.checker.sweeps.sweep import run_phases

    try:
        with report.status() as set_status, report.redirect_model_output():
            run_phases(plan, store, set_status)
    except KeyboardInterrupt:
        report.warn(f"interrupted; {RESUME_HINT}")
        return ExitCode.INTERRUPTED
    except (FileError, OSError, MemoryError, SparkJobError) as error:
        reason = str(error) or type(error).__name__
        report.warn(f"error: the sweep ended early: {reason}; {RESUME_HINT}")
        return ExitCode.UNDECIDED
    return None


def print_totals(
    store: Store, total: dict[str, Any], seconds: float, lines: report.JsonLines
) -> ExitCode:
    """Print the outcomes of a sweep of scenarios, and return their exit code.

    `total` has the first keys of the JSON record: "out" (the output folder), "questions" (the
    number of configurations) and "complete".
    """
    from roamcheck.checker.sweeps.results import count_outcomes

    counts = count_outcomes(store)
    lines.add({**total, **counts.to_json(), "seconds": round(seconds, 3)})
    lines.close()
    if not lines.quiet:
        print_outcomes(total["out"], counts, total["questions"], seconds)
    return counts.exit_code


def print_outcomes(out: str, counts: Outcomes, configurations: int, seconds: float) -> None:
    """Print the number of jobs per outcome, and any errors.

    Each configuration is explored exhaustively up to a limit, and then searched at random if it has
    more states. `counts` has the outcomes of both kinds of job. `out` is the output folder.
    """

    names = [*dict.fromkeys([*counts.explored, *counts.searched])]
    names.sort(key=["violated", "undecided", "holds", "not-applicable", "error"].index)
    report.say(
        f"{plural(configurations, 'configuration')},"
        f" {counts.explored.total():,} explored,"
        f" {counts.searched.total():,} random searches; {seconds:.1f} s"
    )
    report.table(
        ["outcome", "explored", "searched"],
        [[name, f"{counts.explored[name]:,}", f"{counts.searched[name]:,}"] for name in names],
    )
    if counts.holds_not_strict:
        report.say(f"{counts.holds_not_strict:,} of those that hold {NOT_STRICT}")
    # Put the origin before each error, unless the message already starts with it.
    for origin, error in [*counts.rejected, *counts.failed]:
        report.warn(f"error: {error if error.startswith(origin) else f'{origin}: {error}'}")
    if counts.failed_omitted:
        report.warn(f"error: {counts.failed_omitted:,} more random searches failed")
    report.say(f"results are in {out}; summarize them with: roamcheck report {out}")
