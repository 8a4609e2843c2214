"""Re-execute a step with the AODV router of c5a61bd, to recognize that release's traces."""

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
    """The former behaviour, in the first step of an execution where it makes a difference."""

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
    """Return the state with each router copied to the class that `new_class` gives for its own."""

    def convert(value: Any) -> NodeState:
        # Routers are frozen, so the fields are copied without calling the constructor.
        router: Any = object.__new__(new_class(type(value.node)))
        for item in fields(value.node):
            object.__setattr__(router, item.name, getattr(value.node, item.name))
        converted: NodeState = replace(value, node=router)
        return converted

    return tuple(convert(value) if is_router(value) else value for value in state)


def former_aodv_state(model: Model, step: Step, before: State) -> State | None:
    """Return the state that the step used to reach, or None if the correction cannot apply.

    The step is fired again with routers that behave as before a bug fix, to recognize old traces.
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
