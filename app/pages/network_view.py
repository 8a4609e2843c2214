"""Build the `TraceView` of a user-defined network."""

from __future__ import annotations

import os
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from roamcheck.checker.traces import fates
from roamcheck.checker.traces.changes import Change, diff_values, display_value
from roamcheck.checker.traces.display import display_violation
from roamcheck.checker.traces.elapsed import format_seconds, is_tick
from roamcheck.checker.traces.fault_text import (
    connection_changes,
    is_one_way,
    timer_changes,
    timer_deadlines,
)
from roamcheck.checker.traces.links import LinkSlots
from roamcheck.checker.traces.trace import Trace, TraceStep
from roamcheck.checker.verdicts.failures import user_frames
from roamcheck.model.interface import Model, State
from roamcheck.nodes.interface import NodeState, method_of

from .labels import compact, field_table, message_labels, shorten_enums, text_labels
from .view import (
    INITIAL_ROW,
    Arrow,
    Row,
    Table,
    Topology,
    TraceView,
    active_nodes,
    choose_lanes,
    end_caption,
    extend_to_next_steps,
    half_open_ends,
    point_of_no_return,
    truncate,
)


def commands(trace: Trace, file_name: str) -> list[str]:
    """Return the command that replays the trace."""
    model = Path(str(trace.system.trace_files.required_target))
    return [f"roamcheck replay {file_name} --model {model.name if model.is_absolute() else model}"]


def build_view(trace: Trace, next_steps: Sequence[TraceStep] | None = None) -> TraceView:
    """Return the view of a trace, and of the `next_steps` that may follow it."""
    model, steps = trace.model, trace.merged_steps
    states = [trace.vectors[0], *(step.after for step in steps)]
    numbers = [0, *(step.number for step in steps)]
    nodes = tuple(node_states(model, states[0]))
    arrows = build_arrows(trace, next_steps or (), numbers)
    rows = (INITIAL_ROW, *map(build_row, steps))
    next_rows = tuple(map(build_row, next_steps or ()))
    named = dict(trace.violation.values if trace.violation else ()).keys() & nodes
    topologies = tuple(build_topology(model, state) for state in states)
    named |= {end for topology in topologies for ends in topology.blocked for end in ends}
    active = active_nodes(arrows, (*rows, *next_rows), named)
    critical_step = point_of_no_return(trace) if trace.loop_start is None else None
    sentence, detail = describe_outcome(trace)
    if critical_step is not None:
        headline = rows[row_of(numbers, critical_step)].headline
        detail += f" Unavoidable after step {critical_step}: {headline}."
    return TraceView(
        title=" · ".join(filter(None, (model.name, trace.property))),
        sentence=sentence,
        detail=detail.strip(),
        setting=" · ".join(trace.system.heading()[1:]),
        end=end_caption(trace),
        rows=rows,
        arrows=arrows,
        kinds=dict.fromkeys(nodes, "node"),
        order=nodes,
        lanes=choose_lanes(nodes, active, next_steps is not None),
        topologies=topologies,
        tables=tuple(node_tables(model, state) for state in states),
        is_failure=trace.violation is not None and not trace.is_witness,
        loop=trace.loop_start and row_of(numbers, trace.loop_start),
        point_of_no_return=critical_step and row_of(numbers, critical_step),
        next_rows=next_rows,
    )


def row_of(numbers: Sequence[int], step: int) -> int:
    """Return the row of a step, or of one that may follow. `numbers` has each row's last step."""
    return bisect_left(numbers, step) + max(0, step - numbers[-1] - 1)


def describe_outcome(trace: Trace) -> tuple[str, str]:
    """Return the page's headline, and a sentence with the violation's values."""
    if trace.violation is None or trace.property is None:
        return "", ""
    name, violation = trace.property.replace("_", " "), display_violation(trace.violation)
    values = [f"{key} = {truncate(shorten_enums(text), 200)}" for key, text in violation.values]
    subject = violation.conjunct or name
    if violation != trace.violation:  # a built-in text, which does not name the property
        subject, values = name, [violation.conjunct.capitalize(), *values]
    headline = f"Reachable: {name}." if trace.is_witness else f"Violated: {subject.rstrip('.')}."
    return headline, "; ".join(values) + "." * bool(values)


def node_states(model: Model, state: State) -> dict[str, NodeState]:
    """Return each node with its links and crash status, by name."""
    slots = zip(model.layout.slots, state, strict=True)
    return {spec.name: value for spec, value in slots if isinstance(value, NodeState)}


def build_row(step: TraceStep) -> Row:
    """Return a step's row, with the changes that it makes to the nodes."""
    arguments = step.arguments
    source, target = arguments.get("from"), arguments.get("to")
    headline = str(step)
    if type(step.consumed) is tuple:
        headline = headline.replace(display_value(step.consumed), compact(step.consumed))
    headline = shorten_enums(headline)
    # The arrow already shows the sender.
    brief = headline.replace(f" from {source} to {target}", "").replace(f" from {source}", "")
    before, after = node_states(step.model, step.before), node_states(step.model, step.after)
    changes = [
        str(Change(name, text))
        for name in before
        for text in diff_values(before[name], after[name])
    ]
    if step.error is None:
        changes += map(str, (*timer_changes(step), *connection_changes(step)))
    frames = user_frames(step.error) if step.error else ()
    changes += (frame.split(f"site-packages{os.sep}", 1)[-1].strip() for frame in frames)
    actor = arguments.get("who") or arguments.get("node") or target
    is_dropped = LinkSlots.of(step.model).is_blocked_delivery(step.step, step.before)
    row = Row(
        headline=truncate(headline, 300),
        brief=truncate(brief + cut_off_note(step), 120),
        actor=None if step.action == "lose" or is_dropped else actor,
        is_local=(step.error is not None and step.consumed is None)
        or step.action not in (*fates.DELIVERIES, "return", "lose"),
        changes=tuple(truncate(shorten_enums(change), 400) for change in changes),
        badge=badge_text(step),
        steps=step.count,
        time="" if step.time is None else format_seconds(step.time),
        is_tick=is_tick(step.step),
    )
    return row if step.error is not None else with_link(row, step)


