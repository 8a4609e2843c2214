"""The scenario format: who is there, what moves, what the explorer is free to do, and under which
assumptions.

`parse_scenario` reads TOML and `to_toml` writes it; `as_data` and `from_data` are the same tables
as JSON.
"""

from .data import (
    ASSUMPTIONS,
    FORMAT,
    JSON,
    MESSAGE_KINDS,
    MOVES,
    WORLDS,
    Assumptions,
    Event,
    Expectation,
    Expected,
    Free,
    Heartbeats,
    Move,
    Publisher,
    Scenario,
    ScenarioError,
    Subscriber,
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
    "Event",
    "Expectation",
    "Expected",
    "Free",
    "Heartbeats",
    "Move",
    "Publisher",
    "Scenario",
    "ScenarioError",
    "Subscriber",
    "as_data",
    "assumed_values",
    "from_data",
    "parse_scenario",
    "to_toml",
    "warnings",
]
