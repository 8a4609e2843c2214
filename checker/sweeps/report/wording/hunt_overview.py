"""Turns the summary of a hunt into sentences and tables.

A property that the user added has the blame "own", but its violation is no regression.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from textwrap import shorten
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.elapsed import format_seconds
from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.families.cause_wording import cause_sentence
from roamcheck.checker.families.long_bursts import Threshold
from roamcheck.checker.families.result import untested_texts
from roamcheck.checker.families.sizes import Peaks, drawn_bounds, refused_note
from roamcheck.checker.hunts.totals import RunSize
from roamcheck.checker.papers.coverage.line_tags import describe, parse_citations
from roamcheck.checker.papers.families.hunt import long_run_note, misses_long_runs
from roamcheck.checker.papers.hunts.cost_wording import cost_sentence
from roamcheck.checker.papers.presenter.labels import changes_sentence
from roamcheck.checker.stored.wording import current_heading
from roamcheck.checker.support.facts import listing, some_of
from roamcheck.checker.support.text import plural, shell_command
from roamcheck.checker.support.windows import IS_WINDOWS
from roamcheck.checker.sweeps.report.summaries.hunts import size_column
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.sweeps.report.summaries.rates import seeds_by_property
from roamcheck.checker.sweeps.schema import shown_warnings
from roamcheck.checker.verdicts.unreached import MAX_SHOWN, Unreached
from roamcheck.spec.own import EXCUSED, GIVING_UP
from roamcheck.spec.properties import failure_label

from .limits import assumptions
from .overview import Row, replay_command, variant_options

MAX_HUNT_COLUMNS = 3  # with more configurations, each gets a row
UNTESTED = "untested runs"  # the name of a table's row
UNTESTED_NOTE = "An untested run did not fail, but could not test every property."
SHRUNK_NOTE = (
    "Failures are of one kind if they break the same part of the same property. Only the lowest"
    " seeds of each kind, and a sample of later ones, were shrunk and given a cause; the others"
    " were only counted. So a rare cause can hide behind a common one of its kind. Fix the common"
    " one and hunt again, or run many more seeds."
)
# For each `BaseOutcome`, why the failure does not count as inherited from the base.
BASE_EVIDENCE = {
    "holds": "satisfies this property in every schedule of that scenario",
    "lacks": "has no such property",
    "survives": "survives this schedule, but may fail in another of that scenario",
    "undecided": "could not be checked in full in that scenario",
}


class Outcome(str):
    """A result sentence about a single configuration, as opposed to a comparison."""


class WarningOutcome(Outcome):
    """A result sentence that gives a warning. The terminal prints warnings separately."""


class CauseGroup(NamedTuple):
    """The causes of one configuration that have the same blame."""

    blame: str | None
    title: str
    causes: list[Row]


class Table(NamedTuple):
    title: str
    columns: list[str]
    rows: list[list[str]]
    note: str = ""


class Curve(NamedTuple):
    # For each new cause or kind of failure, how many seeds had run when it appeared. Ascending.
    found: list[int]
    seeds: int

    def corners(self) -> list[tuple[int, int]]:
        """Return the points of the curve's step plot, as (seeds run, number found)."""
        corners = [(1, 0)]
        for earlier, seeds in enumerate(self.found):
            corners += [(seeds, earlier), (seeds, earlier + 1)]
        return [*corners, (self.seeds, len(self.found))]


class Discoveries(NamedTuple):
    """How many seeds one configuration took to show each cause, and each kind of failure."""

    label: str
    causes: Curve  # ends at the last shrunk seed, since only shrinking reveals a cause
    kinds: Curve


def causes_of(summary: HuntSummary, hunt: Row) -> list[Row]:
    return [cause for cause in summary.causes if cause["number"] == hunt["number"]]


def cells_of(hunt: Row) -> list[Row]:
    """Return the configurations that `pooled` has merged into this one, or else just this one."""
    return hunt.get("cells") or [hunt]


