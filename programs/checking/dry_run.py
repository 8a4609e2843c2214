"""After one refusal of a program, run more steps to find the others; see `ProgramGuards`."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, TypeVar

from roamcheck.model.interface import Disabled, Model, State, fire
from roamcheck.nodes.errors import RebuildModel

if TYPE_CHECKING:
    from roamcheck.programs.runtime.guards import ProgramGuards

T = TypeVar("T")
MAX_RUNS = 400  # of handlers
MAX_STATES = 3_000
MAX_REBUILDS = 20


def dry_run(
    guards: ProgramGuards, build: Callable[[], Model], learn: Callable[[RebuildModel], None]
) -> str:
    """Return the text of all refusals that a short search meets."""
    last_run = guards.runs + MAX_RUNS
    guards.apply_fixes()
    for _ in range(MAX_REBUILDS):
        try:
            if (model := attempt(guards, build)) is not None:
                for count, _state in enumerate(reachable_states(model, guards)):
                    if count == MAX_STATES or guards.runs >= last_run:
                        break
            break
        except RebuildModel as reason:
            learn(reason)
    return guards.end_dry_run()


def reachable_states(model: Model, guards: ProgramGuards) -> Iterator[State]:
    """Take the oldest and the newest state in turn, so that a few steps get both far and wide."""
    queue = deque(model.initial_states)
    seen = set(queue)
    is_deep = False
    while queue:
        state = queue.pop() if is_deep else queue.popleft()
        is_deep = not is_deep
        yield state
        # Deliveries come before timers and faults, and get further: let them be the newest.
        for step in reversed(model.steps):
            after = attempt(guards, fire, model, step, state)
            if after is not None and not isinstance(after, Disabled) and after not in seen:
                seen.add(after)
                queue.append(after)


def attempt(guards: ProgramGuards, function: Callable[..., T], *arguments: object) -> T | None:
    """Return the function's result, or None if it fails in spite of all known fixes."""
    while True:
        try:
            return function(*arguments)
        except (RebuildModel, MemoryError):
            raise
        except Exception:
            if not guards.apply_fixes():
                return None
