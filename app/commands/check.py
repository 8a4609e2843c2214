"""`roamcheck check`: explore scenarios, print a verdict for each
property, and tell a counterexample.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any, Unpack

import click

from roamcheck.app import report
from roamcheck.app.options import (
    BAD_INPUT,
    BOTH,
    CheckOptions,
    Size,
    is_python,
    json_option,
    pairs,
    question_options,
    refuse,
    set_option,
    spark_options,
    to_question,
    trace_options,
    world_option,
)
from roamcheck.checker import check as asking
from roamcheck.checker.costs import see_that_it_counts
from roamcheck.checker.files import FileError, load_scenario, read_text, writable
from roamcheck.checker.question import QuestionError
from roamcheck.checker.verdict import ExitCode
from roamcheck.model.scenario import WORLDS
from roamcheck.spec.properties import PROPERTIES

from .costs import cost_of, cost_option, see_to_cost, tell_cost
from .enumerate import enumeration_options

ENGINES = ("tabled", "reference", "spark")
OF_ENGINES = {  # options that not every engine has
    "checkpoint": ("tabled", "spark"),
    "max_memory": ("tabled",),
    "debug": ("tabled",),
    "workers": ("tabled", "reference"),
    "fingerprint_bits": ("tabled", "reference"),
    "counts": ("tabled", "reference"),
    "master": ("spark",),
    "conf": ("spark",),
    "partitions": ("spark",),
}
ANYWAY = {"workers": 1, "fingerprint_bits": "64"}  # what they are where nothing is said
FIRST_OF = (
    ExitCode.INTERRUPTED,
    ExitCode.DISAGREES,
    ExitCode.USAGE,
    ExitCode.VIOLATED,
    ExitCode.UNDECIDED,
    ExitCode.HOLDS,
)


@click.command(epilog="Example: roamcheck check figure-1b --protocol modular --json -")
@click.argument("scenarios", nargs=-1, metavar="SCENARIO…")
@world_option(BOTH)
@question_options
@click.option(
    "--engine",
    type=click.Choice(ENGINES),
    default="tabled",
    show_default=True,
    help="By table look-up, by definition, or on Spark.",
)
@spark_options
@click.option(
    "--workers",
    type=click.IntRange(1, 64),
    default=1,
    show_default=True,
    help="Threads of the tabled engine; the answer is the same.",
)
@click.option(
    "--no-reduction",
    is_flag=True,
    help=(
        "Explore every state, also those that no verdict needs; all counterexamples are shortest"
        " ones."
    ),
)
@click.option(
    "--without", multiple=True, type=click.Choice(["partial-order", "symmetry"]), hidden=True
)
@click.option(
    "--fingerprint-bits",
    type=click.Choice(["64", "128"]),
    default="64",
    show_default=True,
    help="How many bits tell states apart.",
)
@click.option(
    "--max-memory",
    type=Size(),
    metavar="SIZE",
    help="Go on in files beyond SIZE (4G, 800M) of memory.",
)
@click.option(
    "--checkpoint",
    metavar="DIR",
    help="Write to DIR, level by level, how far the search has come; one SCENARIO.",
)
@click.option("--resume", is_flag=True, help="Go on from what is in the --checkpoint folder.")
@click.option(
    "--max-states",
    type=click.IntRange(min=1),
    metavar="N",
    help="Stop after N states; verdicts say so.",
)
@click.option(
    "--max-depth", type=click.IntRange(min=0), metavar="N", help="Stop at depth N; verdicts say so."
)
@click.option("--first", is_flag=True, help="Stop at the first violation.")
@trace_options
@click.option(
    "--open", "opens", is_flag=True, help="Show the shortest counterexample in the browser."
)
@click.option(
    "--counts",
    is_flag=True,
    help="Also print steps by kind, the rate, and what was never seen: guards, or changes.",
)
@cost_option
@click.option(
    "--debug",
    is_flag=True,
    help=(
        "Hold every step to what it declares, which is slow; if roamcheck itself fails, show the"
        " Python stack."
    ),
)
@set_option
@enumeration_options
@json_option
def check(
    scenarios: tuple[str, ...],
    json_to: str | None,
    traces: str | None,
    tell: str,
    opens: bool,
    given: tuple[str, ...],
    without: tuple[str, ...],
    **options: Unpack[CheckOptions],
) -> None:
    """Explore all interleavings of each SCENARIO and give a verdict per property.  SCENARIO is a
    file, the name of a bundled one, or a protocol of one's own: FILE.py, or FILE.py:NAME.

    Exit code: 0 all hold, 1 a property is violated, 2 bad input, 3 undecided, 130 interrupted.
    """
    from .enumerate import check_all

    if without:  # partial order is the only reduction, so "symmetry" is already off
        report.warn("warning: --without is deprecated; use --no-reduction")
        options["no_reduction"] |= "partial-order" in without
    see_to_options(scenarios, options)
    if options["enumerating"]:
        check_all(options, json_to, traces)
    lines = report.JsonLines(json_to)
    folder = traces if traces is not None else (None if lines.quiet else "roamcheck-traces")
    codes: list[ExitCode] = []
    written: set[Path] = set()
    own: dict[Path, str | None] = {}  # traces of networks, and the file of each
    try:
        if folder is not None and not can_write(folder, asked=traces is not None):
            folder = None
        for name in scenarios:
            if is_python(name):
                from .networks import check_network

                try:
                    arguments = pairs(given, "--set")
                except QuestionError as error:
                    codes.append(refuse(error))
                    break
                codes.append(check_network(name, arguments, lines, folder, tell, options, own))
                continue
            codes.append(check_one(name, lines, folder, written, tell, options, apart=bool(codes)))
            if codes[-1] is ExitCode.INTERRUPTED:
                break
        lines.close()
    except FileError as error:
        codes.append(refuse(error))
    if ExitCode.INTERRUPTED in codes:
        report.warn("interrupted; this is what was found so far")
    if opens:
        open_shortest({**dict.fromkeys(written), **own})
    sys.exit(next(code for code in FIRST_OF if code in codes))


def open_shortest(traces: dict[Path, str | None]) -> None:
    """Show the shortest of these traces as a page; each comes with its network's file, if any."""
    from .replay import open_page

    if not traces:
        report.warn("note: there is no counterexample to open")
        return
    shortest = min(traces, key=lambda path: (len(read_text(str(path)).splitlines()), path.name))
    open_page(shortest, traces[shortest])


