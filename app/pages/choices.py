"""Word the steps that the explorer offers, and the steps that it cannot offer."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple, cast

from roamcheck.checker.core.results.replay import why_disabled
from roamcheck.checker.counterexamples.presenter.presenter import HEADLINES
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.papers.presenter.scenario import MOVES
from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.text import truncate
from roamcheck.model.compiler.budget import BudgetCost, NetworkBudget
from roamcheck.model.interface import Model, State, Step, StepKind
from roamcheck.model.papers.budget import MoveCost, ScenarioBudget

from .view import Row

MAX_OUTCOME = 200  # characters
DELIVERIES = ("deliver", "deliver ended")


class Label(NamedTuple):
    """The text of an enabled step. `outcome` tells it from other steps with the same `text`."""

    text: str
    outcome: str = ""


def distinct_labels(steps: Sequence[TraceStep], rows: Sequence[Row]) -> list[Label]:
    """Return a different label for each step, adding only as much detail as that takes.

    A brief such as "news is lost" first gains its route, then the changes that the steps do not
    share, and as a last resort a number.
    """
    labels = [Label(row.brief) for row in rows]
    for group in repeated(labels):
        if len({rows[n].headline for n in group}) > 1:
            for n in group:
                labels[n] = Label(rows[n].headline)
    for group in repeated(labels):
        changes = {n: [*map(str, steps[n].displayed_changes)] for n in group}
        shared = set.intersection(*map(set, changes.values()))
        for n in group:
            own = [change for change in changes[n] if change not in shared]
            labels[n] = Label(labels[n].text, truncate("; ".join(own), MAX_OUTCOME))
    for group in repeated(labels):
        for number, n in enumerate(group, 1):
            outcome = f"({number} of {len(group)}) {labels[n].outcome}"
            labels[n] = Label(labels[n].text, outcome.strip())
    return labels


def repeated(items: Sequence[Hashable]) -> list[list[int]]:
    """Return the positions of each item that occurs more than once."""
    positions = defaultdict(list)
    for position, item in enumerate(items):
        positions[item].append(position)
    return [group for group in positions.values() if len(group) > 1]


def step_name(model: Model, step: Step) -> str:
    """Return a text for a step that was not executed, without the ids that tell moves apart."""
    if is_tick(step):
        return "time passes"
    arguments = {name: value for name, value in step.arguments if name != "move"}
    # A hand-written model may give one of our action names to a step with other arguments.
    with suppress(KeyError):
        if step.action in DELIVERIES:
            return "{to} receives a message from {from}".format_map(arguments)
        if model.is_scenario:
            actor = next(iter(arguments.values()), "")
            return MOVES[step.action].format_map(arguments | {"actor": actor})
        if step.action == "walk":
            verbs = (f"{v} {arguments[v]}" for v in ("leaves", "joins") if v in arguments)
            return f"{arguments['who']} {' and '.join(verbs)}"
        return HEADLINES[step.action].format_map(arguments)
    return f"{step.action}({', '.join(arguments.values())})"


def disabled_steps(model: Model, state: State) -> Iterator[str]:
    """Yield a line of HTML for each disabled move, clock tick or delivery, with the reason.

    A move is an action of the environment, such as a link failure. A delivery is listed only if
    its queue holds a message.
    """
    slots = LinkSlots.of(model)
    occupied = slots.queues(state)
    for step in model.steps:
        if dict(step.arguments).keys() & {"way", "which"}:  # another branch of a step already seen
            continue
        is_pending = step.action in DELIVERIES and slots.source_queue(step, state) in occupied
        is_move = is_tick(step) or step.kind in (StepKind.ENVIRONMENT, StepKind.MAY)
        if (is_move or is_pending) and (guard := why_disabled(model, step, state)):
            # A guard states the condition that is false, so alone it would read as its opposite.
            reason = escape(why_out_of_turn(model, step, state)) or f"only if {prose(guard)}"
            yield f"{escape(step_name(model, step))}: {reason}"


def why_out_of_turn(model: Model, step: Step, state: State) -> str:
    """Return that a listed move has happened, or which moves it waits for. Otherwise return ""."""
    slot, cost = step.cost or (0, None)
    costs = [(other, other.cost[1]) for other in model.steps if other.cost]
    if isinstance(cost, MoveCost) and cost.move:
        fired = cast(ScenarioBudget, state[slot]).fired
        has_happened = cost.move in fired
        missing = set(cost.after).difference(fired)
        awaited = [s for s, c in costs if isinstance(c, MoveCost) and c.move in missing]
    elif isinstance(cost, BudgetCost) and isinstance(cost.resource, int):
        left = cast(NetworkBudget, state[slot]).moves
        has_happened = cost.resource not in left
        awaited = [s for s, c in costs if isinstance(c, BudgetCost) and c.resource == cost.after]
        awaited = awaited[:1] if cost.after in left else []  # the others are its branches
    else:
        return ""
    if has_happened:
        return "has already happened"
    names = dict.fromkeys(f"“{step_name(model, each)}”" for each in awaited)
    return f"only after {' and '.join(names)}" if names else ""
