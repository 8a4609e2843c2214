"""Export a trace of steps for people and for other tools.

The formats are a full listing of one step, JSON records, a Mermaid sequence diagram, and ITF, the
Informal Trace Format of the Apalache model checker.
"""

from __future__ import annotations

import re
from collections import deque
from dataclasses import fields, is_dataclass
from enum import Enum
from keyword import iskeyword
from typing import Any

from roamcheck.checker.counterexamples.traces import fates
from roamcheck.checker.counterexamples.traces.conclusion import conclusion, displayed_violation
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.fates import (
    CUT_OFF,
    DELIVERED,
    DROPPED,
    FATE_TEXTS,
    HELD,
    RETURNED,
)
from roamcheck.checker.counterexamples.traces.trace import Presenter, Trace, TraceStep
from roamcheck.checker.counterexamples.traces.tracking import send_records
from roamcheck.checker.counterexamples.wording.published import message_data, message_kind
from roamcheck.checker.support.storage.jsonlines import encode_line
from roamcheck.checker.support.text import escape_controls, without_lists
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.model.compiler.durations import WAIT
from roamcheck.model.interface import State
from roamcheck.nodes.interface import ClockedState, NodeState, unmarked
from roamcheck.nodes.masking import masked, masked_data
from roamcheck.nodes.snapshot import Packet, Snapshot
from roamcheck.nodes.values.identity import attributes
lazy from roamcheck.checker.counterexamples.traces.connection_events import End
lazy from roamcheck.checker.counterexamples.wording.paths import prefixes

from .losses import unsent_lines
lazy from .tcp_text import connection_suffix, step_end

ACTOR_ARGUMENTS = (
    "subscriber",
    "publisher",
    "broker",
    "who",
    "node",
    "from",
)
MERMAID_ARROWS = {
    **dict.fromkeys((*fates.DELIVERIES, "hear"), "->>"),
    **dict.fromkeys(("lose", "miss"), "-x"),
    "acknowledge": "-->>",
}
# A node name that does not match this pattern gets an alias in the diagram.
MERMAID_IDENTIFIER = re.compile(r"[A-Za-z][A-Za-z0-9]*")
# Mermaid reads these as keywords in any position.
MERMAID_KEYWORDS = frozenset(
    re.findall(
        r"\w+",
        "activate actor alt and as autonumber box break create critical deactivate destroy else "
        "end left link links loop note opt option over par participant rect right title",
    )
)


def format_step(trace: Trace, number: int) -> str:
    """Return the text of one step, with the full old and new value of each slot that it changed.

    Step 0 is the initial state.
    """
    presenter = trace.system.presenter
    names = [spec.name for spec in trace.model.layout.slots]
    if number == 0:
        unsent = unsent_lines(presenter, fates.unsent_at_start(trace.model, trace.vectors[0]))
        lines = ["   0  initial state", *(f"{INDENT}{line}" for line in unsent)]
        # Empty tuples, such as channels without messages, are left out.
        shown = [(names[slot], 0, slot) for slot, v in enumerate(trace.vectors[0]) if v != ()]
    else:
        step = trace.steps[number - 1]
        shown = []
        lines = trace.lines_of(number) if trace.is_widened else [*presenter.step_lines(step)]
        # A step that raised has changed nothing, so show the slots that it read.
        if step.error is not None:
            lines += conclusion(trace)
            reads = step.step.footprint.reads
            shown = [(f"{names[slot]} before", number - 1, slot) for slot in reads]
        for slot, name in enumerate(names):
            if step.before[slot] != step.after[slot]:
                shown += [(f"{name} before", number - 1, slot), (f"{name} after", number, slot)]
    for label, position, slot in shown:
        if any(map(presenter.is_hidden, re.split("[ →]", names[slot]))):
            continue
        lines += [
            INDENT + label,
            *(f"{INDENT}  {line}" for line in trace.slot_lines(position, slot)),
        ]
    return "\n".join(map(escape_controls, lines))


def step_records(trace: Trace) -> list[dict[str, Any]]:
    """Return each step as `replay --json` prints it."""
    messages = trace.system.presenter.messages(trace)
    return [
        {
            **step_record(
                trace.system.presenter, step.number, step.action, step.arguments, step.consumed
            ),
            "changes": [
                {"slot": change.slot, "what": change.description} for change in step.changes
            ],
            "sends": send_records(messages, step.number),
            **({} if (end := step_end(step)) is None else name_record(step, end)),
            **({} if step.time is None else {"time": step.time}),
            **({"seconds": str(step.seconds)} if step.action == WAIT else {}),
            **({"seconds": str(step.elapsed)} if step.real_states and is_tick(step.step) else {}),
        }
        for step in trace.steps
    ]


