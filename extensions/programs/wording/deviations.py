"""Describe each delay or fault of a counterexample in one sentence, with what it lets happen.

An example is "the reply is delayed by 5 s, so the client's timeout fires first". A `Deviation`
records little more than a kind and a position, so the words come from the replayed steps. A trace
may end before a delayed reply arrives, and a trace file may have been edited. So no function here
assumes that the step it looks for exists.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from roamcheck.checker.counterexamples.presenter.choices import initial_choices
from roamcheck.checker.counterexamples.traces.elapsed import format_seconds, is_tick
from roamcheck.checker.counterexamples.traces.fates import DELIVERIES
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.verdicts.deviation import Deviation, DeviationKind, DeviationText, Postponed
from roamcheck.programs.runtime.describe import timer_name
from roamcheck.programs.timing import JOB, RESUMING

from .decisive_timers import INSTANT, decisive_timers
from .folding import served_request
from .pending import job_name, message_name, pending_before, request_name
from .steps import (
    cut_starts,
    fired_timer,
    is_loop_timeout,
    job_run_by,
    paused_programs,
)


def deviation_texts(trace: Trace) -> Iterator[DeviationText]:
    for deviation in trace.deviations or ():
        # Skip steps that only let time pass, since the sentence reports that time as a delay.
        steps = [s for s in trace.steps if s.number >= deviation.step and not is_tick(s.step)]
        if deviation.kind is DeviationKind.OVERLAP and (text := overlap(trace, deviation, steps)):
            yield text
        elif deviation.step == 0:
            choices = (f"{each.slot} {each.description}" for each in initial_choices(trace))
            sentence = "; ".join([*choices, *cut_starts(trace)]) or "the programs start otherwise"
            yield DeviationText(deviation.kind, sentence, (0,))
        elif deviation.postponed is not None and deviation.step <= trace.length:
            yield delay(trace, deviation, deviation.postponed, steps)
        elif steps:
            yield DeviationText(deviation.kind, outcome(deviation, steps[0]), (steps[0].number,))


def delay(
    trace: Trace, deviation: Deviation, postponed: Postponed, steps: Sequence[TraceStep]
) -> DeviationText:
    """Describe a delay as "X is delayed by 1 s, so Y first".

    Y is the timer that matters, or another input that overtakes X.
    """
    first = trace.steps[deviation.step - 1]
    end = (first.time or 0) - first.seconds + deviation.seconds
    arrival = next((step for step in steps if is_arrival(step, postponed, end)), None)
    subject = postponed_name(first, postponed) if arrival is None else input_name(arrival)
    sentence = f"{subject} is delayed"
    if deviation.seconds:
        sentence += f" by {format_seconds(deviation.seconds)}"
    numbers = [] if arrival is None else [arrival.number]
    arguments = dict(postponed.arguments)
    is_long = deviation.seconds > 0
    if arrival is None:  # its connection has closed, perhaps long before the trace ends
        meanwhile = [step for step in steps if (step.time or 0) < end + INSTANT]
    else:
        meanwhile = [step for step in steps if step.number < arrival.number]
    paused = paused_programs(trace.model, meanwhile[-1].after) if meanwhile else ()
    timers = decisive_timers(trace, steps, end, arguments.values(), arrival) if is_long else []
    if arrival is not None and receiver_of(arrival) in paused:
        work = meanwhile[-1]
        sentence += f", and arrives while {receiver_of(work)} is still busy with {input_name(work)}"
        numbers.insert(0, work.number)
    elif timers:
        names = " and ".join(f"{each.node}'s {timer_name(each.timer)}" for each in timers)
        if timers[-1].time < end + INSTANT:
            sentence += f", so {names} {'fire' if timers[1:] else 'fires'} first"
        else:
            sentence += f", so what follows is too late for {names}"
        numbers = sorted({*numbers, *(each.step.number for each in timers)})
    else:
        rivals = [step for step in meanwhile if receiver_of(step) == acting_node(arguments)]
        if is_long:
            rivals = [step for step in rivals if not fired_timer(step)]
        elif deviation.kind is not DeviationKind.DELAY or not rivals:
            rivals = meanwhile
        if rivals:
            sentence += f", so {event_text(rivals[0])} first"
            numbers.insert(0, rivals[0].number)
    return DeviationText(deviation.kind, sentence, tuple(numbers) or (first.number,))


def is_arrival(step: TraceStep, postponed: Postponed, end: float) -> bool:
    """Return whether a step takes the input that was postponed until the time `end`."""
    if postponed.step is not None:
        return step.number == postponed.step
    # A step that raises has no recorded number, so match it by its node, timer and time.
    node = dict(postponed.arguments).get("node")
    is_same = step.arguments.get("node") == node and step.consumed == postponed.timer
    return is_same and abs((step.time or 0) - end) < INSTANT and bool(fired_timer(step))


def overlap(trace: Trace, deviation: Deviation, steps: Sequence[TraceStep]) -> DeviationText | None:
    """Describe an input Y that arrives while a program is still handling an input X.

    The text is "Y while a is still busy with X". Return None if no program pauses in the
    deviation's step.
    """
    pause = steps[0] if deviation.step and steps else None
    paused = paused_programs(trace.model, trace.vectors[0] if pause is None else pause.after)
    if not paused:
        return None
    number = 0 if pause is None else pause.number
    work = "its start" if pause is None else input_name(pause)
    second = next((s for s in steps if s.number > number and receiver_of(s) in paused), None)
    if second is None:
        return DeviationText(deviation.kind, f"{paused[0]} is still busy with {work}", (number,))
    clash = f"{event_text(second)} while {receiver_of(second)} is still busy with"
    sentence = f"{clash} {work}"
    if deviation.seconds:
        lateness = format_seconds(deviation.seconds)
        if pause is not None and fired_timer(pause) and not fired_timer(second):
            sentence = (
                f"{input_name(second)} is delayed by {lateness}, and arrives while"
                f" {receiver_of(second)} is still busy with {work}"
            )
        else:
            sentence = f"{work} is delayed by {lateness}, and {clash} it"
    return DeviationText(deviation.kind, sentence, (number, second.number))


def outcome(deviation: Deviation, step: TraceStep) -> str:
    """Describe a deviation that lies within one step, such as a crash or a split write."""
    if deviation.kind is DeviationKind.CHOICE and (choices := step.presenter.choices(step)):
        return "; ".join(f"{choice.slot} {choice.description}" for choice in choices)
    if deviation.kind is DeviationKind.SPLIT:
        return f"TCP splits a write of {receiver_of(step)}, so it arrives in two parts"
    if deviation.kind is DeviationKind.MERGE:
        return f"several writes arrive as one: {input_name(step)}"
    if deviation.seconds and step.action.startswith(("crash", "partition")):
        return f"{step}, and recovery takes {format_seconds(deviation.seconds)}"
    return str(step)


def acting_node(arguments: dict[str, str]) -> str | None:
    return arguments.get("to") or arguments.get("node") or arguments.get("who")


def receiver_of(step: TraceStep) -> str | None:
    """Return the node that gets a step's input. For an attempt to connect, that is the target."""
    request = served_request(step)
    return acting_node(step.arguments) if request is None else request.other


