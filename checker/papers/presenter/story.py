"""Summarize a counterexample in a few sentences, which are printed before its steps.

Most steps only deliver a message, and they hide the few that a reader needs first: moves,
publications and faults. The summary, or *story*, lists only those steps in order, and then the
violation.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from roamcheck.checker.counterexamples.traces.story import MoveSentence, paragraph
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.model.papers.overlay import Overlay
from roamcheck.spec.messages import BrokerId
from roamcheck.spec.state import Publisher, Subscriber

from .explanations import explain_violation
from .scenario import MOVES

FAULTS = ("lose", "miss", "delay", "repeat")  # by action


def story(trace: Trace, config: ScenarioConfig) -> list[str]:
    """Return a paragraph on the moves, if there are any, and one on what goes wrong."""
    if trace.violation is None or trace.is_witness:
        return []
    moves = paragraph(move_sentences(trace))
    explanation = explain_violation(trace, trace.system.presenter.messages(trace), config)
    # Keep only the first line of an exception's text. The rest is printed after the steps.
    detail, _, _ = explanation.detail.partition("\n")
    failure = f"{explanation.sentence} {detail}".rstrip()
    return [moves, failure] if moves else [failure]


def move_sentences(trace: Trace) -> Iterator[MoveSentence]:
    """Yield a sentence for each move, publication or fault.

    A client's departure and arrival share a sentence, unless another such step lies between them.
    """
    steps = [step for step in trace.steps if step.action in (*MOVES, *FAULTS)]
    while steps:
        step = steps.pop(0)
        if steps and (text := client_move(step, steps[0])):
            arrival = steps.pop(0)
            yield MoveSentence(f"{role(step)} {text}", step.action, step.number, arrival.number)
            continue
        text = f"{role(step)} {with_place(step)}".lstrip()
        text = re.sub("^the ", "The ", text)  # a name keeps its case
        yield MoveSentence(text, step.action, step.number, step.number)


def client_move(departure: TraceStep, arrival: TraceStep) -> str | None:
    """Return one sentence for a client's detach and attach, or None for any other pair of steps."""
    client = acting_client(departure)
    if client is None or (departure.action, arrival.action) != ("detach", "attach"):
        return None
    if (arriving := acting_client(arrival)) is None or arriving.me != client.me:
        return None
    target = arrival.arguments["to"]
    if target == client.broker:
        return f"{client.me} leaves {target} and returns"
    return f"{client.me} moves from {client.broker} to {target}"


def with_place(step: TraceStep) -> str:
    """Return a step's headline, extended by where the acting node was, such as "at b1"."""
    text = step.presenter.headline(step)
    if step.action == "migrate":
        overlay = step.before[0]
        assert isinstance(overlay, Overlay)
        broker = BrokerId(step.arguments["broker"])
        # Name the old parent, unless the broker has already lost it.
        if (parent := overlay.follows(broker)) is not None:
            return f"{broker} migrates from {parent} to {step.arguments['to']}"
    client = acting_client(step)
    if client is None or not client.attached or step.action == "attach":
        return text
    return f"{text} {'from' if step.action == 'detach' else 'at'} {client.broker}"


def role(step: TraceStep) -> str:
    """Return the word for the node that makes a move, or "" if no node makes it."""
    if (client := acting_client(step)) is not None:
        return "Subscriber" if isinstance(client, Subscriber) else "Publisher"
    return "Broker" if "broker" in step.arguments else ""


def acting_client(step: TraceStep) -> Subscriber | Publisher | None:
    """Return the state, before the step, of the client that acts in it, or None."""
    name = step.arguments.get("subscriber") or step.arguments.get("publisher")
    clients = (value for value in step.before if isinstance(value, Subscriber | Publisher))
    return next((client for client in clients if client.me == name), None)
