"""Resolve what the user named as the protocol: `--protocol`, `--set`, `--readings` and `--reading`.

Every command and function that takes one of these options calls `resolve_protocol`, so each option
means the same everywhere.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from roamcheck.checker.stored import removed_mechanisms
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, Protocol
from roamcheck.spec.readings import (
    NAMED_SETS,
    PRINTED,
    Readings,
    check_reading,
    named_set,
    require_applicable,
)

lazy from .variants.parameters import offered, require_offered
lazy from .variants.variant import ProtocolChoice, Variant, split


@dataclass(frozen=True, slots=True)
class ResolvedProtocol:
    """A protocol whose file is loaded, and whose parameters and readings have their values."""

    base: str  # the name of a bundled protocol, which `variant` may modify
    variant: Variant | None
    readings: Readings

    @property
    def choice(self) -> str | Variant:
        """The value for a `protocol=` keyword. It includes the parameters, but no readings."""
        return self.variant or self.base

    @property
    def definition(self) -> Protocol:
        """The protocol's handlers, classes and traits, with all that its variant adds."""
        return KNOWN_PROTOCOLS[self.base] if self.variant is None else self.variant.definition


def resolve_protocol(
    protocol: ProtocolChoice,
    params: Mapping[str, object] | None = None,
    readings: str | None = None,
    reading: Mapping[str, str] | None = None,
    *,
    has_heartbeats: bool = False,
    scenario_readings: Mapping[str, str] = frozendict(),
) -> ResolvedProtocol:
    """Return the protocol with its parameters and readings. Raises RoamcheckError.

    `params` are the arguments of the function in a variant's file. A `ParamText` among them is
    parsed, and any other value is passed as it is. `readings` names a set of readings, which
    replaces `scenario_readings`, and `reading` overrides single values.
    """
    is_bundled = isinstance(protocol, str) and protocol in KNOWN_PROTOCOLS and not params
    base, variant = (str(protocol), None) if is_bundled else split(protocol, params or {})
    if not isinstance(reading or {}, Mapping):
        raise UsageError(
            f"reading takes {{name: value}}, got {reading!r}; a named set goes into readings"
        )
    if readings is not None and not isinstance(readings, str):
        raise UsageError(
            f"readings takes the name of a set ({', '.join(NAMED_SETS)}); single values go into"
            " reading"
        )
    if readings is not None and readings not in NAMED_SETS:
        choices = ", ".join(NAMED_SETS)
        raise UsageError(f"unknown set of readings {readings!r}; choose from {choices}")
    resolved = ResolvedProtocol(base, variant, PRINTED)
    own, removed = removed_mechanisms.split(dict(scenario_readings) if readings is None else {})
    # Later entries win: the protocol's published choices, the scenario, then single options.
    overrides = {**resolved.definition.printed(), **own, **(reading or {})}
    values = PRINTED if readings is None else named_set(readings, has_heartbeats)
    try:
        for key, value in (reading or {}).items():
            check_reading(key, value)
        values = replace(values.with_values(overrides), removed=removed)
        require_applicable(base, values, has_heartbeats)
    except ValueError as error:
        raise UsageError(str(error)) from None
    if variant is not None and values.custody == "on":
        variant.require_no_own_returns()
    return replace(resolved, readings=values)


def resolve_each(
    protocols: Sequence[ProtocolChoice], *grid: Mapping[str, object]
) -> list[ResolvedProtocol]:
    """Return each protocol with each set of values in `grid`, as far as it has those parameters.

    So a protocol without any is returned once, as a baseline. Raises UsageError for a parameter
    that no protocol has.
    """
    known = [offered(each) if any(grid) else [] for each in protocols]
    require_offered(grid[0], [name for names in known for name in names])
    resolved = []
    for protocol, names in zip(protocols, known, strict=True):
        points = ({key: point[key] for key in point if key in names} for point in grid)
        distinct = {repr(point): point for point in points}  # 1 and True are equal, but differ
        resolved += [resolve_protocol(protocol, point) for point in distinct.values()]
    return resolved
