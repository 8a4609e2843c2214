"""Where a search with `first` ends, for every engine."""

from __future__ import annotations

from collections.abc import Container

from roamcheck.model.interface import Model, PropertyKind


def is_outcome_decided(model: Model, traced: Container[str]) -> bool:
    """Return whether traces for the named properties decide if the whole check passes.

    One violation of a required property does. Witnesses of reachability do only when no required
    property is left.
    """
    required = [prop for prop in model.properties if prop.required]
    kinds = [prop.kind for prop in required if prop.name in traced]
    is_violated = any(kind is not PropertyKind.REACHABILITY for kind in kinds)
    return is_violated or 0 < len(kinds) == len(required)
