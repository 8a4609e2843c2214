"""Advise the user to silence a library's periodic timer if it takes most steps of a run.

Uvicorn's timer, for example, fires ten times a second, which slows the search down. The user has
not written that loop, and cannot guess its name.

The advice is given only for a loop that has never sent anything. A heartbeat or polling loop does
send. Silencing it could cause a false failure, or a pass that has skipped the real work.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from roamcheck.programs.diagnosis.loops import dormant_line, looping_function
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.live.timers import is_users


def housekeeping_notes(natural: Execution) -> Iterator[str]:
    """Yield the lines of the advice, if library timers take most steps of the fault-free run."""
    routine = natural.routine
    rounds = 0
    by_class: defaultdict[type, set[str]] = defaultdict(set)
    programs = {}
    for (node, site), count in routine.whole.rounds.items():
        value = natural.run.node(node)
        if site not in natural.plan.habits.beats or (node, site) in routine.sending or not value.up:
            continue
        if is_users(site[1:]):  # also true for the timers of a plain node
            continue
        program = value.node.restore()
        function = looping_function(program, site[1:])
        if function is not None and not is_users((function,)):
            rounds += count
            by_class[type(program)].add(function)
            programs[type(program)] = program
    if 2 * rounds <= routine.whole.steps:
        return
    share = min(1, rounds / routine.whole.steps)
    yield (
        f"{share:.0%} of the natural run only repeats a library's timer, which slows every"
        " execution down"
    )
    for kind, functions in by_class.items():
        yield f"if nothing depends on that timer, give {kind.__name__} this setting:"
        yield f"    {dormant_line(programs[kind], functions)}"
