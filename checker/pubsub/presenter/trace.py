"""Describe traces of the published protocols in the papers' notation, with their line numbers."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from roamcheck.checker.failures import INDENT
from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.checker.pubsub.coverage.line_tags import Legend, Lines, printed_lines
from roamcheck.checker.pubsub.coverage.line_tags import describe as describe_lines
from roamcheck.checker.traces.changes import Change, changes, in_full
from roamcheck.checker.traces.fates import GONE, LOST, TAKEN, Message, Way, follow
from roamcheck.checker.traces.trace import Presenter, Trace, TraceStep
from roamcheck.model.interface import Model, State, Step, Value, step_input
from roamcheck.model.pubsub.heartbeats import Heartbeats
from roamcheck.model.pubsub.overlay import Overlay
from roamcheck.spec import properties
from roamcheck.spec.heartbeats import Heartbeat
from roamcheck.spec.messages import EVENTFUL, describe
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import KNOWN_PROTOCOLS
from roamcheck.spec.state import Broker, Publisher, Subscriber

AGAIN = {properties.AGAIN: "here", properties.SAME: "to where it was before the last step"}


@dataclass(frozen=True)
class PubSubPresenter(Presenter):
    config: ScenarioConfig

    def nodes(self, model: Model, state: State) -> dict[str, Any]:
        return {v.me: v for v in state if isinstance(v, Broker | Subscriber | Publisher)}

    def message(self, step: Step, before: State) -> Any:
        return step_input(step, before).head

    def headline(self, step: TraceStep) -> str:
        return headline(step)

    def changes(self, step: TraceStep) -> tuple[Change, ...]:
        return changes(step.model, step.before, step.after)

    def slot_lines(self, value: Value) -> Iterator[str]:
        return in_full(value)

    def messages(self, trace: Trace) -> list[Message]:
        config = self.config
        returns = KNOWN_PROTOCOLS[config.protocol].queues and config.assume.in_flight != "lost"
        messages = follow(
            trace.model,
            trace.vectors[0],
            trace.steps,
            lambda message: returns and isinstance(message.content, EVENTFUL),
        )
        return sorted([*messages, *heartbeats(trace)], key=lambda message: message.sent)

    def participants(self, trace: Trace) -> list[str]:
        overlay = trace.vectors[0][0]
        assert isinstance(overlay, Overlay)
        return super().participants(trace) or [broker for broker, _ in overlay.parents]

    def transmitted(self, step: TraceStep) -> Any:
        return heard(step) if step.action in ("hear", "miss") else step.message

    def source_lines(self, step: Step, before: State) -> str:
        return describe_lines(
            printed_lines(step, before, KNOWN_PROTOCOLS[self.config.protocol].margin)
        )

    def step_lines(self, step: TraceStep) -> Iterator[str]:
        return step_text(step, describe_lines(executed_lines(step)))

    def recurrence(self, trace: Trace) -> str | None:
        info = PROPERTIES.get(trace.property or "")
        where = AGAIN.get(info.scope) if info else None
        return where and f"and time leads back {where}, again and again"

    def explain(self, trace: Trace) -> str:
        """Return the trace with a short tag for the lines of each step, and a legend."""
        legend = Legend()
        text = self.join(trace, [step_text(s, legend.tag(executed_lines(s))) for s in trace.steps])
        entries = [f"{INDENT}{name}  {lines}" for name, lines in legend.explained()]
        return "\n".join([text, "   printed lines:", *entries]) if entries else text


def config_of(trace: Trace) -> ScenarioConfig:
    """Return the scenario, protocol, readings and assumptions of a scenario's trace."""
    presenter = trace.system.presenter
    assert isinstance(presenter, PubSubPresenter)
    return presenter.config


def executed_lines(step: TraceStep) -> tuple[Lines, ...]:
    """Return the lines of the printed algorithms that a step executed."""
    assert isinstance(step.presenter, PubSubPresenter)
    margin = KNOWN_PROTOCOLS[step.presenter.config.protocol].margin
    return printed_lines(step.step, step.before, margin) if step.error is None else ()


def step_text(replayed: TraceStep, tag: str) -> Iterator[str]:
    """Yield a step's headline, with `tag` for its printed lines, and its changes."""
    yield f"{replayed.number:>4}  {replayed}{f'   [{tag}]' if tag else ''}"
    for change in replayed.changes:
        slot, what = change.slot, change.what
        if slot.startswith("in doubt "):
            continue
        if "→" in slot and what.startswith("+ "):
            sender, receiver = slot.removeprefix("returned ").split("→")
            verb = (
                "will learn that it was not delivered to" if slot.startswith("returned ") else "to"
            )
            yield (
                f"{INDENT}{sender} sends {what[2:]} to {receiver}"
                if verb == "to"
                else f"{INDENT}{sender} {verb} {receiver}: {what[2:]}"
            )
        elif "→" in slot and not (
            replayed.message is not None and what == f"− {describe(replayed.message)}"
        ):
            yield f"{INDENT}{slot}: {what[2:]} is gone with the link"
        # the overlay's links say the same
        elif (
            "→" not in slot
            and not slot.startswith("fallen ")
            and not what.startswith(("N + ", "N − "))
        ):
            yield f"{INDENT}{change}"


