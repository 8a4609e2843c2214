"""Convert a network's settings to JSON, for results, traces and logs.

A setting may be infinite or have tuples as keys, and JSON allows neither.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from roamcheck.model.compiler.budget import key_label
from roamcheck.model.network import ALL

LOG_MANIFEST = "network.json"


def stored_losses(losses: float | Mapping[Any, float]) -> dict[str, object]:
    """Return the entry for a loss budget in a trace's header or a log manifest."""
    if isinstance(losses, Mapping):
        return {"keyed_losses": json_value([*losses.items()])}
    return {"losses": json_value(losses)}


def json_setting(name: str, value: object) -> object:
    """Return the value of a `Network` keyword as JSON data."""
    if isinstance(value, Mapping):
        value = {key_label(name, key): count for key, count in value.items()}
    return json_value(value)


def json_value(value: object) -> Any:
    """Return a setting as JSON data. The unlimited budget ALL becomes the string "ALL"."""
    if isinstance(value, Mapping):
        return {str(key): json_value(part) for key, part in value.items()}
    if isinstance(value, tuple | list):
        return [*map(json_value, value)]
    if not isinstance(value, str | int | float | None):
        return str(value)
    return "ALL" if value == ALL else value