def to_limits(options: CheckOptions) -> dict[str, Any]:
    """The options that say how to search, by the names of `check.Limits`."""
    same = {
        name: options[name]
        for name in (
            "max_states",
            "max_depth",
            "first",
            "workers",
            "max_memory",
            "resume",
            "debug",
            "master",
            "partitions",
        )
    }
    folder = options["checkpoint"]
    return {
        **same,
        "reduce": not options["no_reduction"],
        "fingerprint_bits": int(options["fingerprint_bits"]),
        "conf": pairs(options["conf"], "--conf"),
        "checkpoint": None if folder is None else Path(folder),
    }


def see_to_options(scenarios: tuple[str, ...], options: CheckOptions) -> None:
    """Refuse options that do not go together.  Raises click.UsageError."""
    if not scenarios and not options["enumerating"]:
        raise click.UsageError("name a SCENARIO, or give --enumerate and bounds")
    if scenarios and options["enumerating"]:
        raise click.UsageError("--enumerate makes the scenarios: name none, or leave it out")
    for option in (
        ("checkpoint", "max_memory", "debug", "counts", "cost", "first")
        if options["enumerating"]
        else ()
    ):
        if options[option]:
            raise click.UsageError(
                f"--{option.replace('_', '-')} is for one scenario at a time: leave it out with"
                " --enumerate"
            )
    if options["enumerating"] and options["engine"] != "tabled":
        raise click.UsageError("--enumerate explores by --engine tabled")
    if options["world"] == BOTH and (options["enumerating"] or options["checkpoint"]):
        other = "enumerate" if options["enumerating"] else "checkpoint"
        raise click.UsageError(
            f"--world both does not go with --{other}: ask one world after the other"
        )
    see_to_cost(scenarios, options)
    if options["resume"] and options["checkpoint"] is None:
        raise click.UsageError("--resume goes on from a folder: name it with --checkpoint DIR")
    if options["checkpoint"] is not None and len(scenarios) > 1:
        raise click.UsageError("--checkpoint is for one scenario: give one, or leave it out")
    given: dict[str, Any] = {**options}
    for option, engines in OF_ENGINES.items():
        value = given[option]
        if value and value != ANYWAY.get(option) and options["engine"] not in engines:
            raise click.UsageError(
                f"--{option.replace('_', '-')} is an option of --engine"
                f" {' and --engine '.join(engines)}"
            )


