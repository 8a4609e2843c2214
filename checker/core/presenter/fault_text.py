"""The wording in traces of partitions, tcp connections and time."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from roamcheck.checker.core.traces.connection_names import (
    ConnectionNames,
    End,
    connection_calls,
    learned_end,
    served_request,
)
from roamcheck.checker.core.traces.elapsed import Microseconds, format_seconds, tick_seconds
from roamcheck.checker.core.traces.fates import (
    CUT_OFF,
    FATE_TEXTS,
    HELD,
    discarded_sends,
    queue_changes,
)
from roamcheck.checker.core.traces.links import ConnectionEnd, LinkSlots
from roamcheck.checker.core.traces.trace import TraceStep
from roamcheck.checker.core.wording.changes import SlotChange, slot_runtime
from roamcheck.model.compiler import channels
from roamcheck.model.compiler.channels import Ended, Opening, Timed
from roamcheck.model.compiler.durations import format_microseconds
from roamcheck.model.compiler.faults.ticks import model_tick
from roamcheck.model.interface import Model, State
from roamcheck.nodes.interface import Close, NodeState
from roamcheck.nodes.segments import Segment


def fault_headline(step: TraceStep) -> str | None:
    """Return a dial, network fault or tick as a sentence; None for any other step."""
    match step.action, step.arguments:
        case "tick", {"seconds": _}:
            clock = "" if step.time is None else f" to t = {format_seconds(step.time)}"
            seconds = step.count * tick_seconds(step.step) if step.elapsed is None else step.elapsed
            return (
                f"time advances by {format_seconds(seconds)}{clock}"
                if seconds
                else "no time passes"
            )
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
            if len(live_names(step.names_before, step, step.before, a, b)) > 1:
                return f"{ended_text(step, a, b)} between {a} and {b} breaks"
            # Only a model with tcp has `live` slots.
            noun = "connection" if LinkSlots.of(step.model).live else "link"
            return f"the {noun} between {a} and {b} breaks"
        case "connection timeout", {"a": a, "b": b}:
            if len(live_names(step.names_before, step, step.before, a, b)) > 1:
                return f"the connections between {a} and {b} time out"
            return f"the connection between {a} and {b} times out"
        case "learn", {"node": node, "of": peer} if learned := learned_end(step):
            name = step.names_after.name(*learned.end)
            if any(event == "opened" for event, _ in connection_calls(step.events)):
                return f"{node} learns that its dial to {peer} has made connection {name}"
            return f"{node} accepts connection {name} from {peer}"
        case "notice", {"node": node, "of": peer, "connection": number}:
            name = step.names_before.name(node, peer, int(number))
            aside = step.names_before.aside(node, peer, int(number))
            return f"{node} detects that its connection {name} to {peer} has ended{aside}"
        case (("deliver" | "deliver ended"), _):
            return handshake_headline(step)
        case "relink", {"node": node}:
            from .dial_text import dial_phrases

            dials = " and ".join(dial_phrases(step, node))
            return f"{node} {dials or 'finds its links already as requested'}"
    return None


def live_names(names: ConnectionNames, step: TraceStep, state: State, a: str, b: str) -> set[int]:
    """Return the names of the live connections between two nodes, whichever knows them."""
    ends = names.ends(LinkSlots.of(step.model), state)
    return {name for end, name in ends if end.is_live and {end.node, end.peer} == {a, b}}


def ended_text(step: TraceStep, a: str, b: str) -> str:
    """Name the one connection between two nodes that a disconnect ends."""
    before = live_names(step.names_before, step, step.before, a, b)
    ended = before - live_names(step.names_after, step, step.after, a, b)
    return f"connection {min(ended)}" if ended else "a connection"


def handshake_headline(step: TraceStep) -> str | None:
    """Return the sentence for a step that tells a program of a new connection."""
    if not isinstance(step.consumed, Segment) or (end := step_end(step)) is None:
        return None
    node, peer, _ = end
    name = step.names_before.name(*end)
    return {
        "accept": f"{node} learns that its dial to {peer} has made connection {name}",
        "refuse": f"{node} learns that {peer} has refused connection {name}",
        "confirm": f"{node} accepts connection {name} from {peer}",
    }.get(step.consumed.kind)


def is_one_way(step: TraceStep) -> bool:
    return step.arguments["one_way"] == "True"


def step_end(step: TraceStep) -> End | None:
    """Return the end of a tcp connection at which a step delivers, or notices that it has ended."""
    match step.action, step.arguments:
        case "notice", {"node": node, "of": peer, "connection": own}:
            return node, peer, int(own)
    match LinkSlots.of(step.model).source_queue(step.step, step.before):
        case sender, receiver, int(number):
            return receiver, sender, number
    return None


def connection_suffix(step: TraceStep) -> str:
    """Name the tcp connection on which a step delivers, if there is one."""
    if (end := step_end(step)) is None:
        return ""
    # A program reads all that its peer wrote before closing, which is no reason for a remark.
    is_ended = step.action == "deliver ended" and not isinstance(step.consumed, Segment)
    ended = "ended " if is_ended else ""
    return f" on {ended}{step.names_before.text(*end)}"


def connection_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the connections that a step opens, ends or closes."""
    slots = LinkSlots.of(step.model)
    before = step.names_before.ends(slots, step.before)
    after = step.names_after.ends(slots, step.after)

    def change(end: ConnectionEnd, name: int, verb: str, names: ConnectionNames) -> SlotChange:
        text = f"connection {name} to {end.peer} {verb}"
        return SlotChange(end.node, text, text + names.aside(end.node, end.peer, end.number))

    kept = {(end.node, end.number, name) for end, name in after}  # whether live or not
    # The headline of a "notice" step already says that the connection has ended.
    noticed = step_end(step) if step.action == "notice" else None
    if isinstance(served_request(step), Close):  # likewise, and the peer's "close" is in flight
        return
    for end, name in before:
        if (end.node, end.number, name) not in kept and end[:3] != noticed:
            yield change(end, name, "closes", step.names_before)
    known = {(end.node, name) for end, name in before}
    for end, name in after:
        if (end, name) in before:
            continue
        verb = "opens" if end.is_live else "ends unnoticed"
        if not end.is_live and (end.node, name) not in known:
            verb = "opens, but has already ended"
        yield change(end, name, verb, step.names_after)


