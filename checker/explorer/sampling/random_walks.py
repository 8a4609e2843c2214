"""Unguided sampling strategies: uniform random walks and swarm testing."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from roamcheck.model.interface import Model

from .sampler import Choices, Sampler

if TYPE_CHECKING:
    from .live_runs import LiveRuns


class LazyWeights(dict[int, float]):
    """The weights of one run, by step. That of a group is drawn when a step of it is first enabled.

    So a run stays the same when a rebuild of the model adds steps that it never meets.
    """

    def __init__(self, groups: Sequence[Hashable], draw: Callable[[], float]) -> None:
        self.groups = groups
        self.draw = draw
        self.by_group: dict[Hashable, float] = {}

    def __missing__(self, step: int) -> float:
        group = self.groups[step]
        if group not in self.by_group:
            self.by_group[group] = self.draw()
        return self.setdefault(step, self.by_group[group])


def on_live_objects(live: LiveRuns, seed: int, is_swarm: bool) -> None:
    """Sample like `swarm`, or else like `uniform`. Raises StopSampling."""

    def weigh(rng: Random) -> LazyWeights:
        return LazyWeights(weight_groups(live.model, rng.choice), partial(swarm_weight, rng))

    seeds = Random(seed)
    while True:
        live.sample(seeds.getrandbits(64), weigh if is_swarm else None)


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
        group_weights = {kind: swarm_weight(rng) for kind in dict.fromkeys(groups)}
        step_weights = [group_weights[group] for group in groups]

        def choose(choices: Choices, step_weights: list[float] = step_weights) -> int:
            weights = [step_weights[step] for step, _ in choices]
            return (
                rng.choices(range(len(choices)), weights)[0]
                if any(weights)
                else rng.randrange(len(choices))
            )

        sampler.sample(choose, initial_state(sampler, rng))


def swarm_weight(rng: Random) -> float:
    """Return 0 for a quarter of the groups. The rest are log-uniform between 1/16 and 16."""
    return 0.0 if rng.random() < 0.25 else 4.0 ** rng.uniform(-2, 2)


def weight_groups(model: Model, choose: Callable[[Sequence[bool]], bool]) -> Sequence[Hashable]:
    """Return, for each step, the group whose weight it shares during one run.

    Scenarios group steps by action. Most runs of a network weight each step separately, which
    makes single links and timers slow or fast; `choose` decides that for each run.
    """
    # Three in four runs of a network weight each step.
    if model.is_scenario or not choose((True, True, True, False)):
        return [step.action for step in model.steps]
    return range(len(model.steps))


def initial_state(sampler: Sampler, rng: Random) -> int:
    """Return the index of a random initial state."""
    return rng.randrange(len(sampler.model.initial_states))
