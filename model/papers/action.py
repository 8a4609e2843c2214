"""An action of a scenario's environment, described as a `Change` of its network."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from roamcheck.model.compiler.layout import Channel, SlotName
from roamcheck.model.compiler.steps import Arguments
from roamcheck.model.network import Change
from roamcheck.spec.messages import BrokerId

from .layout import ScenarioLayout


@dataclass(frozen=True, slots=True)
class ScenarioAction:
    """An action whose `effect` maps the value of one slot to a Change, or to why it is disabled."""

    action: str
    arguments: Arguments
    input_slot: SlotName
    effect: Callable[[Any], Change | str]
    max_change: Change | None  # covers every possible effect; None: it is never enabled
    awaited_ends: tuple[Channel, ...] = ()  # link ends that must have detected any disconnect
    deferred_reason: str = ""  # the unmet condition if a receiver returns LATER


def ends_to_await(layout: ScenarioLayout, b: BrokerId, *to: BrokerId) -> tuple[Channel, ...]:
    """Return the link ends that must have detected any disconnect before b moves or crashes.

    An end is (node, peer). They are broker b's end of each link that it can have, and the far end
    of its link to each broker in `to`, which it is about to join.
    """
    return (*((b, v) for v in layout.linkable[b]), *((v, b) for v in to))
