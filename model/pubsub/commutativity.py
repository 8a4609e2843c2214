"""Which steps commute on a slot that both write: claims on the budget that
have nothing to do with each other, and debts.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from roamcheck.model.compiler.hints import StepKey
from roamcheck.model.interface import Slot, Step
from roamcheck.spec.messages import BrokerId, SubscriberId

from .overlay import Overlay
from .world import World


def unordered(w: World, slot: Slot, one: Step, other: Step) -> bool:
    """Model.unordered for the steps of a world."""
    if slot == w.budget:
        claims = [step.cost[1] for step in (one, other) if step.cost is not None]
        return len(claims) == 2 and claims[0].apart_from(claims[1])  # type: ignore[attr-defined]
    if slot not in w.subscriber.values():
        return False
    debts = owes_only(w, slot, one) or owes_only(w, slot, other)
    return debts and only_appends(slot, one) and only_appends(slot, other)


def only_appends(slot: Slot, step: Step) -> bool:
    """The step touches the slot in no other way than by appending to it."""
    touches = step.footprint
    return slot in touches.appends and slot not in (*touches.reads, touches.takes)


def owes_only(w: World, slot: Slot, step: Step) -> bool:
    """Where the step appends to a subscriber's slot, it appends debts: it hands over a
    publisher's event where that subscriber can never be.
    """
    given = dict(step.arguments)
    if step.action == "publish":
        brokers = w.places(given["publisher"])
    elif step.action == "deliver" and given["from"] in w.publisher:
        brokers = (BrokerId(given["to"]),)
    else:
        return False
    return not w.instant or all(
        w.subscriber.get(SubscriberId(client)) != slot for b in brokers for client in w.visitors[b]
    )


def narrows(w: World, steps: tuple[Step, ...]) -> dict[StepKey, tuple[Slot, Callable[[Any], Any]]]:
    """A broker that knows its neighbours sends to nobody else when it reacts."""
    found: dict[StepKey, tuple[Slot, Callable[[Any], Any]]] = {}
    for step in steps if not w.apart else ():
        if step.action in ("deliver", "return") and (b := dict(step.arguments)["to"]) in w.broker:
            found[step.action, step.arguments] = w.overlay, partial(reach, w, BrokerId(b))
    return found


def reach(w: World, b: BrokerId, overlay: Overlay) -> frozenset[Slot]:
    """All slots but those that lead from b to a broker that is no neighbour."""
    neighbours = overlay.neighbours(b)
    cut_off = {w.channel[b, n] for n in w.linkable[b] if n not in neighbours}
    return frozenset(range(len(w.names))) - cut_off
