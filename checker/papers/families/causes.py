"""Name the cause of a failing random run, so that thousands of failures fall into a few groups.

The run has already been shrunk to a small scenario. For a published protocol, we look for a minimal
set of changes that removes the failure. That set is the cause. The changes come from our protocol
"amended", so most are our fixes and not readings of a paper. It is not enough that the same run
passes with a change: one more message shifts the schedule, and may hide a race without fixing it.
So the scenario is searched for any schedule that still fails. Nor does a change count if it passes
only because an event is no longer owed, as when the subscription then never reaches the publisher.

Other failures are grouped by the kinds of move that they need, such as a client's move or a crash.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import cast

from roamcheck.checker.families.cause_wording import REMOVED_BY, WITHOUT_MOVES
from roamcheck.checker.families.findings import Cause
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.interface import SCENARIO_SEMANTICS, Model, state_after
from roamcheck.spec.readings import AMENDED, READINGS, REPAIRED
from roamcheck.spec.state import Subscriber, owed_events
lazy from roamcheck.checker.papers.variants.linking import LinkedVariant

from .confirmation import continuations, may_fail, with_property
from .runs import BrokerRun, verb
from .scenarios import model_steps

# The phrase that names each action, or kind of crash, in a cause. Opposite actions share a
# phrase. A phrase's last word goes into the cause's key, so different phrases must end differently.
TRIGGERS = {
    "attach": "a client's move",
    "detach": "a client's move",
    "subscribe": "a change of filters",
    "unsubscribe": "a change of filters",
    "link-down": "a partition",
    "migrate": "a migration",
    "merge": "a merge",
    "durable": "a crash with durable memory",
    "volatile": "a volatile crash",
    "lose": "a loss",
    "repeat": "a retransmission",
}


def cause_of(system: ScenarioSystem, run: BrokerRun) -> Cause:
    """Return the cause of a shrunk run, whose scenario is that of `system`."""
    readings = {}
    with shrinking():  # a signal or time limit may end these slow searches
        readings = removing_readings(system, run)
    if readings:
        settings = " and ".join(f"{name}={value}" for name, value in readings.items())
        return Cause("+".join(readings), REMOVED_BY + settings, tuple(readings.items()))
    return replace(cause_by_moves(run), functions=functions_run(system, run))


def functions_run(system: ScenarioSystem, run: BrokerRun) -> tuple[str, ...]:
    """Return the names of the user's functions that a replay of the run calls.

    The replay uses a new model, so calls from other runs do not count. Calls that set up the
    initial subscriptions do.
    """
    if system.config.variant is None:
        return ()
    model, layout = system.builder().compiled
    try:
        state_after(model, 0, model_steps(model, run.steps))
    except Exception as error:  # the last step may be one that raises
        if not SCENARIO_SEMANTICS.is_failure(error):
            raise
    return cast("LinkedVariant", layout.algorithms).called_functions()


def cause_by_moves(run: BrokerRun) -> Cause:
    assert run.failure is not None
    name, conjunct = run.failure.kind()
    if name == NO_EXCEPTION:
        name = conjunct
    actions = {step[2] if step[0] == "crash" else verb(step) for step in run.steps}
    triggers = [*dict.fromkeys(text for action, text in TRIGGERS.items() if action in actions)]
    key = "+".join([name.replace(" ", "-"), *(text.split()[-1] for text in triggers)])
    if not triggers:
        return Cause(key, name + WITHOUT_MOVES)
    return Cause(key, f"{name} after {' and '.join(triggers)}")


def amendments(system: ScenarioSystem) -> dict[str, str]:
    """Return the corrections that the published protocol does not use yet, as {reading: value}.

    The result is empty for the repaired protocol, a user's variant and a mutant.
    """
    config = system.config
    if config.protocol == REPAIRED or config.variant is not None or system.mutant is not None:
        return {}
    # In the journal paper, `flush` never returns. The technical report corrects it. The default
    # of `return-to` likewise corrects our `table`, if the user has chosen that.
    names = {reading.name for reading in READINGS if reading.amended} | {"flush", "return-to"}
    return {
        name: AMENDED.value(name)
        for name, value in config.reading_values().items()
        if name in names and value != AMENDED.value(name)
    }


def events_due(model: Model, run: BrokerRun) -> set[tuple[str, str]]:
    """Return each subscriber with each event that it is owed or has, once `model` follows `run`."""
    assert run.failure is not None
    path = next(continuations(with_property(model, run.failure.property), run))
    subscribers = (each for each in path.graph.state(path.node) if isinstance(each, Subscriber))
    return {(s.me, event) for s in subscribers for event in (*owed_events(s), *s.received)}


def removing_readings(system: ScenarioSystem, run: BrokerRun) -> dict[str, str]:
    """Return a minimal set of `amendments` that removes the failure, or {} if none is found."""
    needed = amendments(system)
    if not needed:
        return {}
    due = events_due(system.config.model(), run)

    def removes(values: Mapping[str, str]) -> bool:
        check_interrupt()
        config = replace(system.config, readings=system.config.readings.with_values(values))
        model = config.model()
        return not may_fail(model, run) and (not due or due <= events_due(model, run))

    # Try single readings first, since all amendments together cause failures of their own.
    for name, value in needed.items():
        if removes({name: value}):
            return {name: value}
    if not removes(needed):
        return {}
    previous = None
    while needed != previous:  # repeat: dropping one correction may make another needless
        previous = needed
        for name in reversed(previous):
            others = {other: value for other, value in needed.items() if other != name}
            if len(others) > 1 and removes(others):
                needed = others
    return needed