def name_record(step: TraceStep, end: End) -> dict[str, int]:
    return {"connection_name": step.names_before.name(*end)}


def step_record(
    presenter: Presenter | None, number: int, action: str, arguments: dict[str, str], message: Any
) -> dict[str, Any]:
    """Return the JSON keys of a step that are known without executing it.

    A step on a link has both ends in its argument `link`, as "a–b". Otherwise "from" is the acting
    node. `message` is what the step consumes, or None. Without a `presenter`, it must be a message
    that a scenario's trace stores.
    """
    actor = next((arguments[key] for key in ACTOR_ARGUMENTS if key in arguments), None)
    ends = actor, arguments.get("to")
    if "link" in arguments:
        ends = arguments["link"].partition("–")[::2]
    record = {"step": number, "kind": action, "from": ends[0], "to": ends[1], "message": None}
    if message is not None and presenter is None:
        record["message"] = message_data(message)
    elif message is not None and presenter is not None:
        record["message"] = presenter.message_record(message)
        if "from" in arguments and (description := presenter.description(message)):
            record["description"] = description
    return {**record, "do": action, **arguments}


# ---- Mermaid -------------------------------------------------------------------------------------


def mermaid(trace: Trace) -> str:
    """Return a sequence diagram: an arrow for each message, and a note for every other step."""
    presenter = trace.system.presenter
    names = presenter.participants(trace)
    messages = presenter.messages(trace)
    ids = {
        name: name
        if MERMAID_IDENTIFIER.fullmatch(name) and name.lower() not in MERMAID_KEYWORDS
        else f"_{position}"
        for position, name in enumerate(names)
    }
    lines = [
        f"participant {ids[n]}" + (f" as {escape_mermaid(n)}" if ids[n] != n else "") for n in names
    ]
    # A note over the first and the last lifeline spans them all.
    everyone = f"{ids[names[0]]},{ids[names[-1]]}"
    cycle_row = trace.cycle_row
    for row, step in enumerate(trace.merged_steps):
        if row == cycle_row:
            lines.append("loop forever")
        if (payload := presenter.transmitted(step)) is not None:
            lines.append(mermaid_arrow(step, payload, ids))
        else:
            over = ",".join(ids[name] for name in actors(step) if name in ids) or everyone
            number = f"{step.number}. " if step.count else ""
            lines.append(f"Note over {over}: {number}{escape_mermaid(str(step))}")
        # Messages that a broken link or connection removes in this step get a crossed arrow.
        for message in messages if step.count else ():
            returns_at_once = message.fate == RETURNED and message.returned_at == message.ended_at
            if message.ended_at == step.number and (
                message.fate in (DROPPED, CUT_OFF) or returns_at_once or message.unsent
            ):
                text = escape_mermaid(
                    f"{step.presenter.format_message(message.payload)} {message.fate_text}"
                )
                # A modified protocol may send to a name that is not a node. Draw that arrow to the
                # sender.
                receiver = ids.get(message.receiver, ids[message.sender])
                lines.append(f"{ids[message.sender]}-x{receiver}: {text}")
    if trace.loop_start is not None:
        lines.append("end")
    # Messages that still wait behind a partition at the end get an open arrow.
    for message in (message for message in messages if message.fate == HELD):
        show = (trace.steps[-1].presenter if trace.steps else presenter).format_message
        text = escape_mermaid(f"{show(message.payload)} {FATE_TEXTS[HELD]}")
        lines.append(f"{ids[message.sender]}--){ids[message.receiver]}: {text}")
    if trace.violation is not None:
        parts = (
            f"{trace.outcome}: {displayed_violation(trace)}",
            presenter.recurrence(trace),
        )
        lines.append(f"Note over {everyone}: {escape_mermaid(', '.join(filter(None, parts)))}")
    lines += [f"Note over {everyone}: {escape_mermaid(note)}" for note in trace.notes]
    return "\n    ".join(["sequenceDiagram", *lines])


