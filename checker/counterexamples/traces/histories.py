"""Find a model's `History` nodes, which monitor the calls and returns of clients.

A trace shows a table of calls (`call_tables.py`) in place of such a node's state.
"""

from __future__ import annotations

from roamcheck.model.compiler.network_layout import is_history
from roamcheck.model.interface import Model
from roamcheck.nodes.interface import NodeState


def history_slots(model: Model) -> dict[str, int]:
    """Return the slot of each node that is a `History` in all initial states, by its name."""
    return {
        spec.name: slot
        for slot, spec in enumerate(model.layout.slots)
        if model.initial_states and all(holds_history(s[slot]) for s in model.initial_states)
    }


def holds_history(value: object) -> bool:
    return isinstance(value, NodeState) and is_history(value.node)
