"""Describe, for a trace, what each `choose` call in a handler picked, and among which options."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.step_calls import handler_calls, sent_by, time_of
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.checker.counterexamples.wording.paths import excerpt
from roamcheck.checker.counterexamples.wording.readable import ReadablePrinter
from roamcheck.model.classes.calls import NodeFailure
from roamcheck.model.classes.choices import Choice, choices_before_failure, choices_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.compiler.channels import payload
from roamcheck.nodes.class_node import has_handler
from roamcheck.nodes.outcomes import HandlerCall

MAX_OPTIONS = 6  # the most options that are listed for one choice


def step_choices(step: TraceStep) -> Iterator[SlotChange]:
    before = step.presenter.nodes(step.model, step.before)
    if step.error is not None:
        if isinstance(step.error, NodeFailure) and isinstance(
            call := step.error.source, HandlerCall
        ):
            node = before.get(call.name)
            if isinstance(node, MergedSnapshot) and call.event != "__init__":
                yield from describe(node, choices_before_failure(node, step.error))
        return
    for name, node in step.presenter.nodes(step.model, step.after).items():
        if not isinstance(node, MergedSnapshot) or node.has_failed:
            continue
        calls = handler_calls(step, node)
        if any(who == name and event == "restart" for who, event, _ in step.events):
            yield from start_choices(node, sent_by(step, name), step.after)
        elif calls:
            start = before[name].variants[0]
            yield from describe(node, choices_between(start, calls, node, sent_by(step, name)))


def initial_choices(trace: Trace) -> Iterator[SlotChange]:
    state = trace.vectors[0]
    queues = LinkSlots.of(trace.model).queues(state)
    for name, node in trace.system.presenter.nodes(trace.model, state).items():
        if isinstance(node, MergedSnapshot):
            sent = [
                (v, payload(m)) for (u, v, _), items in queues.items() if u == name for m in items
            ]
            yield from start_choices(node, sent, state)


def start_choices(node: MergedSnapshot, sent: Sequence[Any], slots: Any) -> Iterator[SlotChange]:
    """Yield the choices that a node's `start` handler made before the trace's first state."""
    if not has_handler(node.kind, "start"):
        return
    # Find the state before `start`. If `start` only sends messages, that is the present state.
    state = node.variants[0]
    origin = state.derivation
    if origin is not None and origin.call.event == "start" and origin.previous is not None:
        state = origin.previous
    elif origin is None or origin.previous is not None:
        return
    call = HandlerCall(node.name, "start", time=time_of(node, slots))
    yield from describe(node, choices_between(state, [call], node, sent))


def describe(node: MergedSnapshot, choices: Sequence[Choice]) -> Iterator[SlotChange]:
    references = node.variants[0].definition.references

    def text(form: Any) -> str:
        return excerpt(ReadablePrinter(form, references).format(form[0]))

    for chosen, options in choices:
        among = ", ".join(map(text, options[:MAX_OPTIONS]))
        if len(options) > MAX_OPTIONS:
            among += f", … ({len(options):,} options)"
        yield SlotChange(node.name, f"chooses {text(options[chosen])} among {among}")