def message_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the messages that a step sends, cuts off or holds over tcp, and its discarded sends."""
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
            yield from (SlotChange(f"{u}→{v}", f"+ {show(m)}{suffix}") for m in added)
    # The messages already in flight in a direction that this step blocks.
    for (u, v, _), messages in slots.queues(step.after).items() if held else ():
        if (u, v) in held and (u, v) not in slots.held(step.before):
            yield from (SlotChange(f"{u}→{v}", f"{show(m)} {FATE_TEXTS[HELD]}") for m in messages)
    cause = "cut off: the connection has ended" if slots.live else "dropped: the link is down"
    for u, v, message in discarded_sends(slots, step):
        yield SlotChange(f"{u}→{v}", f"{show(message)} is sent but {cause}")


def timer_deadlines(model: Model, node: NodeState) -> dict[str, str]:
    """Return when each timer of a node fires, in timed mode. Tasks tell of their own."""
    if (tick := model_tick(model)) is None or slot_runtime(node).has_event_loop:
        return {}
    # A clock counts the ticks until the timer may and must fire. `tick` is in microseconds.
    return {
        name: format_due(*(n if isinstance(n, Microseconds) else n * tick for n in counters))
        for name, *counters in node.clocks
    }


def format_due(earliest: int, latest: int) -> str:
    return f"due in {format_microseconds(earliest, latest)}" if latest else "due now"


def timer_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the timers that a step starts, restarts or cancels, in timed mode."""
    # A tick counts every timer down, which is not worth listing.
    if tick_seconds(step.step):
        return
    for spec, old, new in zip(step.model.layout.slots, *step.displayed_states, strict=True):
        if isinstance(old, NodeState) and isinstance(new, NodeState):
            before, after = timer_deadlines(step.model, old), timer_deadlines(step.model, new)
            # The timer that fires disappears too, but is not cancelled.
            fired = step.consumed if step.action == "timeout" else None
            for name in before | after:
                if name in after and before.get(name) != after[name]:
                    yield SlotChange(spec.name, f"timer {name} is {after[name]}")
                elif name not in after and name != fired:
                    yield SlotChange(spec.name, f"timer {name} is cancelled")


def format_ticks(earliest: int, latest: int) -> str:
    if isinstance(latest, Microseconds):
        return format_due(earliest, latest)
    span = f"{earliest}–{latest}" if earliest < latest else str(latest)
    return f"due in {span} {'tick' if latest == 1 else 'ticks'}"


def format_queued(item: Any, show: Callable[[Any], str]) -> str:
    """Format a message of a queue in full, with its counters."""
    if isinstance(item, Timed):
        return f"{show(item.item)} ({format_ticks(item.earliest, item.latest)})"
    return show(item)


def format_connection(item: Ended | channels.End | Opening, show: Callable[[Any], str]) -> str:
    """Format what a slot says about a tcp connection, other than its number."""
    if isinstance(item, Ended):
        unread = ", ".join(format_queued(message, show) for message in item.messages)
        return unread or "nothing left to read"
    if isinstance(item, Opening):
        return f"`{'opened' if item.is_dialler else 'link_up'}` is pending"
    return "ended" if item.peer_number is None else "live"


def format_fault_slot(label: str, value: Any, connection_text: Callable[[int], str]) -> str | None:
    """Format the budget of partitions, or a fault's flag; None for any other slot."""
    kind = label.partition(" ")[0]
    if kind == "(partitions)":
        # The counter is followed by the causes of the current partitions.
        return f"remaining: {value[0]}".replace("inf", "ALL")
    # What remains are the flags of one direction, labelled "live a→b" or "blocked a→b".
    if "→" not in label or isinstance(value, tuple):
        return None
    if kind == "live":
        return "no connection" if value is None else connection_text(value)
    return str(bool(value)) if kind == "blocked" else None