def mermaid_arrow(step: TraceStep, payload: Any, ids: dict[str, str]) -> str:
    """Return the arrow for a step that takes `payload` off a link. `ids` names the lifelines."""
    arguments = step.presenter.shown_arguments(step)
    source, target = ids[arguments["from"]], ids[arguments["to"]]
    fate = fates.input_fate(step)
    # "-x" is a crossed arrow. Actions missing from MERMAID_ARROWS return a message to its sender.
    # Their "from" and "to" are therefore swapped.
    arrow = MERMAID_ARROWS.get(step.action) if fate == DELIVERED else "-x"
    suffix = (
        f" {FATE_TEXTS[fate]}" if fate == fates.BLOCKED else connection_suffix(step, step.presenter)
    )
    link = f"{source}{arrow}{target}" if arrow else f"{target}--x{source}"  # a return
    text = escape_mermaid(step.presenter.format_message(payload) + suffix)
    return f"{link}: {step.number}. {text}"


def escape_mermaid(text: str) -> str:
    """Return text without the characters that Mermaid would read as syntax or markup."""
    text = escape_controls(masked(text), keep="\n").replace(";", ",")
    return re.sub(r"[#<>%&\n]", lambda match: f"#{ord(match[0])};", text)


def actors(step: TraceStep) -> list[str]:
    """Return the one or two nodes that a step concerns; none if it concerns all."""
    arguments = step.presenter.shown_arguments(step)
    # A link is written "u–v". A broken connection has its ends in "a" and "b".
    if "link" in arguments:
        return arguments["link"].split("–")
    if step.action in ("disconnect", "connection timeout") and "a" in arguments:
        return [arguments["a"], arguments["b"]]
    actor = [arguments[key] for key in ACTOR_ARGUMENTS if key in arguments][:1]
    return [*actor, arguments["to"]] if "to" in arguments else actor


# ---- ITF -----------------------------------------------------------------------------------------


def itf(trace: Trace) -> str:
    """Return the trace in Apalache's Informal Trace Format (ADR 015), with a variable per slot.

    A trace that ends in a cycle omits its last state, which equals the state at index `loop`.
    """
    names = variable_names([spec.name for spec in trace.model.layout.slots])
    states = [
        {"#meta": {"index": i}, **itf_state(names, s, trace.system.presenter)}
        for i, s in enumerate(trace.displayed_vectors)
    ]
    for name in names:
        for state, value in zip(states, with_maps([state[name] for state in states]), strict=True):
            state[name] = value
    for step in trace.steps:
        states[step.number]["#meta"]["action"] = str(step.step)
        if step.time is not None:
            states[step.number]["#meta"]["time"] = step.time
    heading = "; ".join(without_lists(trace.system.heading()))
    data: dict[str, Any] = {
        "#meta": {
            "format": "ITF",
            "format-description": "https://apalache-mc.org/docs/adr/015adr-trace.html",
            "description": f"{heading}: {trace.property or 'a run'}",
        },
        "vars": names,
        "states": states,
    }
    if trace.is_widened:
        data["#meta"]["countdowns"] = "microseconds"
    if trace.period is not None:
        data["#meta"]["period"] = trace.period
    if trace.loop_start is not None:
        # The omitted state's action is kept as "back": the step that closes the cycle.
        states[-1]["#meta"]["back"] = states.pop()["#meta"]["action"]
        data["loop"] = trace.loop_start
    return encode_line(masked_data(data))


def variable_names(slots: list[str]) -> list[str]:
    """Return the names of the slots, with underscores before any that begins with ITF's "#"."""
    names = []
    for slot in slots:
        name = slot
        while slot.startswith("#") and (name in slots or name in names):
            name = f"_{name}"
        names.append(name)
    return names


def itf_state(names: list[str], state: State, presenter: Presenter) -> dict[str, Any]:
    """Return a state as an ITF record with a field per slot."""
    return {name: itf_value(value, presenter) for name, value in zip(names, state, strict=True)}


def exported_fields(record: Any, presenter: Presenter) -> list[str]:
    return [field.name for field in fields(record) if presenter.is_exported(record, field.name)]


