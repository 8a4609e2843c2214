"""`roamcheck check mine.py`: a network of one's own."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from roamcheck.app import report
from roamcheck.app.options import CheckOptions, SweepOptions
from roamcheck.checker import networks
from roamcheck.checker.engines import default, enabled
from roamcheck.checker.files import FileError, write_text
from roamcheck.checker.traces import own as own_traces
from roamcheck.checker.traces import retelling
from roamcheck.checker.verdict import (
    CannotBegin,
    ExitCode,
    Exploration,
    HoldsWithin,
    Never,
    Shown,
    Unknown,
    Violated,
)
from roamcheck.model import formats
from roamcheck.model.interface import Kind, Model
from roamcheck.model.network import Network
from roamcheck.spec.node import Mistake


def check_network(
    name: str,
    given: Mapping[str, str],
    lines: report.JsonLines,
    folder: str | None,
    tell: str,
    options: CheckOptions,
    written: dict[Path, str | None],
) -> ExitCode:
    """Explore the network of a file and say what holds.  Its traces are added to `written`."""
    limits: dict[str, Any] = {key: options[key] for key in ("max_states", "max_depth", "first")}
    limits["only"] = options["properties"]
    if limits["max_states"] is None and options["max_memory"] is None:
        limits["max_states"] = MANY
    if options["engine"] == "spark":
        why = "--engine spark is for scenarios: leave it out, or use `roamcheck sweep` on Spark"
        return refused(name, why, lines)
    reduce = not options["no_reduction"] and not options["counts"]
    engine: Callable[..., Exploration] = partial(enabled.explore, by_definition=True)
    same: dict[str, Any] = {}
    if options["engine"] == "tabled":
        same = {key: options[key] for key in ("workers", "max_memory", "debug")}
        same["wide"] = options["fingerprint_bits"] == "128"
        engine = partial(default.explore, reduce=reduce, **same)
    try:
        see_to_options(options)
        with report.aside():  # what the file prints is no answer
            called, net = networks.load(name, given)
        net = asked(net, options)
        with report.aside(), report.progress(called) as observe:
            if options["checkpoint"] is None:
                model, found = networks.explore(net, called, engine, observe=observe, **limits)
            else:
                folder_of, resume = Path(options["checkpoint"]), options["resume"]
                more = {**limits, **same, "reduce": reduce, "observe": observe}
                model, found = networks.with_checkpoint(name, net, given, folder_of, resume, **more)
    except (FileError, Mistake, CannotBegin) as error:
        return refused(name, str(error), lines)
    except Exception as error:  # the file's own
        return refused(name, retelling.raised(error), lines)
    if found.failed is not None:
        cause = retelling.raised(found.failed.cause)
        return refused(name, f"{found.failed.step} raised {cause}", lines)
    paths: dict[str, str] = {}
    for of, verdict in found.verdicts.items():
        run = networks.run_of(verdict)
        if folder is not None and run is not None:
            path = Path(folder) / f"{called}.{of.replace(' ', '-')}.jsonl"
            write_text(path, own_traces.trace_of(model, given, of, run))
            paths[of] = str(path)
            written[path] = name
    if found.stopped is not None:
        report.warn(f"note: {name}: {found.stopped}")
    lines.add(networks.as_record(name, called, given, found, paths))
    if not lines.quiet:
        show(model, found, paths)
        if options["counts"]:
            report.explored(found)
            unseen = [model.steps[index] for index in found.unfired]
            moves = [str(step) for step in unseen if step.kind is Kind.ENVIRONMENT]
            report.say(f"changes never seen: {'; '.join(moves) or 'none'}")
        tell_runs(model, found, tell)
    return exit_code(found)


MANY = 5_000_000  # states, unless --max-states or --max-memory says otherwise
OF_SCENARIOS = (
    "protocol", "readings", "reading", "in_flight", "bounce", "client_links", "radio", "notice",
    "losses", "repeats", "mutant",
)  # fmt: skip


def see_to_options(options: CheckOptions) -> None:
    """Raises Mistake for an option that says nothing to a network of one's own."""
    given: dict[str, Any] = {**options}
    for name in OF_SCENARIOS:
        if given[name]:
            option = name.replace("_", "-")
            raise Mistake(f"--{option} is for scenarios; a network says it itself, or by --set")
    if options["world"] == "both":
        raise Mistake("--world both is for scenarios: ask one world after the other")


def asked(net: Network, options: CheckOptions) -> Network:
    """The network in the world that is asked for."""
    return net if options["world"] is None else replace(net, world=options["world"])


def replay_network(
    trace: str, name: str, form: str, step: int | None, lines: report.JsonLines
) -> ExitCode:
    """Run a trace again in the network of a file, and tell it, or one step of it."""
    try:
        found = own_traces.replay(Path(trace), name)
    except (FileError, Mistake) as error:
        report.warn(f"error: {error}")
        return ExitCode.USAGE
    except own_traces.Differs as error:
        report.warn(f"error: {error}")
        return ExitCode.DISAGREES
    except Exception as error:  # the file's own
        report.warn(f"error: {name}: {retelling.raised(error)}")
        return ExitCode.USAGE
    run = found.run
    if step is not None and not 1 <= step <= run.length:
        return refused(trace, f"has no step {step}; it has {run.length}", lines)
    for number, index in enumerate(run.steps, 1):
        if step in (None, number):
            done = found.model.steps[index]
            lines.add({"do": done.action, **dict(done.arguments)})
    lines.close()
    if form in ("mermaid", "itf"):
        return refused(trace, f"--to {form} is for traces of scenarios: use --to html", lines)
    if form != "text":
        from roamcheck.app.explorer.forms import of_network

        report.say(of_network(found, form, trace, name))
    elif not lines.quiet:
        what = found.property or "a run"
        report.say(f"{found.model.name}: {what}, {run.length} steps, all replayed")
        breach = run.breach if run.breach.conjunct else None
        report.say(retelling.story(found.model, run, found.property, breach, run.loop, step))
    return ExitCode.HOLDS