def event_text(step: TraceStep) -> str:
    """Return a clause for a step, such as "a's timer fires", to be used inside a sentence."""
    if is_loop_timeout(step) and step.consumed not in RESUMING:
        return f"{input_name(step)} {'runs' if job_run_by(step) else 'fires'}"
    if step.action in DELIVERIES or served_request(step):
        return f"{input_name(step)} arrives"
    return str(step)


def input_name(step: TraceStep) -> str:
    """Return a noun phrase for what a step consumes."""
    arguments = step.arguments
    if step.action in DELIVERIES and step.consumed is not None:
        return message_name(step, arguments["from"], arguments["to"], step.consumed)
    if request := served_request(step):
        return request_name(step, arguments["node"], request)
    if timer := fired_timer(step):
        return f"{arguments['node']}'s {timer_name(timer)}"
    if is_loop_timeout(step) and (job := job_run_by(step)):
        return job_name(arguments["node"], job)
    return postponed_name(step, Postponed(step.action, step.step.arguments, str(step.consumed)))


def postponed_name(step: TraceStep, postponed: Postponed) -> str:
    """Return a noun phrase for the `postponed` input, which was waiting before `step`."""

    def names(*key: str) -> list[str]:
        return [each.name for each in pending_before(step) if each[: len(key)] == key]

    match postponed.action, dict(postponed.arguments):
        case _, {"from": sender, "to": receiver}:
            # The step does not say which connection is meant, so name the message only if all
            # candidates have the same name.
            heads = names("deliver", sender, receiver)
            return heads[0] if len({*heads}) == 1 else f"a message from {sender} to {receiver}"
        case "relink", {"node": node} if requests := names("relink", node):
            return requests[0]
        case "timeout", {"node": node} if str(postponed.timer).startswith(JOB):
            jobs = names("timeout", node)
            return jobs[0] if len({*jobs}) == 1 else f"a job of {node}"
        case "timeout", {"node": node}:
            return f"{node}'s {'work' if postponed.timer in RESUMING else 'next timer'}"
        case "notice", {"node": node, "of": peer}:
            return f"the end of {node}'s connection to {peer}"
        case "restart", {"who": node}:
            return f"the restart of {node}"
        case "heal", _:
            return "the end of the partition"
    return f'the step "{postponed.action}"'
