"""Find the lost messages that a counterexample needs, which are its first clues.

A shortest counterexample may lose a message only because that takes fewer steps than to handle it.
So the run is repeated with the message delivered. If it fails in the same way, the violation does
not need that loss.

Two losses may each suffice, so that neither seems needed while the other happens. Hence the losses
are tried from the last to the first, and a needless one stays undone in all later tries. If the
model holds without loss, at least one loss is therefore never found needless.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces import fates
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.model.interface import Disabled, PropertyKind, State
from roamcheck.nodes.values.identity import is_same

from .fates import is_loss, is_repeated, loss_text, senders
from .investigation import Investigation
from .reruns import Inconclusive, Replica, Run, with_replica

ARRIVALS = {"lose": "deliver", "miss": "hear"}  # for each action that loses, the one that delivers
STATE_KINDS = (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT)
# The kinds for which a run that ends or loops shows a violation, if `Replica.passes` is false.
DECIDED_KINDS = (
    *STATE_KINDS,
    *(PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO),
    *(PropertyKind.RUN, PropertyKind.TERMINATION),
)


class Blame(NamedTuple):
    """What the losses of a counterexample have to do with its violation."""

    clues: Sequence[Clue]  # in the order of their steps
    is_certain: bool  # whether a rerun has shown that the losses in `clues` are needed
    needless: Collection[int]  # the numbers of the steps whose losses do not matter


def blame_losses(case: Investigation, timeout: int) -> Blame:
    """Return a clue for each loss that the violation needs.

    If no rerun decides, as for a program, suspect the last loss that no later copy makes good.
    `timeout` is as in `is_repeated`.
    """
    steps = [*filter(is_loss, case.trace.steps)]
    verdicts: dict[int, bool | None] = {}  # by step number, whether the loss is needed

    def try_each(replica: Replica) -> None:
        undone: list[int] = []
        for step in reversed(steps):
            verdicts[step.number] = fails_only_with(replica, step.number, undone)
            if verdicts[step.number] is False:
                undone.append(step.number)

    if not with_replica(case, (), try_each):
        verdicts.clear()
    needless = {number for number, verdict in verdicts.items() if verdict is False}
    with case.trace.system.imports():
        lost = [lost_in(case, step) for step in steps if step.number not in needless]
        needed = [m for m in lost if verdicts.get(m.ended_at or 0)]
        blamed = needed or [m for m in lost if not is_repeated(case, m, timeout)][-1:]
        return Blame([loss_clue(case, m) for m in blamed], bool(needed), needless)


def lost_in(case: Investigation, step: TraceStep) -> TrackedMessage:
    """Return the message that a step loses."""
    sender, receiver = step.arguments["from"], step.arguments["to"]
    for m in case.messages:
        if (m.sender, m.receiver, m.ended_at) == (sender, receiver, step.number) and not m.unsent:
            return m
    # A message that is dropped on its way back to its sender is tracked to that later step.
    return TrackedMessage(sender, receiver, step.consumed, step.number, step.number, fates.LOST)


def loss_clue(case: Investigation, m: TrackedMessage) -> Clue:
    is_missing = case.affected is not None and case.affected.is_missing and case.carries(m.payload)
    text = loss_text(m, "the event" if is_missing else case.message_text(m))
    return Clue("fate", m.ended_at or 0, text, case.cite_with_guard(senders(case, m)))


def fails_only_with(replica: Replica, number: int, undone: Sequence[int]) -> bool | None:
    """Return whether the violation needs the loss in step `number`, or None if that is unknown.

    The later losses in the steps `undone` do not happen either.
    """
    trace = replica.case.trace
    if trace.loop_start is not None and number > trace.loop_start:
        return None  # the cycle loses the message forever, but a rerun follows only one round
    replica.error = None
    with suppress(Inconclusive):
        replica.control  # noqa: B018 (raises unless the unchanged run fails)
        with replica.limited():
            run, has_other_losses = run_without(replica, [number, *undone])
        if replica.passes(run, only_alike=True):
            # A run that has avoided another loss too may pass for that reason.
            return True if has_other_losses else None
        return False if is_conclusive(replica, run) else None
    is_same_error = trace.error is not None and repr(replica.error) == repr(trace.error)
    return False if is_same_error else None


def is_conclusive(replica: Replica, run: Run) -> bool:
    """Return whether a run that is not known to pass is known to fail."""
    prop = replica.case.trace.prop
    if prop is None or prop.kind not in DECIDED_KINDS or prop.deadline is not None:
        return False
    if prop.kind is PropertyKind.QUIESCENT:
        return run.has_ended
    return prop.kind is PropertyKind.EVERY_STATE or run.loop is not None


def run_without(replica: Replica, numbers: Sequence[int]) -> tuple[Run, bool]:
    """Return the run in which the messages arrive that these steps lose.

    Also return whether the trace's other losses all happen. A retry, for example, may not be sent.
    """
    trace = replica.case.trace
    undone = {replica.positions[number] - 1 for number in numbers}
    states = replica.states[: min(undone) + 1]
    has_other_losses = True
    for position in range(min(undone), len(replica.schedule)):
        step = replica.model.steps[replica.schedule[position]]
        if position in undone:
            deliver_if_next(replica, position, states)
            continue
        # A move in a quiet network must not come to race with what the delivery has set off.
        if not step.kind.is_node_step and replica.model.quiescent(replica.states[position]):
            rest(replica, states)
        try:
            replica.follow(position, states)
        except Inconclusive:
            if step.action not in ARRIVALS:
                raise
            has_other_losses = False
    # After the trace's last move, a state could only be wrong for another reason.
    is_of_state = trace.prop is None or trace.prop.kind in STATE_KINDS
    indices = replica.node_steps if is_of_state else replica.settling_steps
    return replica.settle(states, indices), has_other_losses


def rest(replica: Replica, states: list[State]) -> None:
    """Let the nodes run until the network is quiescent."""
    while not replica.model.quiescent(states[-1]) and replica.take_each(replica.node_steps, states):
        if replica.is_too_long(states):
            raise Inconclusive


def deliver_if_next(replica: Replica, position: int, states: list[State]) -> None:
    """Deliver the message that the trace loses at `position`. If it must wait, leave it queued."""
    loss = replica.model.steps[replica.schedule[position]]
    for index in replica.node_steps:
        step = replica.model.steps[index]
        if (step.action, step.arguments[:2]) != (ARRIVALS[loss.action], loss.arguments[:2]):
            continue
        arrival = replica.execute(index, states[-1])
        if not isinstance(arrival, Disabled) and is_same(
            arrival.consumed, replica.inputs[position]
        ):
            replica.take(index, states)
            return
