"""Save and load what a search has found out about a model (`Learned`).

An example is how many outcomes an action can have. The stored form maps phrases to numbers. A
checkpoint stores the whole mapping, under the name "branch limits". A trace stores only the part
`runtime_settings`, under the historical name "clocks".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from roamcheck.nodes.learned import NOTHING_LEARNED, Learned, SettingKey

# The stored key for each field of `Learned`. A field with its default value is omitted, so a flag
# is true if its key is present.
KEYS = {
    "distinct_messages": "distinct messages on an unordered channel",
    "parallel_connections": "live connections between two nodes",
    "connection_numbers": "connections between two nodes",
    "has_dialling": "nodes that open or close links",
    "has_resets": "moves that reset a node",
    "has_unretrieved_exceptions": "unretrieved exceptions",
    "properties_change_arguments": "properties that change their arguments",
    "properties_read_dict_order": "properties that may read dict order",
    "explicit_duplicates": "explicit duplicates",
    "persistent_messages": "persistent messages",
    "may_widen": "durations may be widened",
    "longest_duration": "microseconds in the longest duration",
    "horizon": "ticks that a long timer counts",
    "stays_exact": "durations are not widened",
}
# A set is stored as one key per member. These are each field's key prefix and member type.
SETS: dict[str, tuple[str, type]] = {
    "changing_classes": ("changes of class by ", str),
    "gained_handlers": ("changes of class that add ", str),
    "ordered_classes": ("dict order of ", str),
    "whole_value_properties": ("whole values for the symmetry of ", str),
    "durations": ("the tick divides ", int),
    "tick_bounds": ("the widened tick is at most ", int),
}
CLOCK = "clock of "


def as_branch_limits(learned: Learned) -> dict[str, int]:
    limits = dict(learned.outcomes)
    for name, key in KEYS.items():
        if (value := getattr(learned, name)) != getattr(NOTHING_LEARNED, name):
            limits[key] = int(value)
    for name, (prefix, _) in SETS.items():
        limits |= {f"{prefix}{member}": 1 for member in sorted(getattr(learned, name))}
    settings = learned.runtime_settings.items()
    return limits | dict(sorted((f"{CLOCK}{node}: {name}", n) for (node, name), n in settings))


def from_branch_limits(limits: Mapping[str, int]) -> Learned:
    """Invert `as_branch_limits`. A key that is not otherwise known is the name of an action."""
    rest = {key: limit for key, limit in limits.items() if not key.startswith(CLOCK)}
    facts: dict[str, Any] = {}
    for name, key in KEYS.items():
        if key in rest:
            facts[name] = type(getattr(NOTHING_LEARNED, name))(rest.pop(key))
    for name, (prefix, kind) in SETS.items():
        keys = [key for key in rest if key.startswith(prefix)]
        facts[name] = frozenset(kind(key.removeprefix(prefix)) for key in keys)
        rest = {key: limit for key, limit in rest.items() if key not in keys}
    return Learned(outcomes=rest, runtime_settings=read_settings(limits), **facts)


def read_settings(limits: Mapping[str, int]) -> dict[SettingKey, int]:
    settings = {}
    for key, limit in limits.items():
        node, _, setting = key.removeprefix(CLOCK).rpartition(": ")
        if key.startswith(CLOCK):
            settings[cast(SettingKey, (node, setting))] = max(limit, 1)
    return settings
