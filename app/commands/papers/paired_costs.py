"""`search --cost`: compare what a variant and its base send, in pairs of runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from time import monotonic

from roamcheck.app import report
from roamcheck.app.options import given_options
from roamcheck.app.results import Reporter
from roamcheck.app.sampling_options import SearchOptions
from roamcheck.checker.core.support.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.explorer.sampling.sampler import PROGRESS_INTERVAL
from roamcheck.checker.hunts.scenarios import cost_wording
from roamcheck.checker.hunts.scenarios.costs import UNITS, summarize_costs
from roamcheck.checker.hunts.scenarios.pairs import Pair, Pairing
from roamcheck.checker.hunts.scenarios.system import review_mutants
from roamcheck.checker.hunts.search import seeds_from
from roamcheck.nodes.errors import UsageError
from roamcheck.simulator.radio.frames import message_size

from .hunt import hunt_system

FORMAT = "roamcheck-costs/1"


def compare_costs(reporter: Reporter, options: SearchOptions) -> ExitCode:
    """Run the pairs that the options describe, report them, and return the exit code."""
    system = hunt_system(options)
    config = system.config
    if not system.hunt.has_base:
        raise UsageError("--cost compares a variant with its base; add --protocol FILE.py")
    review_mutants([system.hunt])
    start_time = monotonic()
    pairs: list[Pair] = []
    is_interrupted = False
    with reporter.model_output(), report.status("costs") as show:
        pairing = Pairing(system.hunt, message_size)
        try:
            with defer_interrupts():
                for batch in batches(pairing, options, show):
                    pairs += batch
                    check_interrupt()
        except KeyboardInterrupt:
            is_interrupted = True
    costs = summarize_costs(pairs)
    warnings = [*warnings_of(pairing, pairs)]
    code = ExitCode.HOLDS
    if is_interrupted:
        code = ExitCode.INTERRUPTED
    elif not costs["pairs"] or "variant_fails" in costs["dropped"]:
        code = ExitCode.UNDECIDED
    reporter.lines.add(
        {
            "format": FORMAT,
            **system.settings(),
            "base": config.protocol,
            "seed": options["seed"],
            "cost": costs,
            "interrupted": is_interrupted,
            "warnings": warnings,
            "exit_code": int(code),
            "seconds": round(monotonic() - start_time, 3),
        }
    )
    if not reporter.lines.quiet:
        reporter.print_heading(system.heading())
        name = "the mutant" if config.variant is None else config.protocol_name
        report.prose("\n" + cost_wording.cost_sentence(costs, name, config.protocol))
        print_costs(costs)
    for text in warnings:
        report.warn(f"warning: {text}")
    return code


def batches(
    pairing: Pairing, options: SearchOptions, show: Callable[[str], None]
) -> Iterator[list[Pair]]:
    """Yield the pairs, a few at a time. The guards have verified each batch."""
    seconds = options["seconds"]
    limit = options["examples"] if seconds is None or given_options(["examples"]) else None
    end_time = monotonic() + (float("inf") if seconds is None else seconds)
    seeds = islice(seeds_from(options["seed"]), limit)
    done = 0
    while done != limit and (not done or monotonic() < end_time):
        batch = []
        deadline = min(end_time, monotonic() + PROGRESS_INTERVAL)
        with pairing.variant.guarded():
            for seed in seeds:
                batch.append(pairing.pair(seed))
                if monotonic() >= deadline:
                    break
        done += len(batch)
        yield batch
        show(plural(done, "pair") if limit is None else f"{done:,} of {plural(limit, 'pair')}")


def warnings_of(pairing: Pairing, pairs: list[Pair]) -> Iterator[str]:
    if broken := sum(pair.dropout == "variant_fails" for pair in pairs):
        yield (
            f"the variant fails before its base in {plural(broken, 'pair')}; to look for its"
            " bugs, replace --cost by --regressions"
        )
    if pairing.variant.guards is not None:
        yield from pairing.variant.guards.warnings()


def print_costs(costs: cost_wording.Record) -> None:
    """Print the tables of a comparison, and what they leave out."""
    for unit in UNITS if costs["pairs"] else ():
        report.say("")
        rows = (row.cells() for row in cost_wording.cost_rows(costs, unit))
        report.table([f"{unit} per run", *cost_wording.COLUMNS], rows)
    report.prose(f"\n{cost_wording.dropout_sentence(costs)}\n{cost_wording.METHOD}")