def can_write(folder: str, asked: bool) -> bool:
    """Traces can be written to the folder.

    Raises FileError where it was asked for; the default folder is done without, with a warning.
    """

    try:
        writable(Path(folder))
    except FileError as error:
        if asked:
            raise
        report.warn(f"warning: {error}; no traces are written")
        return False
    return True


def check_one(
    name: str,
    lines: Any,
    folder: str | None,
    written: set[Path],
    tell: str,
    options: CheckOptions,
    apart: bool,
) -> ExitCode:
    """One scenario of `check`, in one world or in both; a bad one is told and the rest go on.

    `written` are the traces of those before it.
    """
    answers: list[asking.Answer] = []
    try:
        for world in WORLDS if options["world"] == BOTH else (options["world"],):
            answers.append(ask(name, {**options, "world": world}))
            if answers[-1].exit_code is ExitCode.INTERRUPTED:
                break
    except BAD_INPUT as error:
        lines.add({"scenario": None, "file": name, "error": str(error)})
        return refuse(error)
    costs = {}
    if options["cost"] and answers[0].model is not None:
        costs = cost_of(answers[0].question, options["max_states"])
    both, ended = len(answers) > 1, answers[-1].exit_code
    # both: that of the real one
    code = ended if ended is ExitCode.INTERRUPTED else answers[0].exit_code
    for k, given in enumerate(answers):
        try:
            if folder is not None:
                answers[k] = given = asking.write_traces(given, Path(folder), written, both)
        except FileError as error:
            code = refuse(error)
        lines.add(asking.as_record(given) | costs)
        warn_of(
            name,
            given,
            options,
            (
                f"{given.question.scenario.name}: in the {given.question.assume.world} world"
                if both
                else ""
            ),
        )
    if not lines.quiet:
        if apart:
            report.say("")
        if both:
            report.worlds(answers)
        else:
            report.verdicts(answers[0])
        if options["counts"]:
            report.counts(answers[0])
        if costs:
            tell_cost(costs["cost"])
        tell_counterexamples(answers[0], tell)
    return code


def ask(name: str, options: CheckOptions) -> asking.Answer:
    """Explore one scenario in one world.  Raises what BAD_INPUT lists."""
    asked, limits = to_question(load_scenario(name), options), asking.Limits(**to_limits(options))
    if options["cost"]:
        see_that_it_counts(asked)
    if limits.resume and limits.checkpoint is not None and not asking.to_resume(limits.checkpoint):
        report.warn(f"note: {limits.checkpoint} holds no checkpoint yet: the search begins anew")
    with report.progress(asked.scenario.name) as observe:
        return asking.answer(
            asked,
            engine=options["engine"],
            limits=limits,
            named=frozenset(options["properties"]),
            observe=observe,
            counts=options["counts"],
            mutant=options["mutant"],
        )


def warn_of(name: str, given: asking.Answer, options: CheckOptions, where: str) -> None:
    """What ended a search too early, and what is odd."""
    found = given.exploration
    # nobody's input is to blame: the model itself raised
    if found is not None and found.failed is not None:
        report.warn(f"error: {name}: the model failed: {found.failed}")
    if found is not None and found.stopped is not None:
        folder = options["checkpoint"]
        kept = folder is not None and asking.to_resume(Path(folder))
        resumed = "; --resume goes on from the last level" if kept else ""
        report.warn(f"error: {name}: the search ended early: {found.stopped}{resumed}")
    for warning in given.warnings:
        report.warn(f"warning: {where or given.question.scenario.name}: {warning}")


def tell_counterexamples(given: Any, tell: str) -> None:
    """Tell the shortest counterexample, or each."""
    from roamcheck.checker.traces import narrate
    from roamcheck.checker.traces.replay import replay

    found = sorted(
        given.traces.items(),
        key=lambda item: (
            item[0] in PROPERTIES and not PROPERTIES[item[0]].decisive,
            item[1].header.length,
        ),
    )
    for name, trace in found[: {"none": 0, "shortest": 1, "all": None}[tell]]:
        known = given.exploration is not None and name not in given.exploration.longer
        what = f"a {'shortest ' if known else ''}counterexample"
        what = what if name in PROPERTIES else "the way to the step that raised"
        report.say(f"\n{name}: {what}, {trace.header.length} steps")
        report.say(narrate.text(replay(trace)))
