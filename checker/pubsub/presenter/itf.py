"""Tag the sets and maps of the published protocols in ITF exports."""

from __future__ import annotations

from typing import Any

from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.checker.traces.export import itf_value
from roamcheck.checker.traces.trace import Presenter
from roamcheck.model.encoding import MAPS
from roamcheck.model.pubsub.budget import ScenarioBudget
from roamcheck.model.pubsub.overlay import Overlay
from roamcheck.spec.readings import SINCE_TIMESTAMP
from roamcheck.spec.state import Broker, Subscriber

SET_FIELDS = {  # fields that the papers treat as sets, kept as sorted tuples
    (Broker, "neighbours"),
    (Broker, "subscribers"),
    (Broker, "publishers"),
    (Broker, "routing"),
    (Subscriber, "wants"),
    (Subscriber, "asked"),
    (Subscriber, "owed"),
    (Subscriber, "unwanted"),
    (ScenarioBudget, "fired"),
    (ScenarioBudget, "roaming"),
    (Overlay, "tops"),
}  # subclasses inherit their entries
TIMESTAMP_REPLAY_FIELDS = ("histories", "last_timestamp", "timestamp", "since")


def is_field_used(value: object, name: str, config: ScenarioConfig) -> bool:
    """Return False for a field of an optional feature that the configuration does not use."""
    if isinstance(value, Subscriber) and name == "published":
        return bool(config.scenario.publishing_subscribers())
    return name not in TIMESTAMP_REPLAY_FIELDS or config.readings.replay == SINCE_TIMESTAMP


def collection_field(value: object, name: str, presenter: Presenter) -> dict[str, Any] | None:
    """Encode field `name` of `value` in Apalache's Informal Trace Format (ITF) if its tuple
    represents a set or a map; otherwise return None.
    """
    item = getattr(value, name)
    if isinstance(value, Overlay) and name == "links":
        return {"#set": [{"#tup": list(pair)} for pair in item]}
    if any((kind, name) in SET_FIELDS for kind in type(value).__mro__):
        return {"#set": [itf_value(member, presenter) for member in item]}
    if any((kind, name) in MAPS for kind in type(value).__mro__):
        return {
            "#map": [[itf_value(key, presenter), itf_value(part, presenter)] for key, part in item]
        }
    return None