def cut_off_note(step: TraceStep) -> str:
    """Count the messages that a step cuts off, which tells its alternatives apart."""
    counts = ", ".join(
        f"{len(removed)} message{'s' * (len(removed) > 1)} to {receiver}"
        for (_, receiver, number), removed, _ in fates.queue_changes(LinkSlots.of(step.model), step)
        if removed and number is not None
    )
    return counts and f", cutting off {counts}"


def with_link(row: Row, step: TraceStep) -> Row:
    """Return the row with a line between two nodes, if the step connects or disconnects them."""
    match step.action, step.arguments:
        case (("disconnect" | "connection timeout"), {"a": a, "b": b}):
            return replace(row, link=(a, b), link_label=step.action.removeprefix("connection "))
        case "relink", {"node": node}:
            slots = LinkSlots.of(step.model)
            changed = {*slots.connections(step.after)} ^ {*slots.connections(step.before)}
            if len(ends := [end for end in changed if end.node == node]) == 1:
                is_up = ends[0] in slots.connections(step.after)
                label = "connect" if is_up else "close"
                return replace(row, link=(node, ends[0].peer), is_link_up=is_up, link_label=label)
    return row


def badge_text(step: TraceStep) -> str:
    """Return a few words for the actor's lifeline, or "" if the headline is short enough."""
    if step.error is not None:
        return "raises"
    match step.action, step.arguments:
        case "tell", {"message": message}:
            return f"input {truncate(message.partition('(')[0] or message, 16)}"
        case (("timeout" | "timeout too early"), _):
            return f"timer {compact(step.consumed)}"
        case "act", _:
            return message_labels([step.consumed])[0][-1]
        case "partition", {"a": a, "b": b}:
            return f"{a} {'↛' if is_one_way(step) else '|'} {b}"
        case "heal", _:
            return "heal"
        case "notice", {"connection": number}:
            return f"#{number} down"
        case "notice", {"of": peer}:
            return f"link to {peer} down"
        case "walk", {"leaves": _, "joins": peer}:
            return f"moves to {peer}"
    return ""


def build_arrows(
    trace: Trace, next_steps: Sequence[TraceStep], numbers: Sequence[int]
) -> tuple[Arrow, ...]:
    """Return an arrow for each message. Labels name the connection if a node has had several."""
    messages = trace.system.presenter.messages(trace)
    extend_to_next_steps(messages, next_steps)
    for message in messages:
        message.sent_at = row_of(numbers, message.sent_at)
        message.ended_at = message.ended_at and row_of(numbers, message.ended_at)
        message.returned_at = message.returned_at and row_of(numbers, message.returned_at)
    arrows = map(build_arrow, messages, message_labels([m.payload for m in messages]))
    return tuple(map(with_connection, arrows) if any(m.connection for m in messages) else arrows)


def with_connection(arrow: Arrow) -> Arrow:
    if (number := arrow.message.connection) is None:
        return arrow
    labels = tuple(f"{label} #{number}" for label in arrow.labels)
    return replace(arrow, labels=labels, full=f"{arrow.full} on connection {number}")


def build_arrow(message: fates.TrackedMessage, labels: tuple[str, ...]) -> Arrow:
    payload = message.payload
    if text := message.description:
        return Arrow(message, text_labels(text), truncate(text, 300), field_table(payload))
    return Arrow(message, labels, truncate(compact(payload), 300), field_table(payload))


def build_topology(model: Model, state: State) -> Topology:
    """Return the links, partitions, connections and crashed nodes, omitting monitors."""
    nodes = {
        name: value
        for name, value in node_states(model, state).items()
        if not is_monitor(value.node)
    }
    slots = LinkSlots.of(model)
    connections = tuple(c for c in slots.connections(state) if {c.node, c.peer} <= nodes.keys())
    blocked = tuple(ends for ends in slots.blocked(state) if {*ends} <= nodes.keys())
    stale = {(c.node, c.peer) for c in connections} - {
        (c.node, c.peer) for c in connections if c.is_live
    }
    half_open = (*half_open_ends(model, state, [*nodes]), *sorted(stale))
    links = {
        (min(name, peer), max(name, peer))
        for name, value in nodes.items()
        for peer in value.links
        if peer != name and peer in nodes and (name, peer) not in half_open
    }
    crashed = tuple(name for name, value in nodes.items() if not value.up)
    return Topology(
        tuple(sorted(links)),
        crashed=crashed,
        half_open=half_open,
        blocked=blocked,
        connections=connections,
    )


def is_monitor(node: object) -> bool:
    """Return whether the node observes all traffic, for which it needs no links."""
    return method_of(node, "sent") is not None or method_of(node, "arrived") is not None


def node_tables(model: Model, state: State) -> dict[str, Table]:
    """Return the fields of each node, with extra rows for its timers and a crash."""
    return {
        name: field_table(value.node)
        + [(f"timer {timer}", [due]) for timer, due in timer_deadlines(model, value).items()]
        + ([] if value.up else [("status", ["crashed"])])
        for name, value in node_states(model, state).items()
    }
