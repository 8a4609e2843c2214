"""Summarize the moves of a long counterexample in a few sentences.

Most steps only deliver a message, and they hide the few that a reader needs: moves, publications
and faults.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.spec.state import Publisher, Subscriber
lazy from roamcheck.checker.counterexamples.traces.story import MoveSentence

from .scenario import MOVES

FAULTS = ("lose", "miss", "delay", "repeat")  # by action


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
        text = f"{role(step)} {step.presenter.headline(step)}".lstrip()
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
