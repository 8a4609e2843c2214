"""The command `roamcheck compare`, which says whether a change improves a bundled protocol.

It compares the variant with the original protocol, its *base*.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Sequence
from textwrap import shorten
from typing import Any

import click

from roamcheck.app.cli.options.common import debug_option
from roamcheck.app.cli.options.flags import QuestionCommand, ask
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.next_steps import given_words
from roamcheck.app.comparing import run_comparison
from roamcheck.checker.questions.comparisons import Compare
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.sweeps.comparison.result import Change, Comparison
from roamcheck.checker.verdicts.ending import Command, Ending, Word
lazy from roamcheck.checker.papers.variants.variant import Variant

NAME_WIDTH = 12  # the longest protocol name that lets the table fit 80 columns
ROW_WIDTH = 66  # the columns left for a row's text, beside its label


@click.command(
    cls=QuestionCommand,
    everyday="--out --base --scenarios --seeds --seconds --resume --master --accept --json",
)
@click.argument("protocol")
@debug_option
def compare(protocol: str, **flags: Any) -> None:
    """Say what a variant fixes, breaks and costs, against its base.

    \b
    Examples:
      roamcheck init mine.py --variant alg6
      roamcheck compare mine.py --out mine.d

    PROTOCOL is a variant's FILE.py, or one of `roamcheck list protocols`. --out is required.

    Exit code: 0 better, same or different, 1 mixed or worse, 2 bad input, 3 undecided or an
    unaccepted doubt, 130 interrupted.
    """
    question = ask("compare", [protocol], flags)
    assert isinstance(question, Compare)
    lines = report.JsonLines(question.json)
    with report.status() as set_status, report.redirect_model_output():
        result = run_comparison(question, set_status)
    lines.add(result.to_json())
    lines.close()
    if not lines.quiet:
        for warning in result.warnings:
            report.warn(f"warning: {warning}")
        print_measures(result)
        report.print_ending(ending_of(result, question))
    sys.exit(result.exit_code)


def print_measures(result: Comparison) -> None:
    names = [
        name if len(name) <= NAME_WIDTH else role
        for name, role in ((result.base, "base"), (result.protocol, "variant"))
    ]
    rows = [
        [
            f"{each.title} (%)" if each.unit == "%" else each.title,
            f"{each.pairs:,}",
            f"{each.base:.1f}",
            f"{each.variant:.1f}",
            f"{each.difference:+.1f} ± {each.margin:.1f}",
        ]
        for each in result.measures
    ]
    if rows:
        report.table(["", "pairs", *names, "difference"], rows)


def ending_of(result: Comparison, question: Compare) -> Ending:
    """Return the final summary. To fit a screen, each long list shows only its first entry."""
    tried = result.tried
    scenarios = f"{tried.listed} listed and {tried.found} found scenarios"
    alike = f"both fail {tried.both_fail}, both pass {tried.both_pass}, undecided {tried.undecided}"
    if tried.undecided and not result.unfinished:
        alike += f" within {tried.max_states:,} states"
    # One scenario stands for each property.
    unpromised = {each.property: named(each) for each in reversed(result.unpromised)}
    has_failed = result.verdict in ("mixed", "worse")
    refused = () if has_failed else result.refused  # a break, and no doubt, is why it fails
    rows = [
        ("fixes", first_of([*map(named, result.fixed)])),
        ("breaks", first_of([*map(named, result.broken)])),
        ("base", result.shared_breaks),
        ("differs", ", ".join(unpromised.values())),
        ("lacks", ", ".join(result.unsupported)),
        ("doubt", first_of(result.doubts) if result.verdict == "undecided" else ""),
        ("never ran", first_of([each.partition(": ")[0] for each in result.unreached])),
        ("tried", f"{scenarios}, {tried.hunted:,} hunted runs" if tried.hunted else scenarios),
        ("the rest", alike),
        ("assumes", "; ".join(result.assumptions[:3])),
        ("accepted", ", ".join(result.accepted)),
        ("warnings", ", ".join(refused)),
        ("partial", f"{', '.join(result.unfinished)}; add --resume" if result.unfinished else ""),
        ("files", os.path.join(str(question.out), "compare.html, .csv, .tex, .pdf, .json")),
    ]
    return Ending(
        Word.of(result.exit_code, has_failed=has_failed, is_refused=result.verdict != "undecided"),
        result.headline,
        result.first_to_fail if result.failures.pairs else "",
        facts=[*(Fact(label, text) for label, text in rows if text), *details(result)],
        commands=[*next_commands(result, question)],
        refused=refused,
        exit_code=result.exit_code,
    )


def details(result: Comparison) -> Iterator[Fact]:
    """Yield the whole lists for `-v`. Scenarios are named as `roamcheck check` takes them."""
    broken = []
    for each in result.broken:
        also = f"; the base violates {', '.join(each.base_violates)}" if each.base_violates else ""
        broken.append(f"{each.target} ({each.property}{also})")
    lists = {
        "fixed": [f"{each.target} ({each.property})" for each in result.fixed],
        "broken": broken,
        "differs": [f"{each.target} ({each.property})" for each in result.unpromised],
        "undecided": [", ".join(result.undecided)],
        "doubts": result.doubts,
        "never ran": result.unreached,
    }
    for label, texts in lists.items():
        yield from (Fact(label, text, is_detail=True) for text in texts)


def next_commands(result: Comparison, question: Compare) -> Iterator[Command]:
    """Yield a replay of the first difference, and a full check of an undecided scenario."""
    for change in (*result.broken, *result.unpromised, *result.fixed)[:1]:
        yield Command.of(*change.replay)
    if result.undecided and not result.unfinished:
        readings = given_words("readings", "reading")
        target = question.target
        protocol = target.options() if isinstance(target, Variant) else ["--protocol", target]
        words = "check", result.undecided[0], *protocol, *readings
        yield Command.of(*words, purpose="to search an undecided scenario further")


def named(change: Change) -> str:
    return f"{change.scenario} ({change.property})"


def first_of(texts: Sequence[str]) -> str:
    more = f", and {len(texts) - 1} more" if len(texts) > 1 else ""
    return shorten(texts[0], 2 * ROW_WIDTH - len(more), placeholder="…") + more if texts else ""
