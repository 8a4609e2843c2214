"""Summarize one execution for the search by deviations.

The summary is plain data, so a worker process can send it to the main process.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import NamedTuple

from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.predicates.properties import function_label
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.live.planned.known_states import Trail
from roamcheck.programs.live.planned.plans import PASSING, End, Plan

# Why a property cannot pass, although no execution has violated it.
DOUBTS = {
    End.LOST: "an execution did not repeat the steps before its deviation, so some were left out",
    End.EXCEPTION: "an exception ended some executions early",
}
UNJUDGED = "an execution had to end before this was met"
STARVED = (
    "an execution reached the bound on steps before the timer of {node} from {site} fired; slow"
    " down the faster loops, or list them in dormant_timers"
)
NEVER_QUIESCENT = "it fails at the end of an execution whose timers prevent quiescence"


class PlanOutcome(NamedTuple):
    plan: Plan  # updated with what the execution has shown, such as endless timers
    end: End
    steps: int
    branches: list[Plan]
    doubts: dict[str, str]  # why a property cannot pass, by its name
    bounds: list[str]  # the model's bounds that have cut the execution off
    marks: Trail | None = None  # the visited states, to be added to `KnownStates`
    uses_time: bool = True  # whether a program may have learned the time after a deviation
    steady_since: int | None = None  # the time from which the execution is periodic
    news: frozenset[Hashable] = frozenset()  # what a worker has added to its `knowledge`
    tried: tuple[tuple[int, int], ...] = ()  # time intervals in which it proposes first deviations


def outcome_of(execution: Execution, live: LiveModel) -> PlanOutcome:
    branches = execution.branches
    return PlanOutcome(
        plan=execution.plan,
        end=execution.end,
        steps=len(execution.run.taken),
        branches=branches,
        uses_time=execution.has_used_time and execution.end is not End.IMPOSSIBLE,
        steady_since=steady_since(execution, branches),
        doubts=undecided_reasons(execution, [NO_EXCEPTION, *live.properties]),
        bounds=exceeded_bounds(live) if execution.end is End.CUT_OFF else [],
        marks=execution.marks,
        tried=() if execution.plan.cost else tuple(execution.planner.tried),
    )


def steady_since(execution: Execution, branches: list[Plan]) -> int | None:
    if execution.end not in PASSING:
        return 0 if execution.end is End.IMPOSSIBLE else None
    has_longest_delay = execution.released_at is not None and not any(b.fork for b in branches)
    return execution.repeats.steady_since(has_longest_delay)


def undecided_reasons(execution: Execution, properties: list[str]) -> dict[str, str]:
    """Return the properties that cannot pass although they have not failed, each with a reason."""
    doubts = dict.fromkeys(execution.goals.unjudged, UNJUDGED)
    if execution.end in DOUBTS:
        doubts = dict.fromkeys(properties, DOUBTS[execution.end])
    elif (timer := execution.starved) is not None:
        doubts = dict.fromkeys(properties, STARVED.format(node=timer.node, site=timer.site[0]))
    # It is acceptable that a model's bound cuts off a run with deviations. But if it cuts off the
    # run without any, the liveness properties that are still unmet there cannot pass.
    elif execution.end is End.CUT_OFF and not execution.plan.moves:
        unmet = execution.goals.unmet_since(len(execution.run.taken))
        doubts |= {prop.name: UNJUDGED for prop in unmet}
    return doubts | dict.fromkeys(execution.failing_when_calm, NEVER_QUIESCENT)


def exceeded_bounds(live: LiveModel) -> list[str]:
    names = [name for name, places in live.executor.bounds.exceeded.items() if places]
    if (constraint := live.builder.system.network.constraint) is not None:
        names.append(f"constraint={function_label(constraint)}")
    return names
