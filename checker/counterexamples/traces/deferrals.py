"""Find the messages that a node defers. A deferral is no step, so a trace does not record it."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.steps import deferral
from roamcheck.model.interface import State, fire, footprint_in_state

from .trace import TraceStep


def deferred_messages(step: TraceStep, state: State) -> list[tuple[str, str, Any]]:
    """Return (sender, receiver, message) for each delivery in `state` that returns LATER."""
    found = []
    for each in step.model.steps:
        if each.action == "deliver" and each.serves is not None and state[each.serves]:
            u, v = (dict(each.arguments)[end] for end in ("from", "to"))
            with suppress(Exception):  # a step outside the trace may raise, or need another build
                if fire(step.model, each, state) == deferral(v, "receive", frozenset()):
                    # An unordered channel has a step for each message. Others deliver their head.
                    picked = getattr(footprint_in_state(step.model, each, state), "message", None)
                    channel: Any = state[each.serves]
                    found.append((u, v, payload(picked or channel[0])))
    return found
