"""`roamcheck prove`: local properties for runs of any length, and the algebra of filters."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from typing import Any, TypedDict, Unpack

import click

from roamcheck.app.options import (
    common_options,
    parse_assignments,
    refuse,
    require_z3,
    warn_unused,
)
from roamcheck.checker import loader
from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.verdict import ExitCode
from roamcheck.spec.errors import (
    RoamcheckError,
    UsageError,
)

STYLES = {"violated": "bold red", "proved": "green"}


class ProveOptions(TypedDict):
    """What is to be proved."""

    properties: tuple[str, ...]
    readings: str
    reading: tuple[str, ...]
    mutant: str | None
    timeout: float


@click.command(epilog="Example: roamcheck prove mft-pubsub --property timestamp-bound")
@click.argument("protocols", nargs=-1, metavar="[PROTOCOL]…")
@click.option(
    "--property",
    "properties",
    multiple=True,
    metavar="NAME",
    help="Prove only this property (repeatable).",
)
@click.option(
    "--readings",
    default="printed",
    show_default=True,
    metavar="SET",
    help="A named set of readings: printed, amended.",
)
@click.option(
    "--reading",
    multiple=True,
    metavar="NAME=VALUE",
    help="One reading (repeatable); see `roamcheck list readings`.",
)
@click.option(
    "--mutant",
    metavar="NAME",
    help="Plant a fault in the algorithms (see `roamcheck list mutants`).",
)
@click.option(
    "--timeout",
    type=click.FloatRange(min=0, min_open=True),
    default=300.0,
    show_default=True,
    metavar="S",
    help="Seconds in all.",
)
@click.option(
    "--filters",
    "scenario",
    metavar="SCENARIO",
    help="Decide instead which filters of SCENARIO cover, overlap or equal which.",
)
@common_options
def prove(
    protocols: tuple[str, ...],
    json_to: str | None,
    scenario: str | None,
    **options: Unpack[ProveOptions],
) -> None:
    """Prove well-formed, one-next-hop, timestamp-bound, timestamps-never-go-back, arrow and
    no-hop-cycle of each PROTOCOL (default: all), for runs of any length.

    Where a reaction does not preserve a property it is shown, and the explorer looks for a run
    that leads there. With --filters, the filters of a scenario are compared instead.

    Exit code: 0 all proved, 1 a run breaches a property, 2 bad input, 3 not proved and no such
    run found, or out of time.
    """
    from roamcheck.app import report

    lines = report.JsonLines(json_to)
    try:
        for target in filter(None, (*protocols, scenario)):
            loader.require_scenario(target, "prove")
        if scenario is not None:
            warn_unused([*options, *(["protocols"] if protocols else [])], "with --filters")
        require_z3("prove")
        code = (
            compare_filters(scenario, lines)
            if scenario is not None
            else prove_all(protocols, lines, options)
        )
    except RoamcheckError as error:
        code = refuse(error)
    sys.exit(code)


def prove_all(protocols: tuple[str, ...], lines: Any, options: ProveOptions) -> ExitCode:
    """Every property of every protocol.  Raises UsageError."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.proofs import prover as proving

    for name in options["properties"]:
        if name not in proving.PROVABLE:
            raise UsageError(
                f"no property that can be proved is called {name!r}; choose from"
                f" {', '.join(proving.PROVABLE)}"
            )
    values = parse_assignments(options["reading"], "--reading")
    asked = [
        (name, *proving.asked_readings(options["readings"], values, name))
        for name in proving.asked_protocols(protocols, options["mutant"])
    ]
    started, proofs, interrupted = time.monotonic(), [], False
    with report.status() as observe:
        prover = proving.Prover(options["mutant"], started + options["timeout"], observe)
        try:
            with defer_interrupts():
                for protocol, readings, label in asked:
                    for proof in prover.prove(
                        protocol, readings, label, options["properties"] or proving.PROVABLE
                    ):
                        proofs.append(proof)
                        lines.add(proving.as_record(proof))
        except KeyboardInterrupt:
            interrupted = True
    if not lines.quiet:
        tell(proofs, time.monotonic() - started)
    if interrupted:
        report.warn("interrupted; this is what was proved so far")
        return ExitCode.INTERRUPTED
    return exit_code(proofs)


