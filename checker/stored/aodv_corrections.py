"""Recognize traces that were recorded before a bug fix in the AODV router.

A trace of release 0.1.0 (commit c5a61bd) may no longer replay, because some step now reaches
another state. That step is then run again with the old router. If it now reaches the recorded
state, the bug fix explains the difference.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from functools import cache
from typing import Any

from roamcheck.model.interface import Disabled, Model, State, Step, fire
from roamcheck.nodes.interface import NodeState, Sends
from roamcheck.spec.aodv import Router, Rreq

CORRECTION = (
    "an AODV router sends buffered packets as soon as it has a route, and accepts an overtaken"
    " request"
)


class FormerRouter(Router):
    """A router that behaves as before the bug fix, up to the first step that the fix changes."""

    def flush(self, sends: Sends = ()) -> tuple[Router, Sends]:
        return self, sends

    def record_request(self, request: Rreq) -> Router | None:
        router = super().record_request(request)
        return router and replace(router, missed=())


@cache
def former_class(kind: type) -> type:
    """Return `kind`, which may be a user's subclass, with the former behaviour mixed in."""
    return type(kind.__name__, (FormerRouter, kind), {"current_class": kind})


def is_router(value: Any) -> bool:
    return isinstance(value, NodeState) and isinstance(value.node, Router)


def convert_routers(state: State, new_class: Callable[[Any], type]) -> State:
    """Return the state with each router copied into the class `new_class(type(router))`."""

    def convert(value: Any) -> NodeState:
        # Routers are frozen, so the fields are copied without calling the constructor.
        router: Any = object.__new__(new_class(type(value.node)))
        for item in fields(value.node):
            object.__setattr__(router, item.name, getattr(value.node, item.name))
        converted: NodeState = replace(value, node=router)
        return converted

    return tuple(convert(value) if is_router(value) else value for value in state)


def former_aodv_state(model: Model, step: Step, before: State) -> State | None:
    """Return the state that the step reached before the bug fix.

    Return None if the state has no routers, or the step fails with the old behaviour.
    """
    if not any(map(is_router, before)):
        return None
    try:
        after = fire(model, step, convert_routers(before, former_class))
    except Exception:  # a user's subclass may depend on the corrected behaviour
        return None
    if isinstance(after, Disabled):
        return None
    # Restore the real classes, so that the state can be compared with the stored digest.
    return convert_routers(after, lambda kind: getattr(kind, "current_class", kind))