def itf_value(value: Any, presenter: Presenter) -> Any:
    """Convert a value to ITF. Dataclasses become records, and plain tuples become lists."""
    if isinstance(value, bool | str):
        return value
    if value is None:
        return ""  # ITF has no null, and None usually stands for a missing name
    if isinstance(value, int):
        return {"#bigint": str(int(value))}
    # A Snapshot is a frozen node object, and a Packet a frozen copy of a mutable message.
    if isinstance(value, Snapshot):
        return itf_node(value, presenter)
    if isinstance(value, Packet):
        return itf_value(data, presenter) if is_plain_data(data := value.unpack()) else str(value)
    if isinstance(value, dict | frozendict):
        return {"#map": [itf_value(entry, presenter) for entry in value.items()]}
    if isinstance(value, frozenset | set):
        return {"#set": [itf_value(item, presenter) for item in sorted(value, key=repr)]}
    # A message of a published protocol is tagged with its kind, such as "SUB".
    if message_kind(value):
        names = exported_fields(value, presenter)
        values = {name: itf_value(getattr(value, name), presenter) for name in names}
        # A user's message may have a field that is itself named "kind".
        renamed = {"kind_" if name == "kind" else name: each for name, each in values.items()}
        return {"kind": message_kind(value), **renamed}
    value = unmarked(value)
    if isinstance(value, ClockedState):  # a map, because an ITF list has items of one type
        # Each clock is (timer, earliest, latest).
        clocks = itf_value({name: due for name, *due in value.clocks}, presenter)
        return itf_value(NodeState(value.node, value.links, value.up), presenter) | {
            "clocks": clocks
        }
    if is_dataclass(value) and not isinstance(value, type):
        return {
            name: presenter.itf_field(value, name) or itf_value(getattr(value, name), presenter)
            for name in exported_fields(value, presenter)
        }
    if isinstance(value, tuple | list | deque):
        items = [itf_value(item, presenter) for item in value]
        return {"#tup": items} if hasattr(value, "_fields") else items
    return str(value)


def itf_node(node: Snapshot, presenter: Presenter) -> dict[str, Any]:
    """Return a node as an ITF record with a field for each attribute that is plain data.

    Other attributes are given as text, under paths such as "a[1].b".
    """
    values = attributes(node.restore())
    plain = {name: itf_value(v, presenter) for name, v in values.items() if is_plain_data(v)}
    record = {}
    for path, text in node.displayed_paths().items():
        # The first prefix of a path such as "a[1].b" is its attribute, "a".
        attribute = prefixes(path)[0]
        if attribute in plain:
            record[attribute] = plain[attribute]
        else:
            record[path] = text
    # `with_maps` would take a record with a field such as "#set" for another kind of value.
    return record if is_record(record) else as_map(record)


def with_maps(versions: list[Any]) -> list[Any]:
    """Replace each ITF record that `needs_map` by a map from its fields' names to their values.

    `versions` are the values of one variable or field in successive states. If one version needs a
    map, all get one, so that the variable's type does not change.
    """
    if all(isinstance(version, dict) for version in versions):
        if any(map(needs_map, versions)):
            return [as_map(each) if is_record(each) else with_maps([each])[0] for each in versions]
        results = [dict(version) for version in versions]
        for key in {key for version in versions for key in version}:
            holders = [result for result in results if key in result]
            for holder, part in zip(holders, with_maps([h[key] for h in holders]), strict=True):
                holder[key] = part
        return results
    results = []
    for version in versions:
        if isinstance(version, list):
            version = [with_maps([item])[0] for item in version]
        elif isinstance(version, dict):
            (version,) = with_maps([version])
        results.append(version)
    return results


def is_record(value: dict[str, Any]) -> bool:
    return value.keys().isdisjoint(("#bigint", "#tup", "#set", "#map"))


def needs_map(value: dict[str, Any]) -> bool:
    """Return whether an ITF value is a record that itf-py cannot turn into a named tuple."""
    if value.keys() == {"tag", "value"}:  # itf-py reads this as a variant, named by the tag
        # It takes the keys of any object under "value" for fields, even "#bigint" or "#map".
        return not is_field_name(value["tag"]) or isinstance(value["value"], dict)
    return is_record(value) and not all(map(is_field_name, value))


def is_field_name(name: object) -> bool:
    return isinstance(name, str) and name.isidentifier() and not iskeyword(name) and name[0] != "_"


def as_map(record: dict[str, Any]) -> dict[str, Any]:
    """Return an ITF record as a map. Nested records that `needs_map` are replaced by maps too."""
    return {"#map": [[name, *with_maps([value])] for name, value in record.items()]}


def is_plain_data(value: Any, ancestors: tuple[int, ...] = ()) -> bool:
    """Return whether a value consists of scalars, containers and dataclasses, without a cycle.

    `ancestors` holds the addresses of the enclosing values; meeting one again is a cycle.
    """
    if isinstance(value, dict | frozendict):
        parts = [*value, *value.values()]
    elif isinstance(value, tuple | list | deque | set | frozenset):
        parts = [*value]
    elif is_dataclass(type(value)):
        parts = [getattr(value, field.name, ...) for field in fields(value)]
    else:
        return isinstance(value, str | bytes | int | float | Enum | None)
    inside = (*ancestors, id(value))
    return id(value) not in ancestors and all(is_plain_data(part, inside) for part in parts)
