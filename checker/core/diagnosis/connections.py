"""Recognize a network in which TCP connections pile up, so that no search of it can end."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.model.interface import Disabled, Model, Step, fire
from roamcheck.nodes.errors import RoamcheckError

from .cycles import MAX_CONNECTIONS, connection_steps
from .parts import Parts

ROUNDS = 4 * MAX_CONNECTIONS  # a reconnect may take several rounds of the steps
MAX_TRIED_STEPS = 20_000  # of all runs together


def piles_up_connections(system: NetworkSystem) -> bool:
    """Return whether a node can have more than `MAX_CONNECTIONS` TCP connections to one peer.

    It may notice their ends in any order, so the model then has millions of states, if it is finite
    at all. False proves nothing, since only a few runs are tried.
    """
    try:
        return replace(system, merges_dicts=False).with_model(_has_piling_run)
    except RoamcheckError, MemoryError:  # the search itself reports an error in the model
        return False


def _has_piling_run(model: Model) -> bool:
    """Try a run of the link moves alone, and for each node a run that neglects its connections."""
    runs = [[step for step in model.steps if step.action == "walk"]]
    for neglected in map(set, connection_steps(model)):
        runs.append([step for index, step in enumerate(model.steps) if index not in neglected])
    affordable = 1 + MAX_TRIED_STEPS // (ROUNDS * max(1, len(model.steps)))
    return any(_piles_up(model, steps) for steps in runs[: 1 + affordable])


def _piles_up(model: Model, steps: Sequence[Step]) -> bool:
    """Fire `steps` round-robin, and return whether that makes too many connections."""
    parts = Parts(model)
    state = model.initial_states[0]
    for _ in range(ROUNDS):
        before = state
        for step in steps:
            after = fire(model, step, state)
            if not isinstance(after, Disabled) and model.satisfies_constraints(after):
                state = after
        if parts.most_connections(state) > MAX_CONNECTIONS:
            return True
        if state == before:
            break
    return False
