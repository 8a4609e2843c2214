"""Add a field to a released dataclass without invalidating the traces that contain it."""

from __future__ import annotations

from dataclasses import Field, fields
from typing import Any

# Field metadata. `omit_if_empty` alone affects only scenario traces: released network traces
# include such fields.
ADDED = {"omit_if_empty": True, "added": True}


def stored_fields(value: Any) -> list[Field[Any]]:
    """Return a dataclass instance's fields, except the `ADDED` ones that are empty."""
    return [item for item in fields(value) if item.metadata != ADDED or getattr(value, item.name)]
