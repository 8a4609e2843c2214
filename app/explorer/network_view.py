"""Build the `TraceView` of a user-defined network."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import fields, is_dataclass
from pathlib import Path
from typing import Any

from roamcheck.checker.failures import user_frames
from roamcheck.checker.outlook import Lookahead
from roamcheck.checker.traces import fates
from roamcheck.checker.traces.changes import diff_values, display_value
from roamcheck.checker.traces.trace import Trace, TraceStep
from roamcheck.model.interface import PropertyKind, State
from roamcheck.spec.node import NodeState, method_of

from .view import (
    Arrow,
    Row,
    Table,
    Topology,
    TraceView,
    active_nodes,
    as_items,
    choose_lanes,
    truncate,
)

WHO = {"deliver": "to", "deliver again later": "to", "return": "to", "tell": "to"}  # else who, node


def commands(trace: Trace, file_name: str) -> list[str]:
    """Return the command that replays the trace."""
    model = Path(str(trace.system.required_target))
    return [f"roamcheck replay {file_name} --model {model.name if model.is_absolute() else model}"]


def build_view(trace: Trace, ahead: Sequence[TraceStep] | None = None) -> TraceView:
    """Return the picture of a trace, and of the steps `ahead` that may follow it."""
    model, steps, states, property = trace.model, trace.steps, trace.vectors, trace.property
    slots = [spec.name for spec in model.layout.slots]
    nodes = trace.system.presenter.nodes(model, states[0])
    messages = trace.system.presenter.messages(trace)
    extend_to_next_steps(messages, ahead or ())
    arrows = tuple(arrow(message) for message in messages)
    rows = (Row("The start", "The start"), *(row(done, nodes) for done in steps))
    coming = tuple(row(done, nodes) for done in ahead or ())
    named = nodes.keys() & dict(trace.violation.values if trace.violation else ())
    busy = active_nodes(arrows, (*rows, *coming), named)
    of = next((of for of in model.properties if of.name == property), None)
    loop = trace.loop_start
    decides = (
        None if of is None or loop is not None else Lookahead(model, of).point_of_no_return(states)
    )
    sentence, detail, end = judged(trace, of.kind if of else PropertyKind.EVERY_STATE)
    if decides is not None and decides < len(rows):
        detail += "." * bool(detail) + f" Step {decides} decides it: {rows[decides].headline}."
    return TraceView(
        title=" · ".join(filter(None, (model.name, property))),
        sentence=sentence,
        detail=detail.strip(),
        setting="",
        end=end,
        rows=rows,
        arrows=arrows,
        kinds=dict.fromkeys(nodes, "node"),
        order=tuple(nodes),
        lanes=choose_lanes(tuple(nodes), busy, ahead is not None),
        topologies=tuple(net(slots, state) for state in states),
        tables=tuple(tables(slots, state) for state in states),
        is_failure=trace.violation is not None and not trace.is_witness,
        loop=loop,
        point_of_no_return=decides,
        next_rows=coming,
    )


def judged(trace: Trace, scope: PropertyKind) -> tuple[str, str, str]:
    """What the run shows, the values that show it, and how it ends."""
    if trace.violation is None or trace.property is None:
        return "", "", "The end"
    name, said = trace.property.replace("_", " "), trace.violation.conjunct
    values = "; ".join(f"{name} = {truncate(value, 200)}" for name, value in trace.violation.values)
    if said.startswith("the run "):  # it ends here, or goes on for ever
        said, values = name, f"In the end {said}"
    said = said or name
    if scope is PropertyKind.REACHABILITY:
        return f"It can come about: {name}.", values, "✓ It has come about."
    if trace.loop_start is not None:
        return f"Violated: {said}.", values, f"↻ and again from step {trace.loop_start + 1} on"
    end = (
        "✗ It has gone wrong."
        if scope is PropertyKind.EVERY_STATE
        else "✗ Nothing more will happen."
    )
    return f"Violated: {said}.", values, end


def extend_to_next_steps(
    messages: Sequence[fates.TrackedMessage], ahead: Sequence[TraceStep]
) -> None:
    """What may arrive next has an arrow that ends where it would."""
    for done in ahead:
        given = dict(done.step.arguments)
        if done.message is None or done.step.action not in (*fates.DELIVERIES, "lose"):
            continue
        for message in messages:
            way = given["from"], given["to"]
            same = (message.sender, message.receiver) == way and message.payload == done.message
            if message.ended_at is None and same:
                lost = done.step.action == "lose"
                message.ended_at, message.fate = (
                    done.number,
                    fates.LOST if lost else fates.DELIVERED,
                )
                break


def row(done: TraceStep, nodes: Mapping[str, Any]) -> Row:
    """A step in words, and what it changed in the nodes."""
    said = str(done)
    said = said.replace(display_value(done.message), plain(done.message))
    given = dict(done.step.arguments)
    who = given.get(WHO.get(done.step.action, "")) or given.get("who") or given.get("node")
    told = [
        f"{name}: {what}"
        for name, (old, new) in changed(nodes, done).items()
        for what in diff_values(old, new)
    ]
    told += map(str.strip, user_frames(done.error)) if done.error else ()
    brief = said
    for way in (f" from {given.get('from')} to {given.get('to')}", f" from {given.get('from')}"):
        brief = brief.replace(way, "")  # the arrow says it
    if done.step.action == "notice":
        brief = f"{given['node']} misses {given['of']}"
    moved = done.step.action not in (*fates.DELIVERIES, "return", "lose")
    return Row(
        truncate(said, 300),
        truncate(brief, 80),
        who,
        moved,
        changes=tuple(truncate(t, 400) for t in told),
    )


def changed(nodes: Mapping[str, Any], done: TraceStep) -> dict[str, tuple[Any, Any]]:
    """The nodes that the step has changed."""
    pairs = zip(nodes, done.before, done.after, strict=False)  # nodes come first among the slots
    return {name: (old, new) for name, old, new in pairs if old != new}


def arrow(message: fates.TrackedMessage) -> Arrow:
    """A message by its first words."""
    word = message.payload
    if is_dataclass(word) and not isinstance(word, type):
        rows = [(field.name, as_items(getattr(word, field.name))) for field in fields(word)]
        values = [str(getattr(word, field.name)) for field in fields(word)]
        return Arrow(
            message, truncate(" ".join([type(word).__name__, *values]), 18), str(word), rows
        )
    short = " ".join(map(plain, word)) if type(word) is tuple else str(word)
    return Arrow(message, truncate(short, 18), plain(word), [("", as_items(word))])


def plain(word: Any) -> str:
    """A word without its quotes."""
    return f"({', '.join(map(plain, word))})" if type(word) is tuple else str(word)


def net(slots: Sequence[str], state: State) -> Topology:
    """Links as either end knows them."""
    places = {
        name: value
        for name, value in zip(slots, state, strict=True)
        if isinstance(value, NodeState) and not is_witness(value.node)
    }
    links = {
        (u, v) if u < v else (v, u)
        for u, place in places.items()
        for v in place.links
        if v != u and v in places
    }
    down = tuple(name for name, place in places.items() if not place.up)
    return Topology(tuple(sorted(links)), crashed=down)


def is_witness(node: Any) -> bool:
    """It hears everything, and nobody is linked with it."""
    return method_of(node, "sent") is not None or method_of(node, "arrived") is not None


def tables(slots: Sequence[str], state: State) -> dict[str, Table]:
    """Each node, field by field."""
    return {
        name: table(value)
        for name, value in zip(slots, state, strict=True)
        if isinstance(value, NodeState)
    }


def table(place: NodeState) -> Table:
    """A node's fields; and whether it is down."""
    node = place.node
    if not is_dataclass(node):
        return [("", [str(node)])]
    rows = [(field.name, as_items(getattr(node, field.name))) for field in fields(node)]
    return rows if place.up else [*rows, ("", ["it is down"])]