def failures_first(summary: HuntSummary) -> list[Row]:
    worst_first = ("violated", "errors", "suspected")
    return sorted(summary.hunts, key=lambda hunt: [not hunt[key] for key in worst_first])


def by_urgency(summary: HuntSummary) -> list[tuple[Row, list[Row]]]:
    """Return each configuration with its causes. A variant that breaks something comes first."""
    groups = [(hunt, causes_of(summary, hunt)) for hunt in failures_first(summary)]
    return sorted(groups, key=lambda group: not blamed(group[1], "own"))


def causes_by_hunt(summary: HuntSummary) -> list[tuple[Row, list[Row]]]:
    return [(hunt, causes) for hunt, causes in by_urgency(summary) if causes]


def worst_causes(summary: HuntSummary) -> list[Row]:
    """Return all causes: regressions first, and the inherited and suspected ones last."""
    causes = [cause for _, own in by_urgency(summary) for cause in own]
    causes.sort(key=lambda cause: (cause["blame"] != "own", is_added(cause)))
    return sorted(causes, key=lambda cause: (cause["suspected"], cause["blame"] == "inherited"))


# ---- the result ----------------------------------------------------------------------------------


def result_sentences(summary: HuntSummary) -> list[str]:
    return [*comparison_sentences(summary), *outcome_sentences(summary)]


def comparison_sentences(summary: HuntSummary) -> Iterator[str]:
    """Yield what each variant improves, breaks and costs."""
    for hunt, causes in by_urgency(summary):
        if hunt["protocol"] == hunt["base"] and not hunt["mutant"]:
            continue
        if hunt["comparison"] or hunt["inherited"] or any(cause["blame"] for cause in causes):
            yield from verdict_sentences(hunt, causes)
        if hunt["comparison"]:
            yield from property_sentences(hunt["comparison"])
        if hunt["cost"]:
            yield cost_sentence(hunt["cost"], hunt["label"], hunt["base_label"])


def outcome_sentences(summary: HuntSummary) -> list[str]:
    outcomes = []
    for hunt in failures_first(summary):
        causes = causes_of(summary, hunt)
        outcomes.append(outcome_sentence(hunt, causes))
        if hunt["errors"]:
            runs = plural(hunt["errors"], "run")
            outcomes[-1] += f" An error ended or prevented {runs}, which no figure counts."
        if never := hunt["never_judged"]:
            outcomes.append(f"But no run of {hunt['label']} could test {', '.join(never)}.")
        untested = {name: n for name, n in hunt["untested_runs"].items() if name not in never}
        texts = untested_phrases(untested, hunt["seeds"] - hunt["errors"], hunt["cut_short"])
        outcomes += (f"Note for {hunt['label']}: {text}." for text in texts)
        owners: dict[str, list[str]] = {}
        for cell in cells_of(hunt):
            for text in shown_warnings(cell):
                owners.setdefault(text, []).append(cell["label"])
        for text, labels in owners.items():
            outcomes.append(WarningOutcome(f"Warning for {some_of(labels)}: {text}."))
        outcomes += (f"Note for {hunt['label']}: {text}." for text in hunt["notes"])
        if hunt["exercised"] and not causes:
            outcomes += tested_sentences(summary, hunt)
        if slowest := hunt.get("slowest_convergence"):
            among = " in a passing run" if hunt["cut_short"] else ""
            outcomes.append(
                f"The slowest convergence of {hunt['label']}{among} took"
                f" {format_seconds(slowest['seconds'])}"
                f" (seed {slowest['seed']}, {plural(slowest['nodes'], 'node')})."
            )
        if hunt["cut_short"] and (others := hunt["not_violated"]):
            outcomes.append(
                f"{hunt['label']} was not seen to violate {', '.join(others)}. But another failure"
                f" ended {hunt['cut_short']:,} of its runs early, which can hide a violation."
            )
    if summary.errors:
        outcomes.append("Some jobs ended in an error, so the results are incomplete.")
    return [text if isinstance(text, Outcome) else Outcome(text) for text in outcomes]


