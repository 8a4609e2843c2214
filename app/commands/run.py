"""`roamcheck run`: the nodes that were checked, as processes on this machine."""

from __future__ import annotations

import asyncio
import json
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import click

from roamcheck.app import report
from roamcheck.app.options import (
    BAD_INPUT,
    SEED,
    Seconds,
    everywhere,
    pairs,
    refuse,
    set_option,
)
from roamcheck.checker.files import write_text
from roamcheck.checker.logs.judging import Held
from roamcheck.checker.logs.judging import Verdict as Is
from roamcheck.checker.logs.marker import add_marker, reject_newer_log
from roamcheck.checker.verdict import ExitCode, Holds, Verdict, Violated
from roamcheck.server.driver import Address, Driver, Pace, Ran
from roamcheck.server.node import Setting
from roamcheck.server.processes import start, start_tasks
from roamcheck.simulator.pace import Span
from roamcheck.spec.node import Mistake

from .serve import read_peers
from .subjects import NETWORK, SCENARIO, OfNetwork, OfScenario, Subject, subject_of
from .validate import as_record, exit_code

FAULTS = {"half-open": "200ms", "delay": "5ms", "loss": "0.05"}  # each with an example
Runs = list[tuple[Ran, Held]]


@click.command(epilog="Example: roamcheck run broker-migration-publish --times 20 --logs runs.d")
@click.argument("name", metavar="SCENARIO|FILE.py")
@click.option("--protocol", metavar="NAME", help="The protocol (default: the scenario's).")
@click.option("--readings", metavar="SET", help="A named set of readings.")
@click.option("--reading", multiple=True, metavar="NAME=VALUE", help="One reading (repeatable).")
@click.option("--mutant", metavar="NAME[@NODE]", help="Plant a fault, in all nodes or in one.")
@set_option
@click.option(
    "--times", type=click.IntRange(1, 1_000_000), default=10, show_default=True, metavar="N",
    help="How many runs, one after the other.",
)  # fmt: skip
@SEED
@click.option(
    "--spread", type=Seconds(), default="0-5ms", show_default=True, metavar="SPAN",
    help="How long after one move the next one comes.",
)  # fmt: skip
@click.option(
    "--fault", "faults", multiple=True, metavar="NAME=VALUE",
    help="half-open=200ms: who is left finds out so late; delay=5ms: messages take longer;"
    " loss=0.05: so many get lost, on links that repair it (repeatable).",
)  # fmt: skip
@click.option("--peers", metavar="FILE", help="Play it with nodes that `serve` runs elsewhere.")
@click.option("--tasks", is_flag=True, help="All nodes in one process: sooner there, fewer races.")
@click.option(
    "--for", "most", type=click.FloatRange(min=0, min_open=True), default=30.0, show_default=True,
    metavar="S", help="A run that never falls silent is ended after S seconds.",
)  # fmt: skip
@click.option("--logs", metavar="DIR", help="Keep the logs of each run in DIR, for `validate`.")
@everywhere
def run(
    name: str,
    protocol: str | None,
    readings: str | None,
    reading: tuple[str, ...],
    mutant: str | None,
    given: tuple[str, ...],
    times: int,
    seed: int,
    spread: Span,
    faults: tuple[str, ...],
    peers: str | None,
    tasks: bool,
    most: float,
    logs: str | None,
    json_to: str | None,
) -> None:
    """Run the nodes of a SCENARIO, or of the network of FILE.py, each as a process, over TCP on
    this machine.

    They are the very functions that `check` explores. Their logs are held against the model, and
    what went wrong stands beside what `check` says.

    Exit code: 0 nothing went wrong, 1 something did, 2 bad input, 3 a run was still going, 130
    interrupted.
    """
    lines, runs = report.JsonLines(json_to), Runs()
    try:
        asked = {"protocol": protocol, "readings": readings, "reading": pairs(reading, "--reading")}
        subject = subject_of(name, pairs(given, "--set"), **asked)
        pace = pace_of(subject, spread, pairs(faults, "--fault"), most)
        settings = subject.settings(mutant)
        if isinstance(subject, OfNetwork) and (noted := next(iter(settings.values())).of.noted):
            report.warn(f"note: {', '.join(noted)}: a Note is no message, and nobody sends it")
        at = {} if tasks else start(settings) if peers is None else read_peers(peers, settings)
        with TemporaryDirectory() as scratch:
            folder = Path(logs or scratch)
            try:
                for done in play(subject, settings, at, pace, times, seed, folder):
                    runs.append(done)
            except KeyboardInterrupt:
                report.warn("interrupted; this is what was seen so far")
        verdicts = subject.check() if runs else {}
        lines.add(record_of(name, runs, verdicts))
        lines.close()
    except (*BAD_INPUT, Mistake) as error:
        lines.add({"name": name, "error": str(error)})
        sys.exit(refuse(error))
    if not lines.quiet:
        show(name, subject, runs, verdicts, logs)
    codes = {exit_code(held) for _, held in runs}
    codes |= {ExitCode.UNDECIDED for ran, _ in runs if not ran.silent}
    if len(runs) < times:
        sys.exit(ExitCode.INTERRUPTED)
    sys.exit(next((c for c in (ExitCode.VIOLATED, ExitCode.UNDECIDED) if c in codes), 0))


