"""Suggest a `roamcheck hunt` command that can exceed a limit in the user's code.

A run may pass only because it never reached a limit, such as a window size. A hunt can get past the
limit with a *burst*: it repeats one kind of move many times. This works only if the model does not
bound its moves.

In this file, `is_hunt` is true if the run that passed was itself a hunt.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from roamcheck.app.cli.terminal.next_steps import given_words
from roamcheck.checker.core.loading.factories import GRAPH, ParamText
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.hunts.networks.system import GraphSystem
from roamcheck.checker.questions.samples import GraphHunt
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.verdicts.ending import Command
from roamcheck.model.network import ALL
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.support.inspection import signature_of

PURPOSE = "to go past the limit"
# The bounds of a `pubsub` model that a burst may raise, unless the user has set them.
LIBRARY_BOUNDS = ("events", "moves")


def variant_hunt(result: Result, is_hunt: bool) -> Command | None:
    """Return a hunt with bursts for the modified protocol, or None if this run was one."""
    if is_hunt and not given_words("moves"):
        return None
    words = ["hunt", *result.system.trace_files.replay_options()]
    words += given_words("readings", "reading", "radio", "losses")
    if is_hunt:
        words += given_words("brokers", "subscribers", "kinds", "properties")
    if not is_hunt or given_words("regressions"):
        words.append("--regressions")
    return Command.of(*words, *common_flags(result), purpose=PURPOSE)


def network_hunt(question: GraphHunt, result: Result, is_hunt: bool) -> Command | None:
    """Return a command that hunts the user's model with bursts.

    If the model needs an edit first, the command's description says so. Return None if this run
    already allowed bursts, or if the model fails to load or has no move to repeat.
    """
    given = {name: value for name, value in (question.params or {}).items() if name != GRAPH}
    system = loaded(question, given)
    if system is None or (is_hunt and not obstacle(system)):
        return None
    if not (system.bursts or system.network.may or system.network.moves):  # nothing can be repeated
        return None
    purpose = f"{PURPOSE}, {obstacle(system)}, and run"
    for params in wider_params(system, given):
        wider = system if params is given else loaded(question, params)
        if wider is not None and not obstacle(wider):
            given = params
            purpose = PURPOSE
            break
    words = ["hunt", str(question.target)]
    words += [word for name, value in given.items() for word in ("--set", f"{name}={value}")]
    words += given_words("properties", "losses", *(("nodes", "graph") if is_hunt else ()))
    return Command.of(*words, *common_flags(result), purpose=purpose)


def loaded(question: GraphHunt, params: Mapping[str, object]) -> GraphSystem | None:
    with suppress(ModelError, UsageError), output_hidden():
        return replace(question, params=params).load()
    return None


def obstacle(system: GraphSystem) -> str:
    """Return how the user must edit the model to allow bursts, or "" if no edit is needed."""
    network = system.network
    if NetworkHooks.of(network).crowd_sizes():  # it is a `pubsub` model
        has_room = system.bursts is not None and "events" in system.bursts.budgets
        return "" if has_room else "leave events= and moves= out of the model"
    if network.may:
        return "" if network.at_most == ALL else "write at_most=ALL in the model"
    return "" if system.bursts else "list the moves in may=, with at_most=ALL"


def wider_params(system: GraphSystem, given: dict[str, object]) -> Iterator[dict[str, object]]:
    """Yield model parameters that might allow bursts: first `given`, then variations of it."""
    yield given
    if given.keys() & LIBRARY_BOUNDS:
        yield {name: value for name, value in given.items() if name not in LIBRARY_BOUNDS}
    most = str(system.network.at_most)
    for name, parameter in signature_of(system.hunt.factory.function).parameters.items():
        if name == "at_most" or str(given.get(name, parameter.default)) == most:
            yield given | {name: ParamText("ALL")}


def common_flags(result: Result) -> list[str]:
    words = ["--world", result.system.world] if given_words("world") else []
    return [*words, *result.gate.options(), "--first"]