def untested_phrases(untested: Mapping[str, int], runs: int, failing: int) -> list[str]:
    """Say how many runs could not test each property. `untested` counts no failing run."""
    judged = {name: runs - untested[name] for name in sorted(untested)}
    besides = f"besides {plural(failing, 'failing run')}, " if failing else ""
    return [besides + text for text in untested_texts(judged, runs, cut_short=0)]


def tested_sentences(summary: HuntSummary, hunt: Row) -> Iterator[str]:
    label = hunt["label"]
    sizes = hunt["exercised"]
    peaks = RunSize(**sizes) if "nodes" in summary.asked else Peaks(**sizes)
    yield f"{label} has exercised {peaks.describe()}."
    entry = summary.asked["configurations"][hunt["number"]]
    if isinstance(peaks, Peaks) and misses_long_runs(entry["settings"], peaks.moves):
        note = long_run_note(entry["base"], entry["reading_values"], hunt["inherited"])
        yield f"Note for {label}: {note}."
    for entry in hunt["unreached"][:MAX_SHOWN]:
        yield f"Note for {label}: {Unreached(**entry)}."
    if others := hunt["unreached"][MAX_SHOWN:]:
        yield f"{label} has {plural(len(others), 'more unreached place')}; --json lists all."


def outcome_sentence(hunt: Row, causes: list[Row]) -> str:
    runs = hunt["seeds"] - hunt["errors"]
    if not runs:
        return f"{hunt['label']} has run no seed to its end."
    seeds = plural(runs, "run" if "cells" in hunt else "seed")  # a grid's cells share the seeds
    phrases = {
        "violated": "violates a property in",
        "suspected": "is suspected of never settling in",
    }
    parts = [f"{phrase} {hunt[key]:,}" for key, phrase in phrases.items() if hunt[key]]
    if not parts:
        return f"{hunt['label']} has no violation in {seeds}, which is not a proof."
    if len(parts) > 1:  # begin with the sum, which the verdict and the tables give
        text = f"{hunt['label']} fails {hunt['cut_short']:,} of {seeds}: it {' and '.join(parts)}."
    else:
        text = f"{hunt['label']} {parts[0]} of {seeds}."
    if shared := hunt["inherited"]:
        if hunt["protocol"] == hunt["base"] and not hunt["mutant"]:
            return f"{text} As it is no variant, --regressions shrinks none of these."
        text += f" Replayed with {hunt['base']}, {shared:,} of these runs fail too."
    chosen = f"{hunt['shrunk_seeds']:,} of {'the others' if shared else 'them'}"
    return f"{text} Shrinking {chosen} gave {plural(len(causes), 'cause')}." if causes else text


def verdict_sentences(hunt: Row, causes: list[Row]) -> Iterator[str]:
    """Yield the headline of a variant or mutant: what it breaks, and how often it fails."""
    label = hunt["label"]
    base = hunt["base_label"]
    runs = sum(cause["shrunk"] for cause in blamed(causes, "undecided"))
    doubt = f" Whether {base} fails too is undecided in {plural(runs, 'run')}." if runs else ""
    rates = [rate_phrase(hunt["comparison"])] if hunt["comparison"] else []
    added = [cause for cause in causes if is_added(cause)]
    for name in dict.fromkeys(cause["property"] for cause in added):
        is_suspected = all(cause["suspected"] for cause in added if cause["property"] == name)
        yield f'Your property "{name}" {"may be" if is_suspected else "is"} violated in {label}.'
    if own := regressions(causes):
        *others, last = dict.fromkeys(f'"{cause["property"]}"' for cause in own)
        properties = f"properties {', '.join(others)} and {last}" if others else f"property {last}"
        has = "may have" if all(cause["suspected"] for cause in own) else "has"
        yield f"{label} {has} a regression in the {properties}.{doubt}"
        yield from (f"Compared with {base}, it {rate}." for rate in rates)
    elif doubt or not added:
        verdict = ". It ".join([*rates, "is not shown to break anything"])
        yield f"Compared with {base}, {label} {verdict}.{doubt}"


