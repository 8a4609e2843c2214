"""Build the `TraceView` of a trace of the published publish/subscribe protocols."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import asdict, fields, is_dataclass, replace
from typing import Any, cast

from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.coverage.instrumentation import source
from roamcheck.checker.pubsub.coverage.line_tags import describe as describe_lines
from roamcheck.checker.pubsub.coverage.line_tags import executable_tags, executed
from roamcheck.checker.pubsub.presenter import explanations
from roamcheck.checker.pubsub.presenter.changes import format_history
from roamcheck.checker.pubsub.presenter.trace import config_of, executed_lines
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.traces import fates
from roamcheck.checker.traces.changes import Change
from roamcheck.checker.traces.trace import Trace, TraceStep
from roamcheck.model.interface import Model, State
from roamcheck.model.pubsub.heartbeats import HeartbeatOverlay
from roamcheck.model.pubsub.overlay import Overlay
from roamcheck.model.scenario.data import BROKERS_APART
from roamcheck.spec.messages import KINDS, describe, format_hops
from roamcheck.spec.protocols import OVERLAY
from roamcheck.spec.state import Broker, Publisher, Subscriber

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

NODE_KINDS = {Broker: "broker", Subscriber: "subscriber", Publisher: "publisher"}
CHANGE_REWRITES = (  # from the papers' notation to a phrase that follows the node's name
    (r"R \(\S+, (\S+) → (\S+), \1\)", r"now reaches \1 through \2, no longer directly"),
    (r"R \(\S+, (\S+) → (\S+), \2\)", r"now reaches \2 directly, no longer through \1"),
    (r"R \((\S+), (\S+) → (\S+), (\S+)\)", r"now reaches \4 through \3, no longer through \2"),
    (r"R \+ \((\S+), (\S+), (\S+)\)", r"adds a route: \1 of \3 via \2"),
    (r"R − \((\S+), (\S+), (\S+)\)", r"removes the route for \1 of \3"),
    (r"T\((\S+)\) \((\d+), (\S+)\) → \(\2, (\S+)\)", r"changes the hop count of \1 from \3 to \4"),
    (r"T\((\S+)\) \((\d+), \S+\) → \((\d+), (\S+)\)", r"records timestamp \3 and \4 hops for \1"),
    (r"Q\((\S+)\) (\[.*\]) → (\[.*\])", r"changes its queue for \1 from \2 to \3"),
    (r"owed \+ (\S+)", r"now expects \1"),
    (r"owed − (\S+)", r"no longer expects \1"),
    (r"received (\S+)", r"receives \1"),
    (r"t \d+ → (\d+)", r"advances its timestamp to \1"),
)
BRIEF_REWRITES = (  # from a headline to its short form beside the chart
    (r"(\S+ receives .*) from \S+", r"\1"),
    (r"the radio loses (.*) from \S+ to \S+", r"the radio loses \1"),
    (r"(\S+ joins \S+), .*", r"\1"),
    (r"(\S+ round) from \S+ to \S+ (is delayed)", r"\1 \2"),
    (r"half the period is over: .*", r"half the period is over"),
    (r"the heartbeat of the new leader reaches (\S+), .*", r"\1 reverses its next hop"),
    (r"the timer of (\S+) for (\S+) .*", r"\1 retransmits to \2"),
    (r"(\S+) detects that its link to (\S+) is down", r"\1 detects link to \2 down"),
    (r"(\S+) learns that (.*) was not delivered to \S+", r"\1 gets \2 back"),
)
REDUNDANT_CHANGES = r"N|C|publishers|P\(|greets"  # already shown by the topology or an arrow


def build_view(trace: Trace, next_steps: Sequence[TraceStep] | None = None) -> TraceView:
    """Return the view of a trace, and of the `next_steps` that may follow it."""
    config, messages = config_of(trace), trace.system.presenter.messages(trace)
    extend_to_next_steps(messages, next_steps or ())
    states = trace.vectors
    subject = explanations.violation_subject(trace)
    arrows = tuple(build_arrow(message, subject) for message in messages)
    code: dict[str, str] = {}
    rows = (INITIAL_ROW, *(build_row(step, code) for step in trace.steps))
    next_rows = tuple(build_row(step, code) for step in next_steps or ())
    nodes = {v.me: v for v in trace.vectors[0] if isinstance(v, Broker | Subscriber | Publisher)}
    order = broker_order(cast(Overlay, trace.vectors[0][0]))
    is_overlay_only = config.protocol == OVERLAY  # brokers then have no pub/sub state
    values = dict(trace.violation.values) if trace.violation else {}
    named = {word for text in values.values() for word in re.findall(r"[\w-]+", text)}
    active = active_nodes(arrows, (*rows, *next_rows), named & nodes.keys())
    clients = [
        [n for n, v in nodes.items() if isinstance(v, kind)] for kind in (Publisher, Subscriber)
    ]
    explanation = explanations.explain_violation(trace, messages)
    critical_step = point_of_no_return(trace)
    detail = explanation.detail
    if critical_step is not None:
        detail += f" Unavoidable after step {critical_step}: {rows[critical_step].headline}."
    is_event_missing = (
        "received" in values and "event" in values and trace.property != "no-duplicate"
    )
    return TraceView(
        title=" · ".join(filter(None, (config.scenario.name, config.protocol, trace.property))),
        sentence=explanation.sentence,
        detail=detail,
        setting=f"Scenario: {config.scenario.title}"
        if trace.violation and config.scenario.title
        else "",
        end=end_caption(trace),
        rows=rows,
        arrows=arrows,
        kinds=dict.fromkeys(order, "broker")
        if is_overlay_only
        else {
            n: next(k for node_type, k in NODE_KINDS.items() if isinstance(v, node_type))
            for n, v in nodes.items()
        },
        order=tuple(order),
        lanes=choose_lanes((*clients[0], *order, *clients[1]), active, next_steps is not None),
        topologies=tuple(build_topology(trace.model, state) for state in states),
        tables=tuple(map(node_tables, states)),
        is_failure=trace.violation is not None,
        loop=trace.loop_start,
        point_of_no_return=critical_step,
        missing_event=(values["subscriber"], values["event"]) if is_event_missing else None,
        subject=subject,
        selected_subscriber=relevant_subscriber(trace, messages, clients[1]),
        subscribers=tuple(clients[1]),
        code=code,
        next_rows=next_rows,
    )


def relevant_subscriber(
    trace: Trace, messages: list[fates.TrackedMessage], subscribers: Sequence[str]
) -> str | None:
    """Return the subscriber whose routes the page shows first."""
    values = dict(trace.violation.values) if trace.violation else {}
    delivered_for = [
        getattr(m.payload, "subscriber", None) for m in messages if m.fate == fates.DELIVERED
    ]
    moved = [v for step in trace.steps for k, v in step.step.arguments if k == "subscriber"]
    in_cycle = delivered_for[-1:] if trace.loop_start is not None else []
    candidates = [values.get("subscriber"), *in_cycle, *moved, *subscribers]
    return next((s for s in candidates if s in subscribers), None)


def commands(trace: Trace, file_name: str) -> list[str]:
    """Return the `replay` command and, for a bundled scenario, the `check` that finds the trace.

    The `check` command has a flag for each option that differs from the scenario's file.
    """
    config, replay = config_of(trace), [f"roamcheck replay {file_name}"]
    if trace.property is None or config.scenario.name not in bundled_scenarios():
        return replay
    file, free = load_scenario(config.scenario.name), config.scenario.free
    if replace(file, free=replace(file.free, losses=free.losses, repeats=free.repeats)) != (
        config.scenario
    ):
        return replay  # another scenario of the same name
    defaults = make_config(file, protocol=config.protocol, world=config.assume.world)
    default_readings, readings = (
        defaults.readings.as_dict(config.protocol),
        config.readings.as_dict(config.protocol),
    )
    options = [f"--protocol {config.protocol}"] * (config.protocol != file.protocol)
    options += [f"--world {config.assume.world}"] * (config.assume.world != "real")
    assumed, actual = asdict(defaults.assume), asdict(config.assume)
    if actual["notice"] == BROKERS_APART:  # no flag selects it
        actual["notice"] = "apart"
    options += [
        f"--{name.replace('_', '-')} {actual[name]}"
        for name in ("in_flight", "bounce", "client_links", "radio", "notice")
        if actual[name] != assumed[name]
    ]
    options += [
        f"--{name} {getattr(free, name)}"
        for name in ("losses", "repeats")
        if getattr(free, name) != getattr(file.free, name)
    ]
    options += [f"--reading {k}={v}" for k, v in readings.items() if v != default_readings[k]]
    check = ["roamcheck check", config.scenario.name, *options, "--property", trace.property]
    return [*replay, " ".join(check)]


# ---- steps and messages --------------------------------------------------------------------------


def build_row(step: TraceStep, code: dict[str, str]) -> Row:
    """Return a step's row, and add the source of the pseudocode lines that it executes to
    `code`.
    """
    arguments, headline = dict(step.step.arguments), str(step)
    if step.message is not None:
        headline = headline.replace(describe(step.message), short_label(step.message))
    headline = headline.replace(" migrates to ", " moves to ")
    # A retransmission timer belongs to the sending end of its link.
    actor_keys = ("broker", "subscriber", "publisher", "from")
    actor = next((arguments[key] for key in actor_keys if key in arguments), None)
    consumes_message = step.message is not None or step.step.action in ("hear", "miss", "delay")
    link = tuple(arguments["link"].split("–")) if "link" in arguments else None
    code_keys = collect_code_lines(step, code) if step.error is None else ()
    return Row(
        headline=headline,
        brief=rewrite(headline, BRIEF_REWRITES),
        actor=arguments["to"] if consumes_message else actor,
        is_local=not consumes_message,
        link=cast("tuple[str, str] | None", link),
        changes=merge_route_changes(
            [text for change in step.changes if (text := describe_change(change))]
        ),
        is_link_up=step.action == "link-up",
        badge=f"link to {arguments['to']} down" if step.action == "notice" else "",
        code_keys=code_keys,
        code_summary=describe_lines(executed_lines(step)),
    )


def collect_code_lines(step: TraceStep, code: dict[str, str]) -> tuple[str, ...]:
    """Add the executed pseudocode lines to `code`, and return their keys, grouped by algorithm."""
    by_algorithm: dict[str, set[int]] = {}
    for module, line in executed(step.step, step.before):
        for printed in executable_tags(module).get(line, ())[:1]:
            algorithm = f"{printed.paper} Alg. {printed.number}"
            by_algorithm.setdefault(algorithm, set()).add(printed.first)
            text = re.sub(r"\s*# l\..*", "", source(module).split("\n")[line - 1])[4:]
            code.setdefault(f"{algorithm}:{printed.first}", text)
    return tuple(
        f"{algorithm}:{n}" for algorithm, lines in by_algorithm.items() for n in sorted(lines)
    )


def short_label(message: Any) -> str:
    """Return an arrow's label: the kind of message and its subject, such as "PUB e1"."""
    value = getattr(message, "message", message)
    candidates = (getattr(value, name, None) for name in ("event", "filter", "subscriber"))
    subjects = [name for name in candidates if name][:1]
    if not subjects:
        listed = getattr(value, "children", ()) or getattr(value, "others", ())
        listed = listed or getattr(value, "turned", ())
        subjects = [item[0] for item in listed]
    text = " ".join([KINDS.get(type(value), truncate(str(value), 14)), *subjects[:2]])
    return f"{text}…" if len(subjects) > 2 else text


