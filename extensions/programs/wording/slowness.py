"""Add advice to a counterexample that is caused only by a very slow peer or network.

Unless the network has a `latency`, anything may take any time. So in the shortest counterexample, a
five-minute timeout often fires before the first packet arrives. Or a client dials a server that is
still starting. Both are possible, but they hide the bug that the user is looking for. The advice
says how to exclude them.

One way is `--deviations 1`, which allows only one short delay or fault.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.programs.runtime.describe import Timer, timer_name
from roamcheck.programs.segments import Post
from roamcheck.programs.timing import CLOCK, LONG_DELAYS, PATIENT_CLOCK

from .folding import kind_of, served_request, traffic
from .pending import Pending, pending_before
from .steps import (
    fired_timer,
    is_loop_timeout,
    logs_around,
    programs_in,
    timeout_status,
)

# Timeouts shorter than this do expire in practice, so they get no advice.
MIN_SECONDS = 5


class Advice(NamedTuple):
    note: str
    deviations: int | None = None  # a value of `--deviations` that excludes this execution


class Race(NamedTuple):
    """A timer that fires in `step`, although the pending `loser` has waited for `seconds`."""

    step: TraceStep
    timer: Timer
    loser: Pending
    seconds: float


def slowness_advice(trace: Trace, has_latency: bool) -> list[Advice]:
    """Return the advice on an early dial and on a long timeout, where they apply to the trace.

    With a latency, the user has said how slow things may be, so timeouts get no advice.
    """
    found = [early_dial(trace), None if has_latency else long_timer(trace)]
    return [advice for advice in found if advice is not None]


def long_timer(trace: Trace) -> Advice | None:
    race = max(races(trace), key=lambda each: each.seconds, default=None)
    if race is None or race.seconds < MIN_SECONDS:
        return None
    fact = (
        f"in step {race.step.number}, the {timer_name(race.timer)} beats {race.loser.name},"
        " although no node is down. Without a latency, anything may be that slow."
    )
    bound = "bound all delays, as with Network(latency=0.25)"
    if race.seconds > LONG_DELAYS[0]:
        return Advice(f"{fact} To look past this, check with --deviations 1, or {bound}", 1)
    # The delay is too short for `--deviations 1` to exclude it. Give advice only if the program
    # raises right at the timeout. A later failure is a real bug.
    if race.step.error is not None:
        return Advice(f"{fact} To look past this, handle the timeout, or {bound}")
    return None


def races(trace: Trace) -> Iterator[Race]:
    """Yield a `Race` for each timer that fires while its node or a peer has something pending.

    Each program may have its own clock, so a wait is counted from the clock that is furthest ahead.
    Say a server replies after 30 s of work, and the client's 30 s timeout then fires. The reply has
    waited 0 s, not 30 s.
    """
    timeouts = {s.number for s in trace.steps if s.action == "timeout" and is_loop_timeout(s)}
    links = LinkSlots.of(trace.model)
    clocks: dict[str, float] = defaultdict(float)
    due: dict[Pending, float] = {}
    now = 0.0
    for step in trace.steps[: max(timeouts, default=0)]:
        running = programs_in(step.model, step.before, only_up=True)
        if links.blocked(step.before) or running != programs_in(step.model, step.before):
            due = {}
        else:
            due = {each: due.get(each, now + wait) for each, wait in under_way(step)}
        if step.time is not None:
            now = step.time
        if step.number not in timeouts or step.consumed not in (CLOCK, PATIENT_CLOCK):
            continue
        if (status := timeout_status(step)) is None:
            continue
        node = step.arguments["node"]
        clocks[node] = clocks[node] + status.seconds if step.time is None else step.time
        now = max(now, clocks[node])
        # Forget this node's next timer: its timers fire in order, and a periodic one restarts now.
        due = {each: time for each, time in due.items() if each[:2] != (CLOCK, node)}
        near = {node, *(end.peer for end in links.connections(step.before) if end.node == node)}
        if timer := fired_timer(step):
            for each, time in due.items():
                if each.node in near or each.peer in near:
                    yield Race(step, timer, each, min(timer.seconds, clocks[node] - time))


def under_way(step: TraceStep) -> Iterator[tuple[Pending, float]]:
    """Yield each item that is pending before a step, with the seconds until it is due."""
    for each in pending_before(step):
        yield each, 0.0
    for node, log in logs_around(step)[0].items():
        if timer := log.status.next_timer:
            yield Pending(CLOCK, node, node, f"{node}'s {timer_name(timer)}"), timer.seconds


def early_dial(trace: Trace) -> Advice | None:
    """Return advice if a server refuses a dial because it is still starting, or else None.

    A refused dial is ignored if a retry has succeeded.
    """
    refused: dict[tuple[str, str, int], TraceStep] = {}
    for step in trace.steps:
        request = served_request(step)
        if isinstance(request, Post) and request.segment.kind == "connect":
            dial = step.arguments["node"], request.other, request.segment.target
            answers = {*map(kind_of, traffic(step))}
            if "refuse" in answers:
                refused.setdefault(dial, step)
            elif "accept" in answers:
                refused.pop(dial, None)
    for (client, server, port), step in refused.items():
        if (work := start_up_work(trace, step, server, port)) is None:
            continue
        awaited = work.name.replace(f"{server}'s", "its", 1) if work.node == server else work.name
        note = (
            f"in step {step.number}, {client} dials {server}:{port}, but {server} is not listening"
            f" yet: it waits for {awaited}. To look past this, let {client} retry a refused dial"
        )
        if can_wait(trace, step, work):
            return Advice(f"{note}, or check with --deviations 1, where servers start first", 1)
        return Advice(note)
    return None


def can_wait(trace: Trace, dial: TraceStep, work: Pending) -> bool:
    """Return whether `--deviations` would normally delay a dial until the server's `work` ends."""
    if trace.deviations is not None:
        return any(deviation.step == dial.number for deviation in trace.deviations)
    # The dial cannot wait if the client's timer is due before the server's sleep ends.
    timers = {each.node: wait for each, wait in under_way(dial) if each.action == CLOCK}
    return work.action != CLOCK or timers[work.node] < timers.get(dial.arguments["node"], inf)


def start_up_work(trace: Trace, dial: TraceStep, server: str, port: int) -> Pending | None:
    """Return what a server that has never listened on `port` is waiting for, if anything."""
    if server not in programs_in(dial.model, dial.before, only_up=True):
        return None
    statuses = [logs_around(step)[0][server].status for step in trace.steps[: dial.number]]
    if any(port in status.ports for status in statuses):
        return None
    client = dial.arguments["node"]
    for each, _ in under_way(dial):
        nodes = each.node, each.peer
        # A server that listens on another port, and only waits for a timer, has finished starting.
        is_routine = each.action == CLOCK and statuses[-1].ports
        if server in nodes and client not in nodes and not is_routine:
            return each
    return None