def rate_phrase(comparison: Row) -> str:
    """Return a phrase such as "fails in fewer seeds (656 against 919 of 2,000)"."""
    failing = comparison["failing"]
    seeds = comparison["seeds"]
    if not failing["base"] and not failing["variant"]:
        return f"also fails in no seed (of {seeds['variant']:,})"
    own_seeds = "" if seeds["base"] == seeds["variant"] else f" of {seeds['variant']:,}"
    counts = f"{failing['variant']:,}{own_seeds} against {failing['base']:,} of {seeds['base']:,}"
    if failing["trend"] == "unclear":
        return f"fails in about as many seeds ({counts}, which may be chance)"
    return f"fails in {failing['trend']} seeds ({counts})"


def property_sentences(comparison: Row) -> list[str]:
    """Name the properties that got better, and those that got worse."""
    sentences = []
    for change in ("fewer", "more"):
        parts = [
            f"{name} ({row['base']:,} → {row['variant']:,})"
            for name, row in comparison["properties"].items()
            if row["trend"] == change
        ]
        if parts:
            sentences.append(f"{change.capitalize()} of its seeds violate {', '.join(parts)}.")
    if len(sentences) == 2:
        sentences[1] += " A run ends at its first failure, so fixing one can uncover another."
    return sentences


def blamed(causes: Sequence[Row], blame: str | None) -> list[Row]:
    return [cause for cause in causes if cause["blame"] == blame]


def is_added(cause: Row) -> bool:
    """Return whether the violated property is one that the user added, which the base lacks."""
    return cause.get("base_outcome") == "lacks"


def regressions(causes: Sequence[Row]) -> list[Row]:
    return [cause for cause in blamed(causes, "own") if not is_added(cause)]


def bounds(summary: HuntSummary) -> list[str]:
    """Return lines that state the runs' sizes, assumptions and checked properties.

    A line that applies to only some configurations names them.
    """
    entries = summary.asked["configurations"]
    owners: dict[str, list[str]] = {}
    for entry, hunt in zip(entries, summary.hunts, strict=True):
        lines = map(current_heading, completed_bounds(entry["bounds"], summary.asked, entry, hunt))
        for line in (*lines, f"checks: {', '.join(entry['properties']) or 'no_exception'}"):
            owners.setdefault(line, []).append(entry["label"])
    return [
        line if len(labels) == len(entries) else f"{line} ({'; '.join(labels)})"
        for line, labels in owners.items()
    ]


def completed_bounds(stored: Iterable[str], asked: Row, entry: Row, hunt: Row | None) -> list[str]:
    """Return an updated copy of `stored`, the lines of text that state the bounds of a hunt.

    A line of assumptions is added if it is missing. The requested network sizes are replaced by the
    sizes that ran if the model refused some graphs.
    """
    lines = [*stored]
    # If the model refused some graphs, show the sizes that ran, and not the requested sizes.
    if hunt is not None and refused_note() in hunt["notes"]:
        lines[0] = drawn_bounds([row["nodes"] for row in hunt["sizes"]], asked["max_steps"])
    if entry.get("protocol") in asked.get("gives_up", ()):
        lines.append(f"delivery: {GIVING_UP[EXCUSED]}")
    if "network" not in entry:  # a network's stored lines already have its assumptions
        lines.append(
            listing("assumes", *map(current_heading, assumptions(entry, asked["reading"])))
        )
    return lines


# ---- causes --------------------------------------------------------------------------------------