def build_arrow(message: fates.TrackedMessage, subject: str) -> Arrow:
    """Return a message's arrow, highlighted if the message mentions `subject`."""
    field_labels = {
        "t": "timestamp · t",
        "h": "hops so far · h",
        "children": "subtree's subscribers · C",
        "others": "other subscribers · O",
        "previous": "previous broker",
    }
    value, rows = message.payload, list[tuple[str, list[str]]]()
    full = describe(value) if type(value) in KINDS else str(value)
    for field in fields(value) if is_dataclass(value) and not isinstance(value, type) else ():
        item = getattr(value, field.name)
        parts = item if isinstance(item, tuple) else (item,)
        items = [str(tuple(part)) if isinstance(part, tuple) else str(part) for part in parts]
        rows.append((field_labels.get(field.name, field.name), items))
    is_highlighted = bool(subject) and subject in re.findall(r"[\w-]+", full)
    return Arrow(message, (short_label(value),), full, rows, is_highlighted)


def describe_change(change: Change) -> str | None:
    """Return a change as a sentence, or None if the drawing already shows it."""
    slot, description = change.slot, change.description
    if slot == "(environment)" or "→" in slot or re.match(REDUNDANT_CHANGES, description):
        return None
    return str(change) if slot == "(overlay)" else f"{slot} {rewrite(description, CHANGE_REWRITES)}"


