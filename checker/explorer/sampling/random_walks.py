"""Unguided sampling strategies: uniform random walks and swarm testing."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from random import Random

from roamcheck.model.interface import Model

from .sampler import Choices, Sampler


def uniform(sampler: Sampler, seed: int) -> None:
    """Sample runs that choose uniformly among the enabled steps. Raises StopSampling."""
    rng = Random(seed)
    while True:
        sampler.sample(lambda choices: rng.randrange(len(choices)), initial_state(sampler, rng))


def swarm(sampler: Sampler, seed: int) -> None:
    """Sample runs that each use their own random step weights. Raises StopSampling.

    A step of weight 0 is taken only when nothing else is enabled, because some bugs need an event
    to be late or absent (Groce et al., "Swarm Testing", ISSTA 2012).
    """
    rng = Random(seed)
    while True:
        groups = weight_groups(sampler.model, rng.choice)
        # A quarter of the groups get weight 0. The rest are log-uniform between 1/16 and 16.
        group_weights = {
            kind: 0.0 if rng.random() < 0.25 else 4.0 ** rng.uniform(-2, 2)
            for kind in dict.fromkeys(groups)
        }
        step_weights = [group_weights[group] for group in groups]

        def choose(choices: Choices, step_weights: list[float] = step_weights) -> int:
            weights = [step_weights[step] for step, _ in choices]
            return (
                rng.choices(range(len(choices)), weights)[0]
                if any(weights)
                else rng.randrange(len(choices))
            )

        sampler.sample(choose, initial_state(sampler, rng))


def weight_groups(model: Model, choose: Callable[[Sequence[bool]], bool]) -> Sequence[Hashable]:
    """Return, for each step, the group whose weight it shares during one run.

    Scenarios group steps by action. Most runs of a network weight each step separately, which
    makes single links and timers slow or fast; `choose` decides that for each run.
    """
    # Only scenarios declare quiescence. Three in four runs of a network weight each step.
    if model.declares_quiescence or not choose((True, True, True, False)):
        return [step.action for step in model.steps]
    return range(len(model.steps))


def initial_state(sampler: Sampler, rng: Random) -> int:
    """Return the index of a random initial state."""
    return rng.randrange(len(sampler.model.initial_states))
