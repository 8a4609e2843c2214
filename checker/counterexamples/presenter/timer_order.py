"""Add a note to a trace whose timers may have fired in an order that real time forbids.

A network without a `latency` is untimed, so a 14 s expiry timer can fire before a 4 s update timer.
A protocol that is correct in real time then fails, and the trace's steps do not show why.
"""

from __future__ import annotations

from contextlib import suppress

from roamcheck.checker.counterexamples.traces.countdowns import layout_of
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.model.compiler.durations import timer_range
from roamcheck.model.compiler.faults.registry import plain_nodes
from roamcheck.nodes.errors import HandlerError, ModelError


def timer_order_notes(trace: Trace) -> list[str]:
    """Return a note if an untimed trace has several timers, and they differ in length."""
    layout = layout_of(trace.model)
    states = trace.vectors
    timers = set()
    lengths = set()
    for name in plain_nodes(layout.net):  # an asyncio node fires its timers in order
        slot = layout.slot[name]
        for value in {id(state[slot]): state[slot] for state in states}.values():
            with suppress(HandlerError, ModelError):  # a note must not cost the user a trace
                for timer, duration in layout.timers(value).items():
                    timers.add((name, timer))
                    lengths.add(timer_range(timer, duration))
    if len(timers) < 2 or len(lengths) < 2:
        return []
    instead = " in place of early_timeouts" if layout.net.early_timeouts else ""
    return [
        "timers fire in any order here, whatever their lengths; to make the lengths count, give"
        f" the Network a latency=SECONDS{instead}"
    ]
