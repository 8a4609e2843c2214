"""Suggest what to run next, at the end of the output of `roamcheck check` and `hunt`.

An `Ending` is the final block of that output, with the verdict, facts and suggested commands. A
`question` holds the parsed options. A *world* is a set of assumptions about links: in the "ideal"
one, unlike the "real" one, both ends detect a disconnect at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from sys import maxsize

from roamcheck.app.cli.terminal.next_steps import again, given_words, model_flags
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.questions.checks import Check, Deviations, GraphScopes, Scopes
from roamcheck.checker.support.facts import Fact, as_fact
from roamcheck.checker.support.options import as_sizes
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.verdicts.ending import Command, Ending
from roamcheck.checker.verdicts.unreached import PassableLimit
from roamcheck.nodes.errors import ModelError, UsageError
lazy from roamcheck.checker.papers.presenter.trace import config_of
lazy from roamcheck.checker.questions.samples import AnyHunt, GraphHunt
lazy from roamcheck.spec.readings import REPAIRED

lazy from .limit_advice import network_hunt, variant_hunt

MAX_SHARED_BROKERS = 2  # with two subscribers, a scope of larger trees takes too long


def further_checks(question: Check | Deviations, result: Result) -> Iterator[Command]:
    """Yield a command that covers more than this check has, if one is known."""
    stats = result.stats
    files = result.system.trace_files
    if result.ok and files.required_protocol:
        words = ["hunt", *files.replay_options(), "--regressions"]
        words += given_words("readings", "reading", "radio", "losses")
        if question.world:  # a hunt takes only one world; for `--world both`, use the real one
            words += ["--world", result.system.world]
        yield Command.of(*words, purpose="to try other networks")
    elif result.ok and stats.deviations is not None:
        yield again("--deviations", str(stats.deviations + 1), purpose="to go one level deeper")
    elif not stats.complete and stats.states and result.system.trace_files.required_target:
        words = ["hunt", str(question.target), *model_flags(question, result)]
        yield Command.of(*words, purpose="to go deeper, sample runs instead")


def with_bursts(
    ending: Ending, question: Check | Deviations | GraphScopes | Scopes | AnyHunt, result: Result
) -> Ending:
    """Suggest a `hunt` if the run passed without reaching a limit in the user's code.

    An example of such a limit is a window size. The hunt repeats one move to exceed it. Its command
    goes first in the returned `ending`.
    """
    if not result.ok or not any(isinstance(each, PassableLimit) for each in result.unreached):
        return ending
    is_hunt = isinstance(question, AnyHunt)
    command = None
    if result.system.trace_files.required_protocol:
        command = variant_hunt(result, is_hunt)
    elif isinstance(question, GraphHunt):
        command = network_hunt(question, result, is_hunt)
    elif isinstance(question, Check | Deviations | GraphScopes):
        hunt = GraphHunt(target=question.target, params=question.params, losses=question.losses)
        command = network_hunt(hunt, result, is_hunt)
    return ending._replace(commands=[command, *ending.commands]) if command else ending


def with_acknowledged_links(ending: Ending, result: Result, paths: Mapping[str, Path]) -> Ending:
    """Suggest acknowledged links first, if a lost message has broken the repair or its variant.

    The command displaces the trace's `replay`, so a row names the trace's file, from `paths`.
    """
    name = result.culprit() or ""
    trace = result.traces.get(name)
    if trace is None or not trace.model.is_scenario or not ending.clues:
        return ending
    config = config_of(trace)
    if config.protocol != REPAIRED or config.readings.acknowledged_links == "on":
        return ending
    if not any(
        step.action == "lose" for step in trace.steps if step.number == ending.clues[0].step
    ):
        return ending
    command = again("--reading", "acknowledged-links=on", purpose="to resend what the radio loses")
    ending = ending._replace(commands=[command, *ending.commands])
    return ending.adding(Fact("trace", str(paths[name]))) if name in paths else ending


def with_ideal_world(ending: Ending, ideal: Result) -> Ending:
    """Return the real world's `ending`, plus the ideal world's verdict and differing facts."""
    other = ideal.ending()
    known = {*ending.facts, *ideal.gate_facts(is_command=True)}
    own = (as_fact(line) for line in other.facts if line not in known)
    return ending._replace(headline=f"{ending.headline}, in the real world").adding(
        Fact("ideal", f"{other.word.lower()}: {ideal.tallies()}; {ideal.extent()}"),
        *(fact.reworded("ideal", fact) for fact in own),
    )


def with_other_bounds(
    ending: Ending, question: Check | Deviations | GraphScopes, result: Result
) -> Ending:
    """After a pass, add to `ending` commands that check two subscribers, and overlapping moves.

    A model may disable such races by default, since they would fail designs that rule them out.
    """
    if not result.ok:
        return ending
    settings = result.system.two_subscriber_settings()
    two = check_with(settings, question, result, "to check two subscribers", MAX_SHARED_BROKERS)
    races = check_with(result.system.racing_settings(), question, result, "to check with races on")
    if races:
        ending = ending.adding(Fact("untested", "by default, moves do not race"))
    commands = [*filter(None, (two, races))]
    return ending._replace(
        commands=[*commands, *ending.commands], shown_commands=len(commands) or 1
    )


def check_with(
    settings: Mapping[str, object],
    question: Check | Deviations | GraphScopes,
    result: Result,
    purpose: str,
    max_nodes: int = maxsize,
) -> Command | None:
    """Return the command that repeats a check with these values of the model's parameters.

    Return None if the user's function, which may wrap `pubsub.model`, refuses or ignores them.
    """
    if not settings:
        return None
    changed = replace(question, params={**(question.params or {}), **settings})
    try:
        with output_hidden():
            system = replace(changed, world=result.system.world).load()
        if system.fault_model_lines() == result.system.fault_model_lines():
            return None
    except ModelError, UsageError:
        return None
    words = ["check", str(question.target), *model_flags(changed, result)]
    if isinstance(question, GraphScopes):
        sizes = [min(size, max_nodes) for size in as_sizes("--nodes", question.nodes) or ()]
        words += ["--nodes", f"{min(sizes)}-{max(sizes)}"]
    return Command.of(*words, *result.gate.options(), "--first", purpose=purpose)