def cause_groups(hunt: Row, causes: list[Row]) -> Iterator[CauseGroup]:
    """Yield the causes grouped by blame. Without a base protocol, all are in one group."""
    label = hunt["label"]
    base = hunt["base"]
    groups = {
        ("cause", f"regressions in {label}"): regressions(causes),
        ("cause", f"violations of your properties in {label}"): [*filter(is_added, causes)],
        ("cause", f"possible regressions in {label}"): blamed(causes, "undecided"),
        ("cause", label): blamed(causes, None),
        ("inherited cause", f"{label}, where {base} fails too"): blamed(causes, "inherited"),
    }
    for (noun, subject), chosen in groups.items():
        if chosen:
            title = f"{plural(len(chosen), noun)} of {subject}"
            yield CauseGroup(chosen[0]["blame"], title, chosen)


def cause_title(cause: Row) -> str:
    text = cause_sentence(str(cause["text"]), str(cause["property"]), cause["suspected"])
    if cause["readings"]:
        text = changes_sentence(cause["readings"])
    if is_added(cause):
        text = f"your property {text}"
    if cause["suspected"]:
        return f"suspected: {text}"
    return f"{text} (a regression)" if regressions([cause]) else text


def cause_extent(cause: Row) -> str:
    """Return how often a cause was seen, and the size of its example."""
    seen = plural(cause["shrunk"], "shrunk seed")
    if cause["readings"]:  # otherwise the cause's title already names the property
        seen += f", violating {', '.join(cause['properties'])}"
    nouns = ["node", "broker", "subscriber", "move", "step"]
    if cause.get("own_network"):  # the model fixes the network, so shrinking removes no node
        nouns.remove("node")
    size = ", ".join(plural(cause[f"{noun}s"], noun) for noun in nouns if f"{noun}s" in cause)
    seed = f"Seed {cause['seed']}"
    if "cell" in cause:  # the cause is merged from several workloads
        seed += f" of {cause['cell']}"
    text = f"{seen}. {seed} gives an example with {size}."
    if cause["burst"]:
        text += f" Its burst {Threshold(**cause['burst']).describe()}."
    if "network" in cause and cause["why"]:
        text += f" {cause['property']}: {cause['why']}."
    if evidence := BASE_EVIDENCE.get(cause["base_outcome"]):
        text += f" {cause['base']} {evidence}."
    return f"{text} {functions_sentence(cause)}".rstrip()


def other_seeds_sentence(cause: Row) -> str:
    """Name a cause's other shrunk seeds. In a grid, these are from the cell of its example."""
    if cause["suspected"] or not cause["other_seeds"]:
        return ""
    seeds = shorten(", ".join(f"seed {each}" for each in cause["other_seeds"]), 80)
    cell = f" of {cause['cell']}" if "cell" in cause else ""
    return (
        f"One cause can cover several bugs, so see {seeds}{cell} too."
        " A local sweep saves each seed in findings/."
    )


def functions_sentence(cause: Row) -> str:
    """Name the variant's functions that a cause's example runs, if the sweep has stored them."""
    if cause["functions"] is None or cause["protocol"] == cause["base"]:
        return ""
    if not cause["functions"]:
        return "The trace runs none of the variant's functions."
    return f"The trace runs the variant's {', '.join(cause['functions'])}."


def cause_command(cause: Row) -> str:
    """Return the command that shows a cause's example, whose files must have been saved.

    Return "" if the example has no trace and the model fixes its own network: there is nothing to
    show.
    """
    if cause["trace"]:
        return replay_command(cause)
    if cause.get("own_network"):
        return ""
    if "network" in cause:
        if IS_WINDOWS:  # before 7.3, PowerShell drops the double quotes within an argument
            return shell_command("--set", f"graph={cause['graph']!r}")
        return f"--set graph={shell_command(json.dumps(cause['graph'], ensure_ascii=False))}"
    command = ["roamcheck", "check", cause["scenario_file"], *variant_options(cause)]
    if cause["mutant"]:
        command += ["--mutant", cause["mutant"]]
    return shell_command(*command)


