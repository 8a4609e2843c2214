"""Explain a timeout in a timed trace: what failed to stop the timer, and what set its duration."""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.checker.counterexamples.traces.countdowns import layout_of
from roamcheck.checker.counterexamples.traces.deferrals import deferred_messages
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.model.compiler.durations import format_microseconds, timer_duration
from roamcheck.nodes.outcomes import HandlerCall

from .investigation import Investigation
from .recording import record_call, record_start


def timer_clues(case: Investigation, number: int) -> Iterator[Clue]:
    """Yield clues about the timeout in step `number`.

    A duration is wrong only in relation to another, such as the period of a peer's heartbeat. So
    the last clue is about a timer of the node's latest peer.
    """
    step = case.step(number)
    node = step.arguments["node"]
    timer = step.consumed
    start = last_start(case, node, timer, number)
    events = (
        (s.number, *event) for s in case.trace.steps[start : number - 1] for event in s.events
    )
    heard = [(k, *args) for k, who, handler, args in events if (who, handler) == (node, "receive")]
    # If a node has a timer for each peer, the other peers' messages are beside the point.
    for k, _, content in ([each for each in heard if each[1] == timer] or heard)[-1:]:
        record = case.record(k, node)
        calls = [statement for _, statement in record.timers]  # one may name the wrong timer
        cited = {case.last_test(record.statements), *(calls or record.statements)[-1:]}
        lines = (line for s in record.statements if s in cited for line in case.cite_test(s))
        text = (
            f"{node} receives {case.quote(content)}, and does not restart or cancel timer {timer}"
        )
        yield Clue("timer", k, text, (*lines,))
    for sender, to, content in deferred_messages(step, step.before):
        if to == node:
            call = HandlerCall(node, "receive", (sender, content))
            statements = record_call(
                case.frozen_nodes(number - 1)[node], call, case.source_of
            ).statements
            text = f"timer {timer} fires while {node} defers {case.quote(content)} from {sender}"
            yield Clue("timer", number, text, case.cite_with_guard(statements[-1:]))
    yield start_clue(case, node, timer, start)
    ends = [(m.sender, m.receiver) for m in case.messages if m.sent_at < number]
    for peer in [v if u == node else u for u, v in ends if (u == node) != (v == node)][-1:]:
        for name in [*running_timers(case, peer, number - 1)][:1]:
            yield start_clue(case, peer, name, last_start(case, peer, name, number))


def running_timers(case: Investigation, node: str, position: int) -> dict[str, object]:
    """Return the durations of a node's timers after `position` steps, by name."""
    layout = layout_of(case.trace.model)
    return {**layout.timers(case.vectors[position][layout.slot[node]])}


def last_start(case: Investigation, node: str, timer: str, end: int) -> int:
    """Return the last step before `end` that starts or restarts a timer; 0 for the nodes' start."""
    resets = [(node, "reset_timer", (timer,)), (node, "timeout", (timer,)), (node, "restart", ())]
    for k in range(end - 1, 0, -1):
        is_reset = any(event in resets for event in case.step(k).events)
        if is_reset or timer not in running_timers(case, node, k - 1):
            return k
    return 0


def start_clue(case: Investigation, node: str, timer: str, start: int) -> Clue:
    """Cite the `set_timer` that step `start` calls, or else the `return` of `timers()`."""
    state = case.frozen_nodes(start)[node]
    record = case.record(start, node) if start else record_start(state, case.source_of)
    statements = [statement for name, statement in record.timers if name == timer]
    if not statements and (not start or record.statements):
        listing = record_call(state, HandlerCall(node, "timers", ()), case.source_of)
        statements = [each for each in listing.statements if each.caller is None]
    duration = format_microseconds(*timer_duration(running_timers(case, node, start)[timer], timer))
    text = f"{node} starts timer {timer}, due in {duration}"
    return Clue("timer", start, text, case.cite_with_guard(statements[-1:]))
