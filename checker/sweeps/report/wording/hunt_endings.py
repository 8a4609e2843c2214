"""Words the final verdict of a stored hunt.

`sweep_ending` adds the lines that all sweeps share.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, zip_longest

from roamcheck.checker.counterexamples.traces.elapsed import format_seconds
from roamcheck.checker.families.cause_wording import cause_sentence
from roamcheck.checker.families.long_bursts import Threshold
from roamcheck.checker.hunts.totals import HuntTotals
from roamcheck.checker.papers.families.hunt import long_run_note, misses_long_runs
from roamcheck.checker.papers.presenter.labels import changes_sentence
from roamcheck.checker.stored.sweeps.names import shown_name
from roamcheck.checker.support.facts import MAX_NAMED, Fact, as_fact, detail, merged, some_of
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict
from roamcheck.checker.sweeps.report.summaries.hunt_grid import cell_numbers, pooled
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.verdicts.ending import Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.unreached import MAX_SHOWN
from roamcheck.spec.properties import FAILURES

from . import hunt_overview
from .limits import stored_facts
from .overview import Row

BASE_OUTCOMES = {
    "holds": "never violates {} in the same scenario",
    "lacks": "has no property {}",
    "survives": "may violate {} too, in another order",
    "undecided": "could not be checked in full for {}",
}
CUT_SHORT = Fact("untested", "a run ends at its first failure, which can hide others")


def hunts_ending(verdict: HuntsVerdict, summary: HuntSummary | None) -> Ending:
    counts = verdict.counts
    causes = hunt_overview.worst_causes(pooled(summary)) if summary else []
    if counts.has_violation or any(r["exit_code"] == ExitCode.VIOLATED for r in counts.findings):
        word = Word.FAILED
        headline = failure_headline(verdict, causes, summary.hunts if summary else [])
        cause = cause_text(verdict, causes)
    else:
        reasons = verdict.accepting_all().reasons  # `sweep_ending` adds the doubts
        word = Word.UNDECIDED if reasons else Word.PASSED
        sought = "regression" if counts.inherited.total() else "violation"
        found = f"no {sought}" if word is Word.PASSED else f"no confirmed {sought}"
        headline = f"{found} in {runs_text(verdict)}; this is not a proof"
        cause = "" if verdict.unfinished else some_of(reasons)
    hunts = summary.hunts if summary else [None] * len(verdict.configurations)
    bounds = [
        hunt_overview.completed_bounds(stored_facts(entry), verdict.asked, entry, hunt)
        for entry, hunt in zip(verdict.configurations, hunts, strict=True)
    ]
    limits = []
    for label, numbers in cell_numbers(verdict.configurations).items():
        # Interleave the cells' lines, so that "but 1 run in 83 …" follows the sizes of all cells.
        lines = filter(None, chain.from_iterable(zip_longest(*(bounds[n] for n in numbers))))
        limits.append((label, [*tested_facts(verdict, numbers), *map(as_fact, lines)]))
    facts = [*base_facts(verdict, causes)]
    if word is Word.FAILED and causes and causes[0]["burst"]:
        facts.insert(0, Fact("burst", Threshold(**causes[0]["burst"]).describe()))
    if word is Word.FAILED and causes and causes[0]["readings"] and not causes[0]["suspected"]:
        facts.insert(0, Fact("cause", changes_sentence(causes[0]["readings"])))
    if word is Word.FAILED and causes and (choice := causes[0].get("modelling_choice")):
        facts.insert(0, Fact("cause", f"our modelling choice {choice}"))
    if verdict.stopped:
        facts.append(Fact("stopped", verdict.stopped))
    if counts.cut_short.total():
        facts.append(CUT_SHORT)
    facts += merged(limits)
    checked = (name for each in verdict.configurations for name in each["properties"])
    names = dict.fromkeys(shown_name(name, verdict.asked) for name in checked)
    if verdict.asked.get("properties") or verdict.asked.get("--property"):
        facts.append(Fact("checks", f"only {', '.join(names)}"))
    else:
        facts.append(detail("checks", ", ".join(names)))
    violated = [*dict.fromkeys(each["property"] for each in causes if not each["suspected"])]
    if word is Word.FAILED and len(violated) > 1:
        facts.insert(0, Fact("violated", ", ".join(violated)))
    aside = ["assumes"] if word is Word.FAILED else []
    return Ending(word, headline, cause, facts=facts, aside=aside)


def runs_text(verdict: HuntsVerdict) -> str:
    labels = cell_numbers(verdict.configurations)
    is_many = len(labels) > MAX_NAMED
    subject = plural(len(labels), "configuration") if is_many else " and ".join(labels)
    return f"{plural(verdict.counts.runs(), 'run')} of {subject}"


def failure_headline(verdict: HuntsVerdict, causes: list[Row], hunts: Sequence[Row]) -> str:
    confirmed = [cause for cause in causes if not cause["suspected"]]
    parts = []
    if own := hunt_overview.regressions(confirmed):
        labels = [*dict.fromkeys(cause["label"] for cause in own)]
        runs = plural(verdict.counts.runs(), "run")
        parts.append(f"{plural(len(own), 'regression')} in {some_of(labels)}; {runs} sampled")
    added = filter(hunt_overview.is_added, confirmed)
    for name in dict.fromkeys(cause["property"] for cause in added):
        rates = [hunt["rates"][name] for hunt in hunts if name in hunt["rates"]]
        violated = sum(rate["violated"] for rate in rates)
        runs = plural(sum(rate["searches"] for rate in rates), "run")
        parts.append(f"your property {name} is violated in {violated:,} of {runs}")
    if parts:
        return "; ".join(parts)
    counts = verdict.counts
    cells = cell_numbers(verdict.configurations)
    if len(cells) > 2 * MAX_NAMED:  # the table above the verdict has them all
        return f"a failure in {counts.cut_short.total():,} of {runs_text(verdict)}"
    passing = []
    for label, numbers in cells.items():
        total = counts.runs(numbers)
        if failed := sum(counts.cut_short[number] for number in numbers):
            parts.append(f"{label} fails {failed:,} of {plural(total, 'random run')}")
        else:
            passing.append(f"{label} fails none of {total:,}")
    return "; ".join(parts + passing) + (", which is not a proof" if passing else "")


def cause_text(verdict: HuntsVerdict, causes: list[Row]) -> str:
    """Describe the worst cause, or the first failing seed if none was shrunk."""
    if not causes or causes[0]["suspected"]:
        seeds = verdict.counts.first_seeds
        for kind in sorted(seeds, key=lambda kind: (kind.is_suspected, seeds[kind], kind)):
            label = verdict.configurations[kind.number]["label"]
            name = shown_name(kind.property, verdict.asked)
            return f"{name} is violated ({label}, seed {seeds[kind]})"
        return ""
    cause = causes[0]
    text = cause_sentence(str(cause["text"]), cause["property"], is_suspected=False)
    if cause["readings"]:  # otherwise the text already names the property
        text = f"{cause['property']} is violated"
    if "nodes" not in verdict.asked and cause["property"] in FAILURES:
        text += f": {FAILURES[cause['property']]}"
    unit = "node" if "nodes" in verdict.asked else "broker"
    label = f"{cause['label']} {cause['cell']}" if "cell" in cause else cause["label"]
    # A grid's cell may give the size of the run, so say that this size is the counterexample's.
    size = ("a trace with " if "cell" in cause else "") + plural(cause[f"{unit}s"], unit)
    where = f"{label}, seed {cause['seed']}, {size}"
    functions = f"; it runs {', '.join(cause['functions'])}" if cause["functions"] else ""
    return f"{text} ({where}{functions})"


def base_facts(verdict: HuntsVerdict, causes: list[Row]) -> Iterator[Fact]:
    """Yield lines that say how the base protocol behaves where the variant fails.

    Just saying "regression" would claim too much, since the base may be only partly checked.
    """
    properties: dict[tuple[str, str], list[str]] = {}
    for cause in causes:
        if phrase := BASE_OUTCOMES.get(cause["base_outcome"]):
            properties.setdefault((cause["base"], phrase), []).append(cause["property"])
    for (base, phrase), names in properties.items():
        yield Fact("base", f"{base} {phrase.format(', '.join(dict.fromkeys(names)))}")
    counts = verdict.counts
    for label, numbers in cell_numbers(verdict.configurations).items():
        entry = verdict.configurations[numbers[0]]
        own = [cause for cause in causes if cause["number"] in numbers]
        runs = plural(sum(counts.cut_short[number] for number in numbers), "failing run")
        shared = sum(counts.inherited[number] for number in numbers)
        if inherited := hunt_overview.blamed(own, "inherited"):
            share = f"{len(inherited):,} of the {len(own):,} causes" if own[1:] else "the cause"
            yield Fact("base", f"{entry['base']} has {share} of {label} too")
        if not shared:
            continue
        if entry["protocol"] == entry["base"] and not entry["mutant"]:
            yield Fact("base", f"the {runs} of {label} itself did not count")
        else:
            yield Fact("base", f"it fails too in {shared:,} of the {runs} of {label}")


def tested_facts(verdict: HuntsVerdict, numbers: Sequence[int]) -> Iterator[Fact]:
    """Yield what the seeds of a protocol or model have tested, and what they have not.

    `numbers` are its configurations, which differ only in their workload.
    """
    counts = verdict.counts
    entry = verdict.configurations[numbers[0]]
    totals = HuntTotals()
    for number in numbers:
        totals.merge(counts.totals[number])
    cut_short = sum(counts.cut_short[number] for number in numbers)
    inherited = sum(counts.inherited[number] for number in numbers)
    if errors := sum(counts.outcomes[number, "error"] for number in numbers):
        yield Fact("error", f"ended or prevented {plural(errors, 'more run')}")
    if never := sorted(totals.never_judged()):
        names = (shown_name(name, verdict.asked) for name in never)
        yield Fact("untested", f"no run could test {', '.join(names)}")
    untested = counts.untested_runs(numbers)
    shown = {shown_name(n, verdict.asked): untested[n] for n in untested if n and n not in never}
    texts = hunt_overview.untested_phrases(shown, totals.runs, cut_short)
    yield from (Fact("untested", text) for text in texts)
    yield from (Fact("note", text) for number in numbers for text in counts.notes_on(number))
    timed = filter(None, map(counts.slowest.get, numbers))  # only users' models are timed
    if slowest := max(timed, key=lambda run: run.seconds, default=None):
        where = f"seed {slowest.seed}, {plural(slowest.nodes, 'node')}"
        among = " in a passing run" if cut_short else ""
        yield Fact(
            "slowest", f"convergence{among} took {format_seconds(slowest.seconds)} ({where})"
        )
    # The remaining facts say what a pass leaves untested, so skip them after a failure.
    if any(row["number"] in numbers for row in counts.findings):
        return
    if not counts.has_violation:  # the peak sizes show how much a pass has tested
        yield from (Fact("exercised", s.describe()) for s in (totals.size, totals.peaks) if s)
    has_passed = not (counts.has_violation and cut_short)
    if totals.peaks and has_passed and misses_long_runs(entry["settings"], totals.peaks.moves):
        yield Fact("untested", long_run_note(entry["base"], entry["reading_values"], inherited))
    has_failed = any(kind.number in numbers for kind in counts.failures)
    places = totals.unreached_lines(has_failed=has_failed, inherited=inherited)
    yield from (Fact("untested", str(place)) for place in places[:MAX_SHOWN])
    if others := places[MAX_SHOWN:]:
        yield Fact("untested", f"{plural(len(others), 'more place')}, which the JSON lists")