def discoveries(summary: HuntSummary) -> list[Discoveries]:
    """Return the curves of the configurations that have failures."""
    before = summary.asked["seed"] - 1

    def curve(rows: list[Row], seeds: int) -> Curve:
        found = sorted(row["first_seed"] - before for row in rows)
        # An interrupted hunt skips seeds, so a failure's position may exceed the number run.
        return Curve(found, max([seeds, *found]))

    curves = []
    for hunt in summary.hunts:
        if hunt["failures"]:
            shrunk = hunt["last_shrunk_seed"] - before if hunt["shrunk"] else 1
            causes = curve(causes_of(summary, hunt), shrunk)
            seeds = max(cell["seeds"] - cell["errors"] for cell in cells_of(hunt))
            kinds = curve(hunt["failures"], max(seeds, shrunk))
            curves.append(Discoveries(hunt["label"], causes, kinds))
    return curves


def stopping_sentences(summary: HuntSummary) -> Iterator[str]:
    """Yield advice on whether more seeds are likely to find new failures."""
    is_grid = any("cells" in hunt for hunt in summary.hunts)
    for label, causes, kinds in discoveries(summary):
        # Causes seen only once suggest that others are still unseen (the Good-Turing estimate).
        once = sum(c["label"] == label and c["shrunk"] == 1 for c in summary.causes)
        # A rule of thumb: go on until doubling the seeds has shown nothing new.
        is_recent = 2 * max(kinds.found + causes.found) > kinds.seeds
        advice = "keep hunting" if is_recent or once else "more seeds may add little"
        sentence = f"{label}: {advice}. It took {kinds.found[-1]:,} of"
        sentence += f" {plural(kinds.seeds, 'seed')}{' per workload' if is_grid else ''}"
        sentence += " to find the latest kind of failure"
        if causes.found:
            sentence += f", and {causes.found[-1]:,} to find the latest cause"
        if once:
            sentence += f". With {plural(once, 'cause')} seen only once, others are likely"
        yield f"{sentence}."
    for hunt in summary.hunts:
        leading = [kind for kind in hunt["failures"] if kind["leading_seeds"]]
        if waiting := sum(not kind["shrunk"] for kind in leading):
            yield (
                f"{hunt['label']}: no seed was shrunk for {plural(waiting, 'kind')} of failure."
                " If the sweep was interrupted, repeat it with --resume."
            )


# ---- tables --------------------------------------------------------------------------------------


def failure_title(summary: HuntSummary, name: str) -> str:
    return failure_label(name, is_bundled="nodes" not in summary.asked)


def untested_rows(hunts: Sequence[Row], *keys: str) -> list[list[str]]:
    """Return the row that counts the untested runs of each hunt, or no row if there are none.

    A cell reads "3 of 40", since the rows above it may hold percentages.
    """
    cells = (f"{hunt['untested'] or 0:,} of {hunt['seeds'] - hunt['errors']:,}" for hunt in hunts)
    return [[*keys, UNTESTED, *cells]] if any(hunt["untested"] for hunt in hunts) else []


def untested_suffix(runs: int | None) -> str:
    return f", {runs:,} untested" if runs else ""


def failure_table(summary: HuntSummary, has_all_hunts: bool = False) -> Table:
    counts: dict[tuple[str, bool], Counter[int]] = {}
    for hunt in summary.hunts:
        for kind in hunt["failures"]:
            seeds = counts.setdefault((kind["property"], kind["suspected"]), Counter())
            seeds[hunt["number"]] += kind["seeds"]
    entries = summary.asked["configurations"]
    checked = {name for entry in entries for name in entry["properties"]}
    failing = [hunt for hunt in summary.hunts if has_all_hunts or hunt["failures"]]
    rows = []
    for (name, is_suspected), seeds in sorted(counts.items(), key=lambda item: -item[1].total()):
        cells = []
        for number in (hunt["number"] for hunt in failing):
            # no_exception is always checked, although no configuration lists it.
            is_skipped = name in checked and name not in entries[number]["properties"]
            cells.append("not checked" if is_skipped else f"{seeds[number]:,}")
        title = failure_title(summary, name)
        rows.append([f"{title} (suspected)" if is_suspected else title, *cells])
    if not has_all_hunts:  # `comparison_table` shortens the rows, and then adds this one
        rows += untested_rows(failing)
    return Table(
        "failing seeds by property",
        ["property", *(hunt["label"] for hunt in failing)],
        rows,
        "A run counts for each property that it violates. Its first failure cuts it short, which"
        " hides any later one.",
    )


