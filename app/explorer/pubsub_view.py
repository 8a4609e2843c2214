"""A picture of a trace of the papers' publish/subscribe protocols."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import asdict, fields, is_dataclass, replace
from typing import Any, cast

from roamcheck.checker.failures import NO_EXCEPTION
from roamcheck.checker.files import bundled_scenarios, load_scenario
from roamcheck.checker.outlook import Endings
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.coverage.instrumentation import source
from roamcheck.checker.pubsub.coverage.line_tags import claimed, executed
from roamcheck.checker.pubsub.coverage.line_tags import describe as describe_lines
from roamcheck.checker.pubsub.presenter import explanations
from roamcheck.checker.pubsub.presenter.trace import config_of, executed_lines
from roamcheck.checker.traces import fates
from roamcheck.checker.traces.changes import Change
from roamcheck.checker.traces.trace import Trace, TraceStep
from roamcheck.model.interface import PropertyKind, State
from roamcheck.model.pubsub.heartbeats import Heartbeats
from roamcheck.model.pubsub.overlay import Overlay
from roamcheck.model.scenario.data import BROKERS_APART
from roamcheck.spec.messages import KINDS, describe, hops
from roamcheck.spec.protocols import OVERLAY
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .network_view import arriving
from .view import Arrow, Net, Picture, Row, Table, cut, lanes, taking_part

LOCAL = {Broker: "broker", Subscriber: "subscriber", Publisher: "publisher"}
CHANGES = (  # a change in the papers' notation, and in words after the name of whose it is
    (r"R \(\S+, (\S+) → (\S+), \1\)", r"now reaches \1 through \2, no longer directly"),
    (r"R \(\S+, (\S+) → (\S+), \2\)", r"now reaches \2 directly, no longer through \1"),
    (r"R \((\S+), (\S+) → (\S+), (\S+)\)", r"now reaches \4 through \3, no longer through \2"),
    (r"R \+ \((\S+), (\S+), (\S+)\)", r"learns: \1 of \3 goes to \2"),
    (r"R − \((\S+), (\S+), (\S+)\)", r"forgets \1 of \3"),
    (r"T\((\S+)\) \((\d+), (\S+)\) → \(\2, (\S+)\)", r"takes \1 for \4 hops away, not \3"),
    (r"T\((\S+)\) \((\d+), \S+\) → \((\d+), (\S+)\)", r"has news no. \3 of \1, \4 hops away"),
    (r"Q\((\S+)\) (\[.*\]) → (\[.*\])", r"keeps for \1: \3, before \2"),
    (r"owed \+ (\S+)", r"should get \1"),
    (r"owed − (\S+)", r"need not get \1"),
    (r"received (\S+)", r"receives \1"),
    (r"t \d+ → (\d+)", r"sends its no. \1"),
)
BRIEFLY = (  # a step in words, and beside the chart, where an arrow says the rest
    (r"(\S+ takes .*) from \S+", r"\1"),
    (r"the radio loses (.*) from \S+ to \S+", r"the radio loses \1"),
    (r"(\S+ joins \S+), .*", r"\1"),
    (r"(\S+ hears .*) from \S+", r"\1"),
    (r"(\S+ round) from \S+ to \S+ (will come late)", r"\1 \2"),
    (r"half the period is over: .*", r"half the period is over"),
    (r"the heartbeat of the new leader reaches (\S+), .*", r"\1 turns round"),
    (r"the timer of (\S+) for (\S+) .*", r"\1 sends to \2 again"),
    (r"(\S+) notices that its link to (\S+) has fallen", r"\1 misses \2"),
    (r"(\S+) learns that (.*) was not delivered to \S+", r"\1 gets \2 back"),
)
SAID = r"N|C|publishers|P\(|greets"  # by the network or by a message, and therefore not again


def picture(found: Trace, ahead: Sequence[TraceStep] | None = None) -> Picture:
    """The run of a trace; or one that may go on, with the steps `ahead`."""
    config, messages = config_of(found), found.system.presenter.messages(found)
    arriving(messages, ahead or ())
    states = [found.vectors[0], *(done.after for done in found.steps)]
    subject = explanations.subject(found)
    arrows = tuple(arrow(message, subject) for message in messages)
    code: dict[str, str] = {}
    rows = (Row("The start", "The start"), *(row(done, code) for done in found.steps))
    coming = tuple(row(done, code) for done in ahead or ())
    local = {v.me: v for v in found.vectors[0] if isinstance(v, tuple(LOCAL))}  # type: ignore[attr-defined]
    order = in_order(cast(Overlay, found.vectors[0][0]))
    alone = config.protocol == OVERLAY  # the brokers are nothing but members of it
    values = dict(found.violation.values) if found.violation else {}
    named = {word for text in values.values() for word in re.findall(r"[\w-]+", text)}
    busy = taking_part(arrows, (*rows, *coming), named & local.keys())
    sides = [
        [n for n, v in local.items() if isinstance(v, kind)] for kind in (Publisher, Subscriber)
    ]
    told, decides = explanations.breach(found, messages), decisive(found, states)
    detail = told.detail
    if decides is not None:
        named_there = f"in step {decides}" in detail
        detail += " That decides it." if named_there else f" Step {decides} decides it: "
        detail += "" if named_there else f"{rows[decides].say}."
        detail += " Until then it could still have ended well."
    lacks = "received" in values and "event" in values and found.property != "no-duplicate"
    return Picture(
        title=" · ".join(filter(None, (config.scenario.name, config.protocol, found.property))),
        sentence=told.sentence,
        detail=detail,
        setting=f"Setting: {config.scenario.title}"
        if found.violation and config.scenario.title
        else "",
        end=ending(found),
        rows=rows,
        arrows=arrows,
        kinds=dict.fromkeys(order, "broker")
        if alone
        else {n: next(k for of, k in LOCAL.items() if isinstance(v, of)) for n, v in local.items()},
        order=tuple(order),
        lanes=lanes((*sides[0], *order, *sides[1]), busy, ahead is not None),
        nets=tuple(map(net, states)),
        tables=tuple(map(tables, states)),
        wrong=found.violation is not None,
        loop=found.loop_start,
        decides=decides,
        lacking=(values["subscriber"], values["event"]) if lacks else None,
        subject=subject,
        whose=whose(found, messages, sides[1]),
        subscribers=tuple(sides[1]),
        code=code,
        ahead=coming,
    )


def decisive(found: Trace, states: Sequence[State]) -> int | None:
    """The step after which no run ends well any more."""
    of = next((of for of in found.model.properties if of.name == found.property), None)
    return None if of is None else Endings(found.model, of).decisive(states)


def ending(found: Trace) -> str:
    """What comes after the last step."""
    config = config_of(found)
    if found.property is None:
        return "The end"
    if found.loop_start is not None:
        return f"↻ and again from step {found.loop_start + 1} on"
    if found.property == NO_EXCEPTION:
        return "✗ It has gone wrong."
    of = next(of for of in found.model.properties if of.name == found.property)
    if of.kind in (PropertyKind.RECURRENT, PropertyKind.STABILIZATION):
        return "↻ and so on, period after period"
    if of.kind is PropertyKind.EVERY_STATE:
        return "✗ It has gone wrong."
    return f"✗ Nothing more will happen{' in this period' * (config.scenario.overlay is not None)}."


def whose(found: Trace, messages: list[fates.Message], subscribers: list[str]) -> str | None:
    """The subscriber whose next hops are worth looking at."""
    wrong = dict(found.violation.values) if found.violation else {}
    turning = [getattr(m.word, "subscriber", None) for m in messages if m.fate == fates.TAKEN]
    moved = [v for done in found.steps for k, v in done.step.arguments if k == "subscriber"]
    loops = turning[-1:] if found.loop_start is not None else []
    wanted = [wrong.get("subscriber"), *loops, *moved, *subscribers]
    return next((s for s in wanted if s in subscribers), None)


def commands(found: Trace, trace: str) -> list[str]:
    """What runs this run again; and, of a bundled scenario, what finds the breach anew: with each
    option in which it differs from the file.
    """
    config, again = config_of(found), [f"roamcheck replay {trace}"]
    if found.property is None or config.scenario.name not in bundled_scenarios():
        return again
    file, free = load_scenario(config.scenario.name), config.scenario.free
    if replace(file, free=replace(file.free, losses=free.losses, repeats=free.repeats)) != (
        config.scenario
    ):
        return again  # another scenario of the same name
    plain = make_config(file, protocol=config.protocol, world=config.assume.world)
    usual, readings = (
        plain.readings.as_dict(config.protocol),
        config.readings.as_dict(config.protocol),
    )
    options = [f"--protocol {config.protocol}"] * (config.protocol != file.protocol)
    options += [f"--world {config.assume.world}"] * (config.assume.world != "real")
    assumed, taken = asdict(plain.assume), asdict(config.assume)
    if taken["notice"] == BROKERS_APART:  # no flag selects it
        taken["notice"] = "apart"
    options += [
        f"--{name.replace('_', '-')} {taken[name]}"
        for name in ("in_flight", "bounce", "client_links", "radio", "notice")
        if taken[name] != assumed[name]
    ]
    options += [
        f"--{name} {getattr(free, name)}"
        for name in ("losses", "repeats")
        if getattr(free, name) != getattr(file.free, name)
    ]
    options += [f"--reading {k}={v}" for k, v in readings.items() if v != usual[k]]
    asked = ["roamcheck check", config.scenario.name, *options, "--property", found.property]
    return [*again, " ".join(asked)]


# ---- steps and messages --------------------------------------------------------------------------


def row(done: TraceStep, code: dict[str, str]) -> Row:
    """A step in words; the text of the printed lines that ran goes into `code`."""
    arguments, said = dict(done.step.arguments), str(done)
    if done.message is not None:
        said = said.replace(describe(done.message), short(done.message))
    said = said.replace(" migrates to ", " moves to ")
    # a timer is that of a link's end
    whose = ("broker", "subscriber", "publisher", "from")
    who = next((arguments[key] for key in whose if key in arguments), None)
    takes = done.message is not None or done.step.action in ("hear", "miss", "delay")
    falls = tuple(arguments["link"].split("–")) if "link" in arguments else None
    ran = lines_run(done, code) if done.error is None else ()
    return Row(
        say=said,
        brief=reworded(said, BRIEFLY),
        who=arguments["to"] if takes else who,
        moved=not takes,
        falls=cast("tuple[str, str] | None", falls),
        told=together([text for change in done.changes if (text := told(change))]),
        ran=ran,
        lines=describe_lines(executed_lines(done)),
    )


def lines_run(done: TraceStep, code: dict[str, str]) -> tuple[str, ...]:
    """The printed lines that ran, algorithm by algorithm as they were entered."""
    ran: dict[str, set[int]] = {}
    for module, line in executed(done.step, done.before):
        for printed in claimed(module).get(line, ())[:1]:
            algorithm = f"{printed.paper} Alg. {printed.number}"
            ran.setdefault(algorithm, set()).add(printed.first)
            text = re.sub(r"\s*# l\..*", "", source(module).split("\n")[line - 1])[4:]
            code.setdefault(f"{algorithm}:{printed.first}", text)
    return tuple(f"{algorithm}:{n}" for algorithm, lines in ran.items() for n in sorted(lines))


def short(message: Any) -> str:
    """What stands on an arrow: the kind of message, and what it is about."""
    value = getattr(message, "message", message)
    about = (getattr(value, name, None) for name in ("event", "filter", "subscriber"))
    said = [name for name in about if name][:1]
    if not said:
        listed = getattr(value, "children", ()) or getattr(value, "others", ())
        listed = listed or getattr(value, "turned", ())
        said = [item[0] for item in listed]
    text = " ".join([KINDS.get(type(value), cut(str(value), 14)), *said[:2]])
    return f"{text}…" if len(said) > 2 else text


def arrow(message: fates.Message, subject: str) -> Arrow:
    """A message with all its fields."""
    told_as = {
        "t": "number · t",
        "h": "hops so far · h",
        "children": "comes along · C",
        "others": "looks for · O",
        "previous": "was at",
    }
    value, rows = message.word, list[tuple[str, list[str]]]()
    full = describe(value) if type(value) in KINDS else str(value)
    for field in fields(value) if is_dataclass(value) and not isinstance(value, type) else ():
        item = getattr(value, field.name)
        parts = item if isinstance(item, tuple) else (item,)
        items = [str(tuple(one)) if isinstance(one, tuple) else str(one) for one in parts]
        rows.append((told_as.get(field.name, field.name), items))
    about = bool(subject) and subject in re.findall(r"[\w-]+", full)
    return Arrow(message, short(value), full, rows, about)


def told(change: Change) -> str | None:
    """A change in words; None for what the picture or a message says already."""
    slot, what = change.slot, change.what
    if slot == "(environment)" or "→" in slot or re.match(SAID, what):
        return None
    return what if slot == "(overlay)" else f"{slot} {reworded(what, CHANGES)}"


def reworded(text: str, table: tuple[tuple[str, str], ...]) -> str:
    """By the first pattern of the table that fits all of it."""
    fits = (re.sub(pattern, words, text) for pattern, words in table if re.fullmatch(pattern, text))
    return next(fits, text)


def together(words: list[str]) -> tuple[str, ...]:
    """What a broker does alike for several subscribers is said once."""
    alike: dict[tuple[str, str], list[str]] = defaultdict(list)
    for said in words:
        found = re.fullmatch(r"(\S+ now reaches )(\S+)( through \S+, no longer through \S+)", said)
        who, one, rest = found.groups() if found else (said, "", "")
        alike[who, rest].append(one)
    return tuple(
        who + ", ".join(dict.fromkeys(several)) + rest for (who, rest), several in alike.items()
    )


# ---- the network ---------------------------------------------------------------------------------


def in_order(overlay: Overlay) -> list[str]:
    """Brokers as they stand side by side: each amid those that follow it."""
    below: dict[str | None, list[str]] = defaultdict(list)
    for broker, _ in overlay.parents:
        below[overlay.follows(broker)].append(broker)

    def walk(broker: str) -> list[str]:
        half = len(below[broker]) // 2
        left, right = below[broker][:half], below[broker][half:]
        return [*(n for b in left for n in walk(b)), broker, *(n for b in right for n in walk(b))]

    found = [name for top in below[None] for name in walk(top)]
    return [*found, *(b for b, _ in overlay.parents if b not in found)]  # who follows in a ring


def net(state: State) -> Net:
    """The overlay, who is where, and the next hops."""
    overlay = cast(Overlay, state[0])
    clients = [value for value in state if isinstance(value, Subscriber | Publisher)]
    return Net(
        links=tuple(overlay.links),
        follows={b: overlay.follows(b) for b, _ in overlay.parents},
        at={client.me: client.broker if client.attached else None for client in clients},
        hops={
            value.me: {s: list(value.next_hops(s)) for s in value.known() if s}
            for value in state
            if isinstance(value, Broker)
        },
    )


def tables(state: State) -> dict[str, Table]:
    """Each local state: what is in it, in words and in the papers' letter."""
    found = {v.me: table(v) for v in state if isinstance(v, tuple(LOCAL))}  # type: ignore[attr-defined]
    for i in state[0].members if isinstance(state[0], Heartbeats) else ():
        hop = i.hop or "nobody"
        known: Table = [("its leader", [i.leader]), ("next hop", [hop])]
        found[i.me] = [*known, ("missed rounds", [str(i.missed)]), *found.get(i.me, [])]
    return found


def table(value: Any) -> Table:
    """One of them."""
    if isinstance(value, Publisher):
        return [("at", [where(value)]), ("has published", list(value.published))]
    if isinstance(value, Subscriber):
        return [
            ("at", [where(value)]),
            ("wants", list(value.wants)),
            ("should get", list(value.owed)),
            ("has got", list(value.received)),
        ]
    rows: Table = [
        ("links to · N", list(value.neighbours)),
        ("subscribers here · C", list(value.subscribers)),
        ("publishers here", list(value.publishers)),
        ("sends on · R", [f"{f} of {s or 'somebody'} → {z}" for f, z, s in value.routing]),
        ("newest news · T", [f"{s}: no. {t.t}, {hops(t.h)} hops" for s, t in value.timestamps]),
        ("keeps · Q", [f"{e} for {s}" for s, events in value.queues for e in events]),
    ]
    more = [name for name in ("directions", "greeted", "custody") if hasattr(value, name)]
    return [*rows, *((name, [str(item) for item in getattr(value, name) or ()]) for name in more)]


def where(client: Subscriber | Publisher) -> str:
    """Where a client is."""
    return str(client.broker) if client.attached else "nowhere"
