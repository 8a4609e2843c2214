"""`scenarios --enumerate` and `check --enumerate`: all scenarios within bounds,
listed, written to files, or explored one after the other.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice, product
from math import factorial, inf, prod
from pathlib import Path
from time import monotonic
from typing import Any

import click

from roamcheck.app import report
from roamcheck.app.options import (
    CheckOptions,
    EnumerationOptions,
    load_target,
    refuse,
    reject_options,
    require_z3,
    to_config,
    warn_unused,
)
from roamcheck.checker.check import check_system
from roamcheck.checker.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.options import EngineOptions
from roamcheck.checker.pubsub.enumeration.space import (
    KINDS,
    LINKS,
    NONE,
    USUAL,
    Bounds,
    BoundsError,
    Candidate,
    Size,
    to_scenario,
)
from roamcheck.checker.traces.folder import TraceFolder
from roamcheck.checker.verdict import ExitCode
from roamcheck.model.scenario import Scenario, to_toml
from roamcheck.model.scenario.serializer import as_json_output
from roamcheck.spec.errors import (
    EngineSetupError,
    RoamcheckError,
)
from roamcheck.spec.protocols import OVERLAY

from .results import save_traces

MANY = 50_000  # candidates beyond which --yes is asked for
CLIENT_SIZES = ("subscribers", "publishers", "filters", "events")
SIZES = ("brokers", "components", *CLIENT_SIZES, "moves")
HELP = {
    "brokers": "How many brokers: a number, or a range such as 2-4.",
    "components": "How many trees the overlay has at the start.",
    "subscribers": "How many subscribers, each at a broker and wanting one filter.",
    "publishers": "How many publishers.",
    "filters": "How many filters, which have nothing in common.",
    "events": "How many events, each published once.",
    "moves": "How many moves besides the publications; a client's leaving and arriving is one.",
}


class Range(click.ParamType[range]):
    """A number, or a range of them."""

    name = "range"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> range:
        """Raises click.BadParameter."""
        if isinstance(value, range):
            return value
        found = re.fullmatch(r"(\d{1,2})(?:-(\d{1,2}))?", str(value))
        if found is None or int(found[2] or found[1]) < int(found[1]):
            self.fail(f"{value!r} is no number and no range: write 4 or 2-4", param, ctx)
        return range(int(found[1]), int(found[2] or found[1]) + 1)


def enumeration_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """What to enumerate."""
    defaults = Size()
    options = [
        click.option(
            "--enumerate",
            "enumerating",
            is_flag=True,
            help="All scenarios within bounds, one of each isomorphism class, by Z3.",
        ),
        *(
            click.option(
                f"--{name}",
                type=Range(),
                metavar="N|A-B",
                default=str(getattr(defaults, name)),
                show_default=True,
                help=HELP[name],
            )
            for name in SIZES
        ),
        click.option(
            "--overlay",
            type=click.Choice(["abstract", "heartbeat"]),
            default="abstract",
            show_default=True,
            help="Brokers migrate and merge as moves, or find their tree by messages.",
        ),
        click.option(
            "--kinds",
            metavar="KIND,…",
            help=f"What moves, of {', '.join(KINDS)} (default: all but"
            " publisher-move; links alone with --overlay heartbeat).",
        ),
        click.option(
            "--leaders",
            type=click.Choice(["each", "one"]),
            default="each",
            show_default=True,
            help="Try each broker as the leader, or one where the leader plays no part.",
        ),
        click.option(
            "--unordered",
            is_flag=True,
            help="No move waits for another; otherwise every partial order is a scenario.",
        ),
        click.option(
            "--where",
            multiple=True,
            metavar="WORDS",
            help='A constraint (repeatable), such as "two migrations concurrent".',
        ),
        click.option(
            "--at-most",
            type=click.IntRange(min=1),
            metavar="N",
            help="The first N scenarios alone.",
        ),
        click.option("--yes", is_flag=True, help="Go on however many there are."),
    ]
    for option in reversed(options):
        command = option(command)
    return command


def reject_enumeration_bounds(*used: str) -> None:
    """Refuse the bounds of `--enumerate` in a call without it, except those that are `used`."""
    harmless = ("yes", "at_most")
    bounds = EnumerationOptions.__annotations__.keys() - {*harmless, *used}
    reject_options(bounds, "applies only with --enumerate")
    warn_unused(harmless, "without --enumerate")


def to_bounds(options: EnumerationOptions) -> Bounds:
    """The bounds that were given.  Raises BoundsError."""
    by_messages = options["overlay"] == "heartbeat"
    usual = [KINDS[kind] for kind in (LINKS if by_messages else USUAL)]
    kinds = usual if options["kinds"] is None else options["kinds"].replace(" ", "").split(",")
    for word in kinds:
        if word not in KINDS:
            raise BoundsError(
                f"--kinds: no move is called {word!r}; choose from {', '.join(KINDS)}"
            )
    given: dict[str, Any] = {**options}
    if given.get("protocol") == OVERLAY:  # nobody is there but brokers
        given |= dict.fromkeys(CLIENT_SIZES, (0,))
    sizes = tuple(Size(*numbers) for numbers in product(*(given[name] for name in SIZES)))
    for name in ("brokers", "components"):
        if 0 in given[name]:
            raise BoundsError(f"--{name} 0: there is one at least")
    largest = {name: given[name][-1] for name in SIZES}
    placed = prod(
        map(factorial, (largest["brokers"] - 1, *(largest[name] for name in CLIENT_SIZES)))
    )
    if max(placed, factorial(largest["moves"])) > MANY:
        name = max(largest, key=lambda name: largest[name])
        raise BoundsError(
            f"--{name} {largest[name]}: too many, since each scenario is compared with all that"
            " differ from it by names alone"
        )
    return Bounds(
        sizes,
        tuple(sorted({KINDS.index(word) for word in kinds})),
        options["leaders"] == "each",
        not options["unordered"],
        by_messages,
    )


def enumerated(options: EnumerationOptions) -> Iterator[Scenario]:
    """The scenarios, in order.  Raises BoundsError, PhraseError, Undecided."""
    from roamcheck.checker.pubsub.enumeration import generator as solving
    from roamcheck.checker.pubsub.enumeration.constraints import constraint

    bounds, constraints = to_bounds(options), tuple(constraint(text) for text in options["where"])
    bounded = options["yes"] or options["at_most"] is not None
    about = options["at_most"] or solving.estimate(
        bounds, constraints, enough=inf if bounded else MANY
    )
    if about > MANY and not bounded:
        more = "narrow the bounds, add a --where, take --at-most N, or say --yes"
        raise BoundsError(f"about {about:,.0f} candidates or more are to be looked at: {more}")
    found = islice(solving.enumerate_scenarios(bounds, constraints), options["at_most"])
    with report.counting("candidates", about) as tick:
        for number, candidate in enumerate(found, 1):
            tick(number)
            yield to_scenario(candidate, name_of(candidate.size, number), describe(candidate))


def name_of(size: Size, number: int) -> str:
    """b4-s1-m2-000017"""
    return f"b{size.brokers}-s{size.subscribers}-m{size.moves}-{number:06}"


def describe(c: Candidate) -> str:
    """One line: the overlay, who is where, what moves, and what waits for what."""
    overlay = " ".join(
        f"b{b + 1}" if parent == NONE else f"b{b + 1}<b{parent + 1}"
        for b, parent in enumerate(c.parents)
    )
    if c.radio is not None:
        overlay += "; who hears whom: " + " ".join(f"b{u + 1}–b{v + 1}" for u, v in c.radio)
    clients = [f"s{s + 1}@b{b + 1}" for s, (b, _) in enumerate(c.subscribers)] + [
        f"p{p + 1}@b{b + 1}" for p, b in enumerate(c.publishers)
    ]
    units = [_move(kind, x, y) for kind, x, y in c.moves] + [
        f"publish e{e + 1}" for e in range(c.size.events)
    ]
    order = [f"{units[i]} before {units[j]}" for i, j in c.before]
    return "; ".join(filter(None, (overlay, " ".join(clients), ", ".join(units), *order)))


def _move(kind: int, x: int, y: int) -> str:
    word = KINDS[kind]
    if word == "client-move":
        return f"s{x + 1} to b{y + 1}"
    if word == "publisher-move":
        return f"p{x + 1} to b{y + 1}"
    if y == NONE:
        return f"{word} b{x + 1}"
    return (
        f"{word} b{x + 1}–b{y + 1}" if word.startswith("link") else f"{word} b{x + 1} to b{y + 1}"
    )


def outcome(task: Callable[[], int], options: EnumerationOptions) -> ExitCode | None:
    """Do it for each scenario, and tell what comes in between; None if nothing did.

    `task` answers how many scenarios there were.
    """

    try:
        require_z3("--enumerate")
    except EngineSetupError as error:
        return refuse(error)
    from concurrent.futures.process import BrokenProcessPool

    from roamcheck.checker.pubsub.solver import Undecided

    try:
        with defer_interrupts():
            count = task()
        return None if count else refuse(BoundsError(nothing_found(options)))
    except RoamcheckError as error:
        return refuse(error)
    except Undecided as error:
        report.warn(f"error: {error}")
        return ExitCode.UNDECIDED
    except (MemoryError, BrokenProcessPool):
        report.warn("error: no memory is left, or a process was killed; this is what was found")
        return ExitCode.UNDECIDED
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED


def nothing_found(options: EnumerationOptions) -> str:
    """Why there is no scenario: a constraint that nothing meets, or all of them together."""
    from roamcheck.checker.pubsub.enumeration import generator as solving
    from roamcheck.checker.pubsub.enumeration.constraints import constraint

    bounds = to_bounds(options)
    for text in options["where"]:
        if not solving.estimate(bounds, (constraint(text),), probes=1):
            return f"no scenario within these bounds has {text!r}"
    return (
        "no scenario within these bounds meets the constraints together"
        if options["where"]
        else "no scenario is within these bounds"
    )


# ---- scenarios --enumerate -----------------------------------------------------------------------


def list_all(options: EnumerationOptions, out: str | None, json_to: str | None) -> None:
    """Print a line for each scenario, or write it to a file in `out`; exits."""
    from roamcheck.checker.files import require_writable_folder, write_text

    lines, began, count = report.JsonLines(json_to), monotonic(), 0

    def show() -> int:
        nonlocal count
        if out is not None:
            require_writable_folder(Path(out))
        for scenario in enumerated(options):
            count += 1
            lines.add(as_json_output(scenario))
            if out is not None:
                write_text(Path(out) / f"{scenario.name}.toml", to_toml(scenario))
            elif not lines.quiet:
                report.say(f"{scenario.name}  {scenario.title}")
        return count

    code = outcome(show, options)
    if count:
        where = f", written to {out}" if out is not None else ""
        report.warn(
            f"{'interrupted after ' if code is ExitCode.INTERRUPTED else ''}{count:,}"
            f" scenarios{where}, {monotonic() - began:.1f} s"
        )
    sys.exit(ExitCode.HOLDS if code is None else code)


# ---- check --enumerate ---------------------------------------------------------------------------


def check_all(options: CheckOptions, json_to: str | None, traces: str | None) -> None:
    """Explore each scenario to the end and say how many violate
    what, and the distinct causes; exits.
    """
    from roamcheck.checker.files import require_writable_folder
    from roamcheck.checker.pubsub.enumeration import batch

    lines, began, tally, written = (
        report.JsonLines(json_to),
        monotonic(),
        batch.Tally(),
        dict[Any, Path](),
    )
    folder = traces if traces is not None else (None if lines.quiet else "roamcheck-traces")

    def explore() -> int:
        if folder is not None:
            require_writable_folder(Path(folder))
        task = batch.Task(
            partial(to_config, options=options),
            options["mutant"],
            options["max_states"],
            options["max_depth"],
            not options["no_reduction"],
            int(options["fingerprint_bits"]),
        )
        for finding in batch.findings(enumerated(options), task, options["workers"]):
            tally.add(finding)
            lines.add(batch.finding_record(finding))
            check_interrupt()
        return tally.scenarios

    code, seconds = outcome(explore, options), monotonic() - began
    complete = code is None and (options["at_most"] is None or tally.scenarios < options["at_most"])
    if code is ExitCode.INTERRUPTED:
        report.warn("interrupted; this is what was found so far")
    try:
        if tally.scenarios:
            lines.add(batch.tally_record(tally, complete, seconds))
            written = write_examples(tally, options, folder)
        lines.close()
    except RoamcheckError as error:
        code = refuse(error)
    if tally.scenarios and not lines.quiet:
        report.print_enumeration_summary(tally, complete, seconds, written)
    for name, why in tally.failed:
        report.warn(f"error: {name}: the model failed: {why}")
    sys.exit(tally.exit_code if code is None else code)


def write_examples(tally: Any, options: CheckOptions, folder: str | None) -> dict[Any, Path]:
    """A trace of the smallest example of each cause; by cause, where it is.  Raises FileError."""
    # a trace is replayed by the algorithms as printed
    if folder is None or not tally.causes or options["mutant"] is not None:
        return {}
    traces, saved, paths = TraceFolder(Path(folder)), dict[str, dict[str, Path]](), {}
    limits = EngineOptions(options["max_states"], options["max_depth"], reduce=False)
    for cause, example in tally.ordered():
        name = example.scenario.name
        if name not in saved:
            result = check_system(load_target(example.scenario, options), options=limits)
            saved[name] = save_traces(result, traces)
        paths[cause] = saved[name][cause.property]
    return paths
