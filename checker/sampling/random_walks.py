"""Two unguided strategies: steps drawn alike, and swarms, in
which each run has likings of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from random import Random

from roamcheck.model.interface import Model

from .sampler import Choices, Sampler


def uniform(sampler: Sampler, seed: int) -> None:
    """Every enabled step is as likely as every other.  Raises Enough."""
    draw = Random(seed)
    while True:
        sampler.sample(lambda choices: draw.randrange(len(choices)), initial_state(sampler, draw))


def swarm(sampler: Sampler, seed: int) -> None:
    """Each run draws how much it likes each kind of step, and which kinds it puts off until nothing
    else is enabled.  Raises Enough.

    After Groce et al., "Swarm Testing", ISSTA 2012: a fault may need that something does not
    happen, or not soon.
    """
    draw = Random(seed)
    while True:
        groups = weight_groups(sampler.model, draw.choice)
        liking = {
            kind: 0.0 if draw.random() < 0.25 else 4.0 ** draw.uniform(-2, 2)
            for kind in dict.fromkeys(groups)
        }
        by_step = [liking[group] for group in groups]

        def choose(choices: Choices, by_step: list[float] = by_step) -> int:
            weights = [by_step[step] for step, _ in choices]
            return (
                draw.choices(range(len(choices)), weights)[0]
                if any(weights)
                else draw.randrange(len(choices))
            )

        sampler.sample(choose, initial_state(sampler, draw))


def weight_groups(model: Model, choose: Callable[[Sequence[bool]], bool]) -> Sequence[Hashable]:
    """Return, for each step, the group whose weight it shares during one run.

    Scenarios group steps by action. Most runs of a network weight each step separately, which
    makes single links and timers slow or fast; `choose` decides that for each run.
    """
    if model.declares_quiescence or not choose((True, True, True, False)):
        return [step.action for step in model.steps]
    return range(len(model.steps))


def initial_state(sampler: Sampler, draw: Random) -> int:
    """One of the model's initial states."""
    return draw.randrange(len(sampler.model.initial_states))