def comparison_table(summary: HuntSummary, max_properties: int | None) -> Table:
    """Return the failing seeds of the configurations side by side, in all and by property."""
    hunts = summary.hunts
    totals = [f"{hunt['cut_short']:,} of {hunt['seeds'] - hunt['errors']:,}" for hunt in hunts]
    trends = [hunt["comparison"] for hunt in hunts]
    by_property = failure_table(summary, has_all_hunts=True)
    if len(hunts) > MAX_HUNT_COLUMNS and not any(trends):
        rows = []
        for hunt, total in zip(hunts, totals, strict=True):
            failures = seeds_by_property(hunt).most_common()
            parts = (f"{name} violated in {count:,}" for name, count in failures)
            total += untested_suffix(hunt["untested"])
            rows.append([hunt["label"], total, ", ".join(parts)])
        return Table("", ["configuration", "failing runs", "by property"], rows)
    rows = [["in all", *totals], *by_property.rows[:max_properties]]
    for column, comparison in enumerate(trends, 1):
        if comparison and (comparison["failing"]["base"] or comparison["failing"]["variant"]):
            trend = comparison["failing"]["trend"]
            rows[0][column] += f" ({'may be chance' if trend == 'unclear' else trend})"
            titled = {failure_title(summary, n): c for n, c in comparison["properties"].items()}
            for row in rows[1:]:
                trend = titled.get(row[0], {}).get("trend", "unclear")
                row[column] += "" if trend == "unclear" else f" ({trend})"
    if omitted := len(by_property.rows) - len(rows[1:]):
        rows.append([f"{omitted:,} more; see report", *[""] * len(hunts)])
    return Table("", ["failing runs", *by_property.columns[1:]], rows + untested_rows(hunts))


def size_table(summary: HuntSummary) -> Table:
    """Return the table of failing seeds by network size: 1–2, 3–4, 5–8 and so on.

    The largest size has its own row.
    """
    hunts = summary.hunts
    unit = size_column(summary.asked)
    sizes = sorted({row[unit] for hunt in hunts for row in hunt["sizes"]})
    bands = grouped(sizes, lambda size: 0 if size == sizes[-1] else max(size - 1, 1).bit_length())
    rows = []
    for band in bands:
        name = f"{band[0]}–{band[-1]}" if len(band) > 1 else str(band[0])
        rows.append([name, *(failing_share(hunt, unit, band) for hunt in hunts)])
    return Table("failing seeds by size", [unit, *(hunt["label"] for hunt in hunts)], rows)


def failing_share(hunt: Row, unit: str, band: list[int]) -> str:
    rows = [row for row in hunt["sizes"] if row[unit] in band]
    seeds = sum(row["seeds"] for row in rows)
    failed = sum(row["violated"] + row["suspected"] for row in rows)
    untested = untested_suffix(sum(row["untested"] or 0 for row in rows))
    if not failed:
        return f"0 of {seeds:,}{untested}"
    share = f"{failed / seeds:.0%}" if failed / seeds >= 0.01 else "<1%"
    return f"{failed:,} of {seeds:,} ({share}){untested}"


def coverage_table(summary: HuntSummary) -> Table:
    rows = []
    note = ""
    for hunt in summary.hunts:
        if coverage := hunt["coverage"]:
            never = describe(parse_citations(coverage["never"])) or "none"
            rows.append([hunt["label"], f"{coverage['passed']} of {coverage['lines']}", never])
            if hunt["protocol"] != hunt["base"]:
                note = (
                    "These are the base's lines, not the variant's own. A replaced function is"
                    " reached only if the variant calls the original."
                )
    return Table("pseudocode lines", ["protocol", "reached", "reached by no seed"], rows, note)
