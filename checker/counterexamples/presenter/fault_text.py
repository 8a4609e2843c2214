"""Describe a trace's network faults, TCP messages, timers, and crashes in mid-handler."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from roamcheck.checker.counterexamples.traces.deferrals import deferred_messages
from roamcheck.checker.counterexamples.traces.elapsed import Microseconds, format_seconds, is_tick
from roamcheck.checker.counterexamples.traces.fates import CUT_OFF, FATE_TEXTS, HELD
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange, sending, wording_of
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.compiler.durations import format_microseconds, model_tick
from roamcheck.model.compiler.execution import CUT, CUT_AT
from roamcheck.model.compiler.layout import slot_runtime
from roamcheck.model.interface import Model
from roamcheck.nodes.interface import NodeState
lazy from roamcheck.checker.counterexamples.traces.queue_changes import queue_changes

lazy from .dial_text import dial_phrases
lazy from .tcp_text import tcp_headline


def fault_headline(step: TraceStep) -> str | None:
    """Return a sentence for a link or connection change, a network fault or a tick; else None."""
    has_tcp = LinkSlots.of(step.model).live  # only a model with tcp has such slots
    if has_tcp and (text := tcp_headline(step)):
        return text
    match step.action, step.arguments:
        case _ if is_tick(step.step):
            clock = "" if step.time is None else f" to t = {format_seconds(step.time)}"
            seconds = step.seconds if step.elapsed is None else step.elapsed
            if not seconds:  # only where steps are listed one by one; see `Trace.merged_steps`
                return f"the time is still {format_seconds(step.time or 0)}"
            return f"time advances by {format_seconds(seconds)}{clock}"
        case action, _ if action == RENEW:
            return "nothing is pending, so concurrent_moves is renewed"
        case "partition", {"a": a, "b": b}:
            # Each side is a comma-separated list of nodes; several are shown as a set.
            a, b = (
                f"{{{group.replace(',', ', ')}}}" if "," in group else group for group in (a, b)
            )
            if is_one_way(step):
                return f"a one-way partition blocks messages from {a} to {b}"
            return f"a partition separates {a} from {b}"
        case "heal", _:
            before, after = map(LinkSlots.of(step.model).blocked, (step.before, step.after))
            # `before` and `after` list the blocked directions. With none, nothing has healed.
            if not before:
                return None
            if not after:
                return "the partition heals"
            return f"the partition heals; another still blocks {', '.join(map('→'.join, after))}"
        case "disconnect", {"a": a, "b": b}:
            return f"the link between {a} and {b} breaks"
        case "relink", {"node": node}:
            dials = " and ".join(dial_phrases(step, node))
            return f"{node} {dials or 'finds its links already as requested'}"
    return None


def cut_phrases(step: TraceStep) -> Iterator[str]:
    """Yield a phrase to append to a step's sentence, for each node that crashes in a handler."""
    events = step.events if "cut" in step.arguments else ()
    moments = {node: arguments[0] for node, event, arguments in events if event == CUT_AT}
    for node, event, arguments in events:
        if event == CUT and node in moments:
            yield f"; {node} crashes {moments[node]}"
        elif event == CUT:
            handler, cut = arguments
            moment = "after" if cut % 2 else "before"
            yield f"; {node} crashes in {handler}, {moment} its send {cut // 2 + 1}"


def is_one_way(step: TraceStep) -> bool:
    return step.arguments["one_way"] == "True"


def message_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield a line for each tcp message that a step sends, cuts off, or holds at a partition."""
    slots = LinkSlots.of(step.model)
    show = step.presenter.format_message
    held = slots.held(step.after)
    # `slots.live` is empty without tcp. A queue is (sender, receiver, connection number).
    for (u, v, number), removed, added in queue_changes(slots, step) if slots.live else ():
        if number is not None:
            suffix = f" on connection {step.names_after.name(v, u, number)}"
            if (u, v) in held:
                suffix += ", held by the partition"
            yield from (SlotChange(f"{u}→{v}", f"{show(m)} {FATE_TEXTS[CUT_OFF]}") for m in removed)
            for m in added:
                yield replace(sending(u, v, show(m), suffix), sent=(u, v, m))
    # Report the messages in flight that this step's partition now holds back.
    for (u, v, _), messages in slots.queues(step.after).items() if held else ():
        if (u, v) in held and (u, v) not in slots.held(step.before):
            yield from (SlotChange(f"{u}→{v}", f"{show(m)} {FATE_TEXTS[HELD]}") for m in messages)


def timer_deadlines(model: Model, node: NodeState) -> dict[str, str]:
    """Return when each timer of a node fires, in timed mode."""
    if (tick := model_tick(model)) is None:
        return {}
    # A clock counts the ticks until the timer may and must fire. `tick` is in microseconds.
    return {
        name: format_due(*(n if isinstance(n, Microseconds) else n * tick for n in counters))
        for name, *counters in wording_of(slot_runtime(node)).clocks(node)
    }


def format_due(earliest: int, latest: int) -> str:
    return f"due in {format_microseconds(earliest, latest)}" if latest else "due now"


def deferral_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield a line for each message that its receiver begins to defer, in timed mode."""
    before = step.ticks[0].before if step.ticks and not step.count else step.before
    is_first_row = step.number == step.count and not (step.events and step.elapsed)
    known = [] if is_first_row else deferred_messages(step, before)
    for u, v, message in deferred_messages(step, step.after):
        if (u, v, message) not in known:
            text = step.presenter.format_message(message)
            yield SlotChange(v, f"defers {text} from {u}")


def timer_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the timers that a step starts, restarts or cancels, in timed mode."""
    # A tick counts every timer down, which is not worth listing.
    if is_tick(step.step):
        return
    for spec, old, new in zip(step.model.layout.slots, *step.displayed_states, strict=True):
        if old is not new and isinstance(old, NodeState) and isinstance(new, NodeState):
            before, after = timer_deadlines(step.model, old), timer_deadlines(step.model, new)
            # The timer that fires disappears too, but is not cancelled.
            fired = step.consumed if step.action == "timeout" else None
            for name in before | after:
                if name in after and before.get(name) != after[name]:
                    yield SlotChange(spec.name, f"timer {name} is {after[name]}")
                elif name not in after and name != fired:
                    yield SlotChange(spec.name, f"timer {name} is cancelled")
