"""Build the command lines that roamcheck suggests running next, such as a `replay` of a failure.

They appear in the closing block (`Ending`), the summary with PASSED or FAILED that ends the output.
`overall` combines the closing blocks of several models.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

import click
from click.core import ParameterSource

from roamcheck.checker.core.results.result import Result
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.verdicts.ending import Command, Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import ACCEPT, Accepting
lazy from roamcheck.checker.counterexamples.traces.trace import TraceSource
lazy from roamcheck.checker.questions.checks import Check, Deviations, GraphScopes

from . import report


def replay_command(path: Path, system: TraceSource, purpose: str = "") -> Command:
    return Command.of(
        "replay", path, *system.trace_files.replay_options(), "--open", purpose=purpose
    )


def again(*options: str, purpose: str) -> Command:
    """Return the current command line with `options` added.

    An option that has a value replaces an earlier use of the same flag.
    """
    words = sys.argv[1:]
    for flag, value in zip(options[::2], options[1::2], strict=False):
        if flag == "--accept":  # repeatable, so keep its earlier values
            continue
        if flag == "--reading":  # repeatable too; only the same reading is replaced
            words = without_reading(words, value.partition("=")[0])
            continue
        words = [word for word in words if not word.startswith(f"{flag}=")]
        while flag in words:
            start = words.index(flag)
            del words[start : start + 2]
    # Add --resume: this command has filled the checkpoint folder, so a new search would refuse it.
    if any(word.partition("=")[0] == "--checkpoint" for word in words) and "--resume" not in words:
        options += ("--resume",)
    end = words.index("--") if "--" in words else len(words)
    return Command.of(*words[:end], *options, *words[end:], purpose=purpose)


def without_reading(words: Sequence[str], name: str) -> list[str]:
    """Return a command's words without any `--reading NAME=VALUE` for this name."""
    kept: list[str] = []
    for word in words:
        if kept[-1:] == ["--reading"] and word.startswith(f"{name}="):
            kept.pop()
        elif not word.startswith(f"--reading={name}="):
            kept.append(word)
    return kept


def accepting(ending: Ending, result: Result) -> Ending:
    """If warnings make the run fail, return `ending` with a suggestion to `--accept` them."""
    labels = dict.fromkeys(each.label for each in result.gate.objections(result.doubts))
    if not labels:
        return ending
    options = [word for label in labels for word in ("--accept", label)]
    command = again(*options, purpose=f"to {ACCEPT}")
    facts = [fact for fact in ending.facts if not isinstance(fact, Accepting)]
    return ending._replace(facts=facts).adding(commands=[command])


def overall(endings: Sequence[Ending], targets: int) -> Ending:
    """Return one closing block for several models, with the worst of their verdicts.

    It is printed last, so that a later pass cannot hide an earlier failure.
    """
    ranked = sorted(endings, key=lambda each: [*Word].index(each.word))
    worst = ranked[0]
    facts = [Fact(each.word.lower(), each.headline) for each in ranked]
    facts.append(Fact("limits", "each model's own block, above, has its bounds and assumptions"))
    count = sum(each.word is worst.word for each in endings)
    ending = worst._replace(headline=f"{count} of {targets} models", facts=facts)
    if worst.cause:
        ending = ending._replace(headline=f"{ending.headline}; {worst.headline}", facts=facts[1:])
    if len(endings) >= targets:
        return ending
    missing = f"{targets - len(endings)} of {targets} models got no verdict"
    if worst.word is Word.FAILED:
        return ending.adding(Fact("untested", missing))
    return Ending(Word.UNDECIDED, missing, facts=facts)


def given_words(*names: str) -> list[str]:
    """Return the flags and values of those options among `names` that the user has passed."""
    context = click.get_current_context()
    words = []
    for param in context.command.params:
        name = str(param.name)
        if name in names and context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            value = context.params[name]
            for each in value if param.multiple else [value]:
                words += [param.opts[0], str(each)]
    return words


def model_flags(question: Check | Deviations | GraphScopes, result: Result) -> list[str]:
    """Return the command-line options that select the same model and properties again."""
    values = {
        "--set": [f"{name}={value}" for name, value in (question.params or {}).items()],
        "--property": question.selected,
        "--world": [result.system.world] if question.world else [],
        "--losses": [] if question.losses is None else [str(question.losses)],
    }
    return [word for flag, given in values.items() for value in given for word in (flag, value)]


def further_command(result: Result) -> list[Command]:
    """Return the current command with more room, if its own limit has left `result` undecided."""
    stats = result.stats
    if stats.complete or result.exit_code is not ExitCode.UNDECIDED:
        return []
    params = click.get_current_context().params
    reached = {"max_states": stats.states, "max_depth": stats.depth, "seconds": stats.time_limit}
    for name, amount in reached.items():
        if (limit := params.get(name)) and (amount or 0) >= limit:
            more = round(limit * (2 if name == "max_depth" else 10)) or 1
            return [again(f"--{name.replace('_', '-')}", str(more), purpose="to search further")]
    return []


def details_command() -> list[Command]:
    """Return the fallback suggestion: this command again with `-v`, unless it has `-v` already."""
    return [] if report.is_verbose() else [again("-v", purpose="for the details")]
