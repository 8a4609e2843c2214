"""The initial states of a distributed search, which the driver selects and checks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from roamcheck.model.interface import Model, PropertyKind, State

from .blocks import Block, encode_block
from .expander import Expander

Location = tuple[int, int, int]  # of a violation: depth, label, and order among a state's checks


def admitted_indices(model: Model) -> list[int]:
    """Return the indices of the distinct initial states that satisfy the state constraint."""
    first: dict[State, int] = {}
    for index, state in enumerate(model.initial_states):
        first.setdefault(state, index)
    return [index for state, index in first.items() if model.satisfies_constraints(state)]


def initial_violations(model: Model, states: Sequence[State]) -> Iterator[tuple[int, Location]]:
    """Yield the index of each property that one of `states` violates, and the first location."""
    kinds = [kinds_checked_on_discovery(model, state) for state in states]
    for index, prop in enumerate(model.properties):
        for label, state in enumerate(states):
            results = (p.check(tuple(state[slot] for slot in p.reads)) for p in prop.predicates)
            if prop.kind in kinds[label] and any(result is not None for result in results):
                yield index, (0, label, index)
                break


def kinds_checked_on_discovery(model: Model, state: State) -> list[PropertyKind]:
    if not model.declares_quiescence:
        return [PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY]
    kinds = [PropertyKind.EVERY_STATE]
    if model.quiescent(state):
        kinds.append(PropertyKind.QUIESCENT)
        if model.spent(tuple(state[slot] for slot in model.budget)):
            kinds.append(PropertyKind.RUN)
    return kinds


def initial_block(expander: Expander, states: Sequence[State], shared_counts: list[int]) -> Block:
    """Pack the states, labelled by their position."""
    tables = expander.tables
    ids = [tables.row(state) for state in states]
    rows = np.array(ids, expander.search.row_type()).reshape(len(states), len(shared_counts))
    fingerprints = np.bitwise_xor.reduce(tables.key.array[rows, 0], axis=1)
    labels, flags = np.arange(len(rows), dtype=np.uint64), np.empty(0, np.uint8)
    return encode_block(rows, fingerprints, labels, flags, shared_counts, expander.value_ids)
