"""A trace shows only changes. A state in full also has queues, counters and connections."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from roamcheck.checker.core.traces.elapsed import Microseconds
from roamcheck.model.compiler import channels
from roamcheck.model.compiler.channels import Ended, Opening, Timed

from .fault_text import (
    format_due,
)


def format_ticks(earliest: int, latest: int) -> str:
    if isinstance(latest, Microseconds):
        return format_due(earliest, latest)
    span = f"{earliest}–{latest}" if earliest < latest else str(latest)
    return f"due in {span} {'tick' if latest == 1 else 'ticks'}"


def format_queued(item: Any, show: Callable[[Any], str]) -> str:
    """Format a message of a queue in full, with its counters."""
    if isinstance(item, Timed):
        return f"{show(item.item)} ({format_ticks(item.earliest, item.latest)})"
    return show(item)


def format_fault_slot(label: str, value: Any, connection_text: Callable[[int], str]) -> str | None:
    """Format the budget of partitions, or a fault's flag; None for any other slot."""
    kind = label.partition(" ")[0]
    if kind == "(partitions)":
        # The counter is followed by the causes of the current partitions.
        return f"remaining: {value[0]}".replace("inf", "ALL")
    # What remains are the flags of one direction, labelled "live a→b" or "blocked a→b".
    if "→" not in label or isinstance(value, tuple):
        return None
    if kind == "live":
        return "no connection" if value is None else connection_text(value)
    return str(bool(value)) if kind == "blocked" else None


def format_connection(item: Ended | channels.End | Opening, show: Callable[[Any], str]) -> str:
    """Format what a slot says about a tcp connection, other than its number."""
    if isinstance(item, Ended):
        unread = ", ".join(format_queued(message, show) for message in item.messages)
        return unread or "nothing left to read"
    if isinstance(item, Opening):
        return f"`{'opened' if item.is_dialler else 'link_up'}` is pending"
    return "ended" if item.peer_number is None else "live"