def rewrite(text: str, rules: tuple[tuple[str, str], ...]) -> str:
    """Apply the first rule whose pattern matches the whole text."""
    results = (
        re.sub(pattern, replacement, text)
        for pattern, replacement in rules
        if re.fullmatch(pattern, text)
    )
    return next(results, text)


def merge_route_changes(sentences: list[str]) -> tuple[str, ...]:
    """Merge sentences that report the same route change for different subscribers."""
    groups: dict[tuple[str, str], list[str]] = defaultdict(list)
    for sentence in sentences:
        match = re.fullmatch(
            r"(\S+ now reaches )(\S+)( through \S+, no longer through \S+)", sentence
        )
        prefix, subscriber, rest = match.groups() if match else (sentence, "", "")
        groups[prefix, rest].append(subscriber)
    return tuple(
        prefix + ", ".join(dict.fromkeys(subscribers)) + rest
        for (prefix, rest), subscribers in groups.items()
    )


# ---- the network ---------------------------------------------------------------------------------


def broker_order(overlay: Overlay) -> list[str]:
    """Return the brokers from left to right, by an in-order traversal of the overlay tree."""
    children: dict[str | None, list[str]] = defaultdict(list)
    for broker, _ in overlay.parents:
        children[overlay.follows(broker)].append(broker)

    def walk(broker: str) -> list[str]:
        half = len(children[broker]) // 2
        left, right = children[broker][:half], children[broker][half:]
        return [*(n for b in left for n in walk(b)), broker, *(n for b in right for n in walk(b))]

    ordered = [name for root in children[None] for name in walk(root)]
    # brokers on a cycle have no root
    return [*ordered, *(b for b, _ in overlay.parents if b not in ordered)]


