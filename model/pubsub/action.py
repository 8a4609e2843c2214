"""Something that may happen in a scenario, as a change of its network."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from roamcheck.model.compiler.layout import Channel, SlotName
from roamcheck.model.network import Change
from roamcheck.spec.messages import BrokerId

from .world import World

Arguments = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Happening:
    """Something that may happen.  `happens` makes a change of the slot that it asks, or says why
    not.
    """

    action: str
    arguments: Arguments
    asks: SlotName
    happens: Callable[[Any], Change | str]
    ever: Change | None  # all that it may ever change; None: it can never happen
    waits: tuple[Channel, ...] = ()  # ends of links that have noticed before that these have fallen
    later: str = ""  # why not, where a node does not take what it is told


def settled(w: World, b: BrokerId, *to: BrokerId) -> tuple[Channel, ...]:
    """What b, and whoever it joins, has noticed before b moves or crashes."""
    return (*((b, v) for v in w.linkable[b]), *((v, b) for v in to))