def pace_of(subject: Subject, spread: Span, faults: Mapping[str, str], most: float) -> Pace:
    """How the runs are played.  Raises Mistake."""
    found: dict[str, float] = {}
    for fault, value in faults.items():
        if fault not in FAULTS:
            known = ", ".join(f"{name}={example}" for name, example in FAULTS.items())
            raise Mistake(f"--fault {fault}: there are {known}")
        try:
            found[fault] = (
                float(value) if fault == "loss" else Seconds().convert(value, None, None)[1]
            )
        except (ValueError, click.BadParameter):
            raise Mistake(f"--fault {fault}={value}: write {fault}={FAULTS[fault]}") from None
    loss = found.get("loss", 0.0)
    if loss and not repairs(subject):
        raise Mistake(
            "--fault loss: TCP loses nothing; add --reading acknowledged-links=on, which"
            " mft-pubsub-r has, or `losses` to your network"
        )
    finds_out = found.get("half-open", Pace().finds_out)
    return Pace(spread[1], finds_out, loss, found.get("delay", 0.0), most)


def repairs(subject: Subject) -> bool:
    """Messages may be lost there."""
    if isinstance(subject, OfScenario):
        return subject.question.readings.acknowledged_links == "on"
    return bool(subject.net.losses)


def play(
    subject: Subject,
    settings: Mapping[str, Setting],
    at: Mapping[str, Address],  # of each node; empty: they run as tasks of this process
    pace: Pace,
    times: int,
    seed: int,
    to: Path,
) -> Iterator[tuple[Ran, Held]]:
    """One run after the other, and what its logs are."""

    async def tasks() -> dict[str, Address]:
        return start_tasks(settings)

    with asyncio.Runner() as runner, report.counting("runs", times) as count:
        at = at or runner.run(tasks())
        driver = Driver(next(iter(settings.values())), at, pace)
        runner.run(driver.connect())
        for number in range(times):
            ran = runner.run(driver.run(f"{seed} {number}"))
            folder, mine = to / f"{number:04}", subject.losing(ran.lost)
            for old in folder.glob("*.ndjson"):
                reject_newer_log(old)
            for old in (*folder.glob("*.ndjson"), folder / SCENARIO, folder / NETWORK):
                old.unlink(missing_ok=True)
            for file, text in (
                mine.file(),
                *((f"{me}.ndjson", add_marker(log)) for me, log in ran.logs.items()),
            ):
                write_text(folder / file, text)
            yield ran, mine.hold(folder)
            count(number + 1)


# ---- told ----------------------------------------------------------------------------------------


def outcome(subject: Subject, ran: Ran, held: Held) -> tuple[str, str, str]:
    """What a run came to: who received what, what was breached, and whether the model knows it."""
    got = ""
    if isinstance(subject, OfScenario):
        clients = [s.name for s in subject.question.scenario.subscribers]
        got = "; ".join(f"{s}: {', '.join(received(ran.logs[s])) or '–'}" for s in clients)
    unknown = "?" if held.verdict is Is.NONE else "–"
    breached = ", ".join(held.breaches) or unknown
    if not ran.silent:
        return got, breached, "still going"
    if held.verdict is Is.NONE:
        return got, breached, f"no, but with {held.elsewhere}" if held.elsewhere else "no"
    return got, breached, "yes" if held.verdict is Is.RUN else held.verdict.value


def received(log: str) -> list[str]:
    """The events that a subscriber says it has got."""
    changes = [json.loads(line).get("changes", {}) for line in log.splitlines()]
    return next((of["received"] for of in reversed(changes) if "received" in of), [])


def show(
    name: str, subject: Subject, runs: Runs, verdicts: Mapping[str, Verdict], logs: str | None
) -> None:
    """A row for each outcome, the commonest first; and what the checker says."""
    if isinstance(subject, OfScenario):
        report.head(subject.question, report.assumptions_text(subject.question))
    else:
        report.say(subject.name)
    steps, seconds = sum(ran.steps for ran, _ in runs), sum(ran.seconds for ran, _ in runs)
    nodes = len(runs[0][0].logs) if runs else 0
    report.say(
        f"{nodes} nodes over TCP on this machine, {len(runs):,} runs, {steps:,} steps,"
        f" {seconds:.1f} s"
    )
    found = Counter(outcome(subject, ran, held) for ran, held in runs)
    columns = ["runs", "received", "properties breached", "a run of the model?"]
    rows = [[str(n), *what] for what, n in found.most_common()]
    if not isinstance(subject, OfScenario):
        for row in (columns, *rows):
            del row[1]
    report.table(columns, rows)
    breached = Counter(of for _, held in runs for of in held.breaches)
    first = {of: n for n, (_, held) in reversed([*enumerate(runs)]) for of in held.breaches}
    rows.clear()
    for of, verdict in verdicts.items():
        if of in breached or isinstance(verdict, Violated):
            where = f"{logs}/{first[of]:04}" if logs and of in first else ""
            judged = sum(of in held.breaches or held.verdict is not Is.NONE for _, held in runs)
            rows.append([of, f"{breached[of]} of {judged}", check_says(verdict), where])
    if rows:
        report.table(("property", "breached in", "check says", "the first"), rows)
    if breached and not logs:
        of = "" if isinstance(subject, OfScenario) else f" --of {name}"
        tell = f"`roamcheck validate DIR/{min(first.values()):04}{of} --tell`"
        report.say(f"with --logs DIR the logs are kept, and {tell} tells the first of them")


def check_says(verdict: Verdict) -> str:
    """A verdict in short."""
    if isinstance(verdict, Violated):
        return f"violated, in {verdict.counterexample.length} steps"
    return "holds" if isinstance(verdict, Holds) else "not known"


def record_of(name: str, runs: Runs, verdicts: Mapping[str, Verdict]) -> dict[str, Any]:
    """The object of `--json`."""
    return {
        "name": name,
        "runs": [
            {
                "silent": ran.silent,
                "steps": ran.steps,
                "seconds": round(ran.seconds, 3),
                "moves": ran.moves,
                "lost": ran.lost,
                **as_record(held),
            }
            for ran, held in runs
        ],
        "check": {of: check_says(verdict) for of, verdict in verdicts.items()},
    }