def build_topology(model: Model, state: State) -> Topology:
    """Return the overlay, the clients' locations and the next hops in a state."""
    overlay = cast(Overlay, state[0])
    clients = [value for value in state if isinstance(value, Subscriber | Publisher)]
    return Topology(
        links=tuple(overlay.links),
        half_open=half_open_ends(model, state, [broker for broker, _ in overlay.parents]),
        follows={b: overlay.follows(b) for b, _ in overlay.parents},
        attachments={client.me: client.broker if client.attached else None for client in clients},
        hops={
            value.me: {s: list(value.next_hops(s)) for s in value.known() if s}
            for value in state
            if isinstance(value, Broker)
        },
    )


def node_tables(state: State) -> dict[str, Table]:
    """Return the state of each node as a table."""
    by_node: dict[str, Table] = {
        v.me: node_table(v) for v in state if isinstance(v, Broker | Subscriber | Publisher)
    }
    for member in state[0].members if isinstance(state[0], HeartbeatOverlay) else ():
        hop = member.hop or "nobody"
        overlay_rows: Table = [("its leader", [member.leader]), ("next hop", [hop])]
        by_node[member.me] = [
            *overlay_rows,
            ("missed rounds", [str(member.missed)]),
            *by_node.get(member.me, []),
        ]
    return by_node


def node_table(value: Broker | Subscriber | Publisher) -> Table:
    """Return a node's fields, labelled in words and with the papers' symbols."""
    if isinstance(value, Publisher):
        return [("attached to", [client_location(value)]), ("published", list(value.published))]
    if isinstance(value, Subscriber):
        return [
            ("attached to", [client_location(value)]),
            ("wants", list(value.wants)),
            ("expects", list(value.owed)),
            ("received", list(value.received)),
            *([("last timestamp", [str(value.last_timestamp)])] if value.last_timestamp else []),
            *([("published", [*map(str, value.published)])] if value.published else []),
        ]
    rows: Table = [
        ("neighbours · N", list(value.neighbours)),
        ("subscribers here · C", list(value.subscribers)),
        ("publishers here", list(value.publishers)),
        ("routes · R", [f"{f} of {s or 'any subscriber'} → {z}" for f, z, s in value.routing]),
        (
            "timestamps · T",
            [f"{s}: t = {t.t}, {format_hops(t.h)} hops" for s, t in value.timestamps],
        ),
        ("queues · Q", [f"{e} for {s}" for s, events in value.queues for e in events]),
    ]
    if value.histories:
        rows.append(("sent to", [*map(format_history, value.histories)]))
    extra_fields = [name for name in ("directions", "greeted", "custody") if hasattr(value, name)]
    return [
        *rows,
        *((name, [str(item) for item in getattr(value, name) or ()]) for name in extra_fields),
    ]


def client_location(client: Subscriber | Publisher) -> str:
    return str(client.broker) if client.attached else "nowhere"
