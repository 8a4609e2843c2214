"""Translate a random test run into a scenario that the exhaustive checker can replay."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import count

from roamcheck.checker.papers.config import ScenarioConfig, make_config
from roamcheck.model.interface import Model, Step
from roamcheck.model.papers.scenario.data import (
    Free,
    Scenario,
    ScenarioEvent,
    ScenarioMove,
    ScenarioPublisher,
    ScenarioSubscriber,
)
from roamcheck.nodes.errors import ReplayMismatch

from .runs import BrokerRun, RunStep, Setup, is_move, verb
from .universe import FILTERS, WIDE_FILTERS, attributes_of

# For these actions, the model lists a message's receiver before its sender.
BACKWARD_ACTIONS = ("return", "acknowledge", "doubt")


def config_of(
    config: ScenarioConfig, run: BrokerRun, name: str, sent_events: Collection[str] = ()
) -> ScenarioConfig:
    """Return a hunt's `config` with the scenario that lists the run's moves, in their order.

    The scenario records the protocol, readings and assumptions, so `check` needs an option only for
    a variant or mutant. It declares `sent_events` even if no move publishes them.
    """
    setup = run.setup
    moves: list[ScenarioMove] = []
    for position, step in enumerate(run.steps):
        if is_move(step):
            move = listed_move(setup, step, move_id(len(moves)))
            if moves:
                when = "quiescent" if position in run.at_rest else "any"
                move = replace(move, after=(moves[-1].id,), when=when)
            moves.append(move)
    filters = {f for placement in setup.subscribers.values() for f in placement.filters}
    filters |= {move.filter for move in moves if move.filter}
    # An event needs a source. If no move publishes the event, any client will do.
    sources = {e: client for e in sent_events for client in (*setup.subscribers, *setup.publishers)}
    sources |= {e: client for action, client, e in run.steps if action == "publish"}
    actions = [*map(verb, run.steps)]
    scenario = Scenario(
        name=name,
        protocol=config.protocol,
        brokers=tuple(setup.parents),
        leaders=tuple(b for b, parent in setup.parents.items() if parent is None),
        links=tuple((parent, b) for b, parent in setup.parents.items() if parent is not None),
        filters=tuple((f, rule) for f, rule in FILTERS + WIDE_FILTERS if f in filters),
        subscribers=tuple(
            ScenarioSubscriber(s, *setup.subscribers[s]) for s in sorted(setup.subscribers)
        ),
        publishers=tuple(ScenarioPublisher(p, b) for p, b in sorted(setup.publishers.items())),
        events=tuple(
            ScenarioEvent(e, sources[e], attributes_of(e, filters)) for e in sorted(sources)
        ),
        moves=tuple(moves),
        free=Free(losses=actions.count("lose"), repeats=actions.count("repeat")),
    )
    assume = config.assume
    if not scenario.free.losses:  # `check` warns of a lossy radio that loses nothing
        assume = replace(assume, radio="reliable", lossy=())
    defaults = make_config(scenario).reading_values()
    readings = sorted(config.reading_values().items() - defaults.items())
    scenario = replace(scenario, assume=assume, readings=tuple(readings))
    return replace(config, scenario=scenario, assume=assume)


def move_id(earlier_moves: int) -> str:
    return f"m{earlier_moves + 1}"


def listed_move(setup: Setup, step: RunStep, name: str) -> ScenarioMove:
    action, subject, target = step
    match action:
        case "publish":
            return ScenarioMove(name, action, event=target)
        case "subscribe" | "unsubscribe":
            return ScenarioMove(name, action, subscriber=subject, filter=target)
        case "attach" | "detach" if subject in setup.publishers:
            return ScenarioMove(name, action, publisher=subject, to=target or None)
        case "attach" | "detach":
            return ScenarioMove(name, action, subscriber=subject, to=target or None)
        case "link-down":
            return ScenarioMove(name, action, link=(subject, target))
        case "crash":
            return ScenarioMove(name, action, broker=subject, state=target)
    return ScenarioMove(name, action, broker=subject, to=target)


def run_step(step: Step) -> RunStep:
    """Convert a model step that is not a move into a `RunStep`."""
    nodes = [node for _, node in step.arguments]
    if step.action in BACKWARD_ACTIONS:
        nodes.reverse()
    if timer := dict(step.arguments).get("timer"):
        return f"{step.action} {timer}", nodes[0], nodes[1]
    return step.action, nodes[0], nodes[1] if len(nodes) > 1 else ""


def model_steps(model: Model, steps: Iterable[RunStep]) -> Iterator[int]:
    """Yield the index of each step in the model of the run's scenario. Raises ReplayMismatch."""
    indices = {
        dict(step.arguments).get("move") or run_step(step): index
        for index, step in enumerate(model.steps)
    }
    move_ids = map(move_id, count())
    for position, step in enumerate(steps):
        key = next(move_ids) if is_move(step) else step
        if key not in indices:
            raise ReplayMismatch(f"the model has no step {' '.join(step)}", position)
        yield indices[key]