def exit_code(proofs: Sequence[Any]) -> ExitCode:
    """A breach that a run reaches before what is not decided."""
    verdicts = {proof.verdict for proof in proofs}
    if "violated" in verdicts:
        return ExitCode.VIOLATED
    undecided = verdicts & {"not-inductive", "unknown"} or any(proof.rests_on for proof in proofs)
    return ExitCode.UNDECIDED if undecided else ExitCode.HOLDS


def tell(proofs: Sequence[Any], seconds: float) -> None:
    """The table, what was assumed, and each reaction that does not preserve its property."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.proofs import arrow_links, next_hops
    from roamcheck.checker.pubsub.proofs.induction import ASSUMED
    from roamcheck.checker.pubsub.proofs.next_hops import NO_HOP_CYCLE
    from roamcheck.checker.pubsub.proofs.prover import ARROW, EXCEPTED, STRENGTHENED, told
    from roamcheck.checker.pubsub.proofs.universe import SAYS

    rows = [
        [
            p.protocol,
            p.label,
            p.property,
            p.verdict,
            remark(p),
            f"{p.paths:,}" if p.paths else "",
            f"{p.seconds:.1f}",
        ]
        for p in proofs
    ]
    report.table(
        (
            "protocol",
            "readings",
            "property",
            "verdict",
            "why, or the run that breaches it",
            "paths",
            "s",
        ),
        rows,
    )
    asked = dict.fromkeys(p.property for p in proofs if p.verdict != "not-applicable")
    links = {ARROW: arrow_links.SAYS, NO_HOP_CYCLE: next_hops.SAYS}
    local = ", ".join(name for name in asked if name not in links)
    if not asked:
        report.say("nothing to prove: no such property is asked there")
        return
    report.say(f"{seconds:.1f} s in all\n\nproved: for runs of any length, from every state")
    for name, says in {local: (*SAYS, ASSUMED), **links}.items():
        if name and (name == local or name in asked):
            report.say(f"of this universe, {name}:")
            for line in says:
                report.say(f"  {line}")
    for name in asked:
        report.say(f"{name} is strengthened by:")
        for line in STRENGTHENED[name]:
            report.say(f"  {line}")
        if name in EXCEPTED:
            report.say(f"  and says nothing of {EXCEPTED[name]}")
    for p in proofs:
        for example in p.counterexamples:
            report.say(
                f"\n{p.protocol}, {p.property}: a reaction that does not preserve"
                f" {'it' if example.own else 'what strengthens it'}"
            )
            for line in told(example):
                report.say(line)


def remark(proof: Any) -> str:
    """What the table says beside the verdict."""
    from roamcheck.checker.pubsub.proofs.witness import Reached

    parts = [proof.why] if proof.why else []
    if isinstance(proof.reached, Reached):
        radio = "" if proof.reached.radio == "reliable" else f", radio = {proof.reached.radio}"
        parts.append(f"{proof.reached.scenario}, {proof.reached.length} steps{radio}")
    elif proof.reached is not None:
        parts.append(str(proof.reached))
    if proof.rests_on:
        parts.append(f"while {', '.join(proof.rests_on)} holds, which is not proved")
    if proof.shared:
        parts.append(
            f"the paths of {proof.shared}: the same functions, and no reading that differs is"
            " asked for"
        )
    return "; ".join(parts)


def compare_filters(name: str, lines: Any) -> ExitCode:
    """How the filters of a scenario lie to each other.  Raises what load_scenario raises."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.proofs.filter_logic import relations
    from roamcheck.checker.pubsub.scenario_files import load_scenario
    from roamcheck.spec.filters import describe

    scenario = load_scenario(name)
    found = list(relations(dict(scenario.filters)))
    if not found and not lines.quiet:
        warn_unused(["json_to"], "without filters to compare")
    for relation in found:
        lines.add({"scenario": scenario.name, **relation.as_record()})
    if not lines.quiet:
        for f, meaning in scenario.filters:
            report.say(f"{f}: {describe(meaning)}")
        report.table(
            ("filter", "relation", "filter", "an event that shows it"),
            [relation.as_row() for relation in found],
        )
    return ExitCode.HOLDS
