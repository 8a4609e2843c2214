"""Point out a counterexample that a slow peer or network explains, and say how to get past it.

Without a `latency`, anything may take any time. So the shortest counterexample often lets a
library's five-minute timeout beat the first packet, or dials a server that is still starting. Both
are legal, but they hide the bug that the user came for.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from roamcheck.checker.core.traces.links import LinkSlots
from roamcheck.checker.core.traces.trace import Trace, TraceStep
from roamcheck.programs.runtime.describe import Timer, timer_name
from roamcheck.programs.segments import Post
from roamcheck.programs.timing import CLOCK, LONG_DELAYS, PATIENT_CLOCK

from .folding import kind_of, served_request, traffic
from .pending import Pending, pending_before
from .steps import (
    fired_timer,
    is_loop_timeout,
    lives_around,
    programs_in,
    timeout_scene,
)

# Shorter timeouts do expire in practice, so code that fails on one needs no excuse.
MIN_SECONDS = 5


class Advice(NamedTuple):
    note: str
    deviations: int | None = None  # a level that leaves the execution out, if there is one


class Race(NamedTuple):
    """In `step`, `timer` fires although `loser` has been due for `seconds`."""

    step: TraceStep
    timer: Timer
    loser: Pending
    seconds: float


def slowness_advice(trace: Trace, has_latency: bool) -> list[Advice]:
    """With a latency, the user has said how slow things may be, so no timer is remarked on."""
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
    # Level 1 has such a delay too. Unless the timeout itself is the failure, it has revealed a bug.
    if race.step.error is not None:
        return Advice(f"{fact} To look past this, handle the timeout, or {bound}")
    return None


def races(trace: Trace) -> Iterator[Race]:
    """Yield each timer that fires while its node, or a peer of it, has something under way.

    Programs may each have their own clock. A thing's wait is counted from the latest of them, so a
    reply that is sent after 30 s of work has not waited at all when a 30 s timeout fires.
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
        if (scene := timeout_scene(step)) is None:
            continue
        node = step.arguments["node"]
        clocks[node] = clocks[node] + scene.seconds if step.time is None else step.time
        now = max(now, clocks[node])
        # Its own timers fire in order, and a periodic one now starts again.
        due = {each: time for each, time in due.items() if each[:2] != (CLOCK, node)}
        near = {node, *(end.peer for end in links.connections(step.before) if end.node == node)}
        if timer := fired_timer(step):
            for each, time in due.items():
                if each.node in near or each.peer in near:
                    yield Race(step, timer, each, min(timer.seconds, clocks[node] - time))


def under_way(step: TraceStep) -> Iterator[tuple[Pending, float]]:
    """Yield what could happen before a step, with the seconds that it should take at most."""
    for each in pending_before(step):
        yield each, 0.0
    for node, life in lives_around(step)[0].items():
        if timer := life.scene.next_timer:
            yield Pending(CLOCK, node, node, f"{node}'s {timer_name(timer)}"), timer.seconds


def early_dial(trace: Trace) -> Advice | None:
    """Remark on a dial that a starting program refuses, unless a retry has got through."""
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
    """Return whether the natural run would hold a dial back until the server's `work` is done."""
    if trace.deviations is not None:
        return any(deviation.step == dial.number for deviation in trace.deviations)
    # It cannot if the client gives up while the server sleeps.
    timers = {each.node: wait for each, wait in under_way(dial) if each.action == CLOCK}
    return work.action != CLOCK or timers[work.node] < timers.get(dial.arguments["node"], inf)


def start_up_work(trace: Trace, dial: TraceStep, server: str, port: int) -> Pending | None:
    """Return what a server that has never listened on `port` is waiting for, if anything."""
    if server not in programs_in(dial.model, dial.before, only_up=True):
        return None
    scenes = [lives_around(step)[0][server].scene for step in trace.steps[: dial.number]]
    if any(port in scene.ports for scene in scenes):
        return None
    client = dial.arguments["node"]
    for each, _ in under_way(dial):
        nodes = each.node, each.peer
        # One that listens elsewhere and only has a timer has started: the port is wrong.
        is_routine = each.action == CLOCK and scenes[-1].ports
        if server in nodes and client not in nodes and not is_routine:
            return each
    return None