def refused(name: str, why: str, lines: report.JsonLines) -> ExitCode:
    """The file is no protocol that can be explored."""
    why = why.removeprefix(f"{name}: ")
    lines.add({"network": None, "file": name, "error": why})
    report.warn(f"error: {name}: {why}")
    return ExitCode.USAGE


def exit_code(found: Exploration) -> ExitCode:
    """As for scenarios: the worst of what was found."""
    if found.interrupted:
        return ExitCode.INTERRUPTED
    said = [*found.verdicts.values()]
    if any(isinstance(verdict, Violated | Never) for verdict in said):
        return ExitCode.VIOLATED
    if any(isinstance(verdict, Unknown | HoldsWithin) for verdict in said):
        return ExitCode.UNDECIDED
    return ExitCode.HOLDS


def show(model: Model, found: Exploration, paths: Mapping[str, str]) -> None:
    """The verdicts, and how much was explored."""
    report.say(model.name)
    rows = []
    for of, verdict in found.verdicts.items():
        run, (word, why) = networks.run_of(verdict), networks.in_words(verdict)
        rows.append((of, word, "" if run is None else str(run.length), why))
        if of in paths:
            rows.append(("", "", "", paths[of]))
    if rows:
        report.table(("property", "verdict", "length", "what fails, or where the trace is"), rows)
    counts, extent = found.counts, "all" if found.complete else "stopped after"
    report.say(
        f"{extent} {counts.states:,} states, {counts.transitions:,} transitions, depth"
        f" {counts.depth}, {counts.quiescent:,} at rest; {found.seconds:.2f} s"
    )


def tell_runs(model: Model, found: Exploration, tell: str) -> None:
    """Tell the shortest counterexample, or each."""
    runs = [(of, verdict, networks.run_of(verdict)) for of, verdict in found.verdicts.items()]
    there = [(of, verdict, run) for of, verdict, run in runs if run is not None]
    there.sort(key=lambda item: (isinstance(item[1], Shown), item[2].length))
    for of, verdict, run in there[: {"none": 0, "shortest": 1, "all": None}[tell]]:
        what = "how it comes about" if isinstance(verdict, Shown) else "a counterexample"
        report.say(f"\n{of}: {what}, {run.length} steps")
        breach = None if isinstance(verdict, Shown) else run.breach
        report.say(retelling.story(model, run, of, breach, run.loop))


def sweep_network(
    name: str,
    given: Mapping[str, str],
    out: str,
    lines: report.JsonLines,
    resume: bool,
    options: SweepOptions,
) -> ExitCode:
    """Explore a network under every combination of its parameters, `--set events=1..4`."""
    from roamcheck.checker.sweeps import grid

    folder, points, spark = Path(out), grid.grid(given), options["master"] != "none"
    found: list[dict[str, Any]] = []
    interrupted = False
    try:
        called, _ = networks.load(name, points[0])
        inputs = grid.network_inputs(name, called, options["max_states"])
        kept = grid.open_folder(folder, formats.GRID, inputs, kind="sweep", resume=resume)
        found = [record for record in kept if record["set"] in points]
        left = [point for point in points if point not in [record["set"] for record in found]]
        with report.counting("combinations", len(left)) as count:
            answer = partial(
                grid.explored, grid.anywhere(name) if spark else name, options["max_states"]
            )
            for record in (
                grid.answers(answer, left, folder, options["master"], spark) if left else ()
            ):
                found.append(record)
                count(len(found))
    except (FileError, Mistake, CannotBegin) as error:
        return refused(name, str(error), lines)
    except KeyboardInterrupt:
        interrupted = True
    found.sort(key=lambda record: points.index(record["set"]))
    for record in found:
        lines.add(record)
    lines.close()
    if not lines.quiet:
        show_grid(given, found)
    if interrupted:
        report.warn("interrupted; what is finished is kept, and --resume goes on from there")
        return ExitCode.INTERRUPTED
    said = {of["verdict"] for record in found for of in record.get("properties", {}).values()}
    if any("error" in record for record in found):
        return ExitCode.USAGE
    if said & {"violated", "never"}:
        return ExitCode.VIOLATED
    return ExitCode.UNDECIDED if said & {"unknown", "holds-within"} else ExitCode.HOLDS


def show_grid(given: Mapping[str, str], found: list[dict[str, Any]]) -> None:
    """A row for each combination, a column for each property."""
    asked = dict.fromkeys(of for record in found for of in record.get("properties", {}))
    rows = []
    for record in found:
        said = record.get("properties", {})
        cells = [
            f"{said[of]['verdict']} {said[of]['length'] or ''}".rstrip() for of in asked if said
        ]
        states = f"{record['states']:,}" if said or "states" in record else record["error"]
        rows.append((*record["set"].values(), states, *(cells or [""] * len(asked))))
    report.table((*given, "states", *asked), rows)
