"""Read and write scenarios.

A scenario lists brokers, clients, their moves, limits on faults, and assumptions about links.
`parse_scenario` reads TOML and `to_toml` writes it. `from_data` and `as_data` do the same for JSON
data.
"""

from .data import (
    ASSUMPTIONS,
    FORMAT,
    JSON,
    MESSAGE_KINDS,
    MOVES,
    WORLDS,
    Assumptions,
    Expectation,
    Expected,
    Free,
    Heartbeats,
    Scenario,
    ScenarioError,
    ScenarioEvent,
    ScenarioMove,
    ScenarioPublisher,
    ScenarioSubscriber,
)
from .parser import from_data, parse_scenario
from .serializer import as_data, assumed_values, to_toml
from .validation import warnings

__all__ = [
    "ASSUMPTIONS",
    "FORMAT",
    "JSON",
    "MESSAGE_KINDS",
    "MOVES",
    "WORLDS",
    "Assumptions",
    "Expectation",
    "Expected",
    "Free",
    "Heartbeats",
    "Scenario",
    "ScenarioError",
    "ScenarioEvent",
    "ScenarioMove",
    "ScenarioPublisher",
    "ScenarioSubscriber",
    "as_data",
    "assumed_values",
    "from_data",
    "parse_scenario",
    "to_toml",
    "warnings",
]