def headline(replayed: TraceStep) -> str:
    """A step in words."""
    arguments, message = dict(replayed.step.arguments), replayed.message
    what = describe(message) if message is not None else ""
    who = arguments.get("subscriber") or arguments.get("publisher") or arguments.get("broker", "")
    match replayed.step.action:
        case "deliver":
            return f"{arguments['to']} takes {what} from {arguments['from']}"
        case "return":
            return f"{arguments['to']} learns that {what} was not delivered to {arguments['from']}"
        case "acknowledge":
            return f"{arguments['to']} learns that {arguments['from']} has taken {what}"
        case "doubt":
            return (
                f"{arguments['to']} takes {what} for undelivered, though {arguments['from']} has it"
            )
        case "lose":
            return f"the radio loses {what} from {arguments['from']} to {arguments['to']}"
        case "timeout":
            return (
                f"the timer of {arguments['from']} for {arguments['to']} runs out: it sends again"
                " what was not acknowledged"
            )
        case "repeat":
            return (
                f"the timer of {arguments['from']} for {arguments['to']} runs out too early: it"
                " sends again what is not acknowledged yet"
            )
        case "notice":
            return f"{who} notices that its link to {arguments['to']} has fallen"
        case "period":
            return "the next period begins"
        case "half":
            return "half the period is over: who has not heard its next hop may follow another"
        case "beat":
            return f"{who}, the leader, begins a round"
        case "stand":
            return f"{who} has missed too many rounds, and leads"
        case "hear" | "miss" | "delay" as action:
            beat, ends = heard(replayed), (arguments["from"], arguments["to"])
            if action == "hear":
                return f"{ends[1]} hears {beat} from {ends[0]}{', late' * ('late' in arguments)}"
            if action == "delay":
                return f"{beat} from {ends[0]} to {ends[1]} will come late"
            return f"the radio loses {beat} from {ends[0]} to {ends[1]}"
        case "link-up":
            return f"{' and '.join(arguments['link'].split('–'))} hear each other again"
        case "turn":
            return f"the heartbeat of the new leader reaches {who}, which turns round"
        case "publish":
            return f"{who} publishes {arguments['event']}"
        case "subscribe" | "unsubscribe" as verb:
            return f"{who} {verb}s {'to' if verb == 'subscribe' else 'from'} {arguments['filter']}"
        case "attach":
            was_there = any(
                isinstance(value, Subscriber) and (value.me, value.broker) == (who, arguments["to"])
                for value in replayed.before
            )
            return f"{who} {'resumes at' if was_there else 'attaches to'} {arguments['to']}"
        case "detach":
            return f"{who} detaches"
        case "link-down":
            return f"the link {arguments['link']} falls"
        case "migrate":
            return f"{who} migrates to {arguments['to']}"
        case "merge":
            return f"{who} joins {arguments['to']}, and two components merge"
        case "crash":
            return f"{who} crashes ({arguments['state']})"
    return str(replayed.step)


def heard(replayed: TraceStep) -> Heartbeat:
    """The heartbeat that a step of the overlay is about."""
    overlay, arguments = replayed.before[0], dict(replayed.step.arguments)
    assert isinstance(overlay, Heartbeats)
    way = (arguments["from"], arguments["to"])
    if "late" in arguments:
        return sorted({beat for one, beat in overlay.late if one == way})[
            int(arguments["late"]) - 1
        ]
    return next(beats[0] for one, beats in overlay.air if one == way)


def heartbeats(found: Trace) -> Iterator[Message]:
    """Those of an overlay by messages."""
    flying: dict[Way, list[Message]] = defaultdict(list)
    late: dict[Way, list[Message]] = defaultdict(list)
    for done in found.steps:
        overlay, given = done.after[0], dict(done.step.arguments)
        if not isinstance(overlay, Heartbeats):
            return
        if done.step.action in ("hear", "miss", "delay"):
            way = given["from"], given["to"]
            message = late[way].pop(0) if "late" in given else flying[way].pop(0)
            if done.step.action == "delay":
                late[way].append(message)
            else:
                message.ended, message.fate = done.number, LOST
            if done.step.action == "hear":
                message.fate = TAKEN
        air: dict[Way, tuple[Heartbeat, ...]] = {**dict(overlay.air)}
        for way in sorted({*air, *flying}):
            if len(air.get(way, ())) < len(flying[way]):
                for message in flying.pop(way):
                    message.ended, message.fate = done.number, GONE
            for word in air.get(way, ())[len(flying[way]) :]:
                flying[way].append(Message(*way, word, done.number))
                yield flying[way][-1]
