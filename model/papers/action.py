"""Describe something that happens to a scenario's network, such as a crash or a link failure.

`build.py` compiles each such action into steps of the model.
"""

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
    """One action of the environment, such as a crash.

    `effect` reads `input_slot`, a part of the state. It returns the `Change` to the network, or a
    text that says why the action is disabled.
    """

    action: str
    arguments: Arguments
    input_slot: SlotName
    effect: Callable[[Any], Change | str]
    max_change: Change | None  # all that `effect` might change; None if it is never enabled
    awaited_ends: tuple[Channel, ...] = ()  # link ends that must have detected any disconnect
    deferred_reason: str = ""  # why the action is disabled if its receiver defers it with LATER


def ends_to_await(layout: ScenarioLayout, b: BrokerId, *to: BrokerId) -> tuple[Channel, ...]:
    """Return the link ends for which a move or crash of broker b must wait.

    An end (node, peer) is the node's side of a link. If that link has failed, the node must notice
    it first. The result has (b, v) for every possible neighbour v, and (v, b) for each broker v in
    `to`, which b is about to join.
    """
    return (*((b, v) for v in layout.linkable[b]), *((v, b) for v in to))
