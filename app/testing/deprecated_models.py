"""Support the pytest fixture's deprecated `.model(...)`, which checks a hand-written model.

Such a model has steps of an old form: functions `react(head, values)` that return an `Effect` or
`Disabled`. This module adapts those steps to the current interface.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import T
from roamcheck.model import interface
from roamcheck.model.interface import Disabled, Footprint, Model, Step, StepContext, fire
from roamcheck.model.network import Network
from roamcheck.model.support.deprecated import Effect, SelectedFootprint
from roamcheck.nodes.calls.answers import require_hashable
from roamcheck.nodes.errors import ModelError


@dataclass(frozen=True, kw_only=True, repr=False)
class ModelSystem(NetworkSystem):
    """A checkable system that wraps a hand-written `Model`, and has no nodes."""

    model: Model

    def builder(self) -> NetworkBuilder:
        return GivenModel(self, self.model)

    def heading(self) -> list[str]:
        return [self.name]

    def declared_name(self, name: str) -> str:
        return str(name)  # a hand-written model has no property functions to compare with

    def is_required(self, name: str) -> bool:
        return all(prop.required for prop in self.model.properties if prop.name == name)


class GivenModel(NetworkBuilder):
    """A model builder that supplies a ready-made `Model` instead of compiling a network."""

    def __init__(self, system: ModelSystem, model: Model) -> None:
        super().__init__(system)
        self.given = model

    def with_model(self, use: Callable[[Model], T]) -> T:
        return use(self.given)


def system_of(model: Model) -> ModelSystem:
    """Wrap a hand-written model in a system with an empty network, so that it can be checked."""
    adapted = adapt_model(model)
    return ModelSystem(Network({}), adapted.name, model=adapted)


def adapt_model(model: Model) -> Model:
    """Return `model` with steps that follow the current interface. Raises ModelError."""
    if not isinstance(model, Model):
        raise ModelError(
            f"roamcheck.model takes a roamcheck.model.interface.Model, not {type(model).__name__}"
        )
    slots = len(model.layout.slots)
    names = [prop.name for prop in model.properties]
    if not model.initial_states or any(len(state) != slots for state in model.initial_states):
        raise ModelError(
            f"{model.name}: expected at least one initial state, each of {slots} values"
        )
    if len(set(names)) < len(names):
        raise ModelError(f"{model.name}: property names must be unique, got {', '.join(names)}")
    require_hashable(tuple(model.initial_states), model.name)
    # Infer the semantics again, since `dataclasses.replace` may have added `idle` to the model.
    has_idle = model.declares_quiescence
    return replace(
        model,
        semantics=interface.SCENARIO_SEMANTICS if has_idle else interface.NETWORK_SEMANTICS,
        steps=tuple(adapt_step(model, step) for step in model.steps),
        properties=tuple(replace(prop, violation_persists=False) for prop in model.properties),
    )


def adapt_step(model: Model, step: Step) -> Step:
    """Return a copy of `step` with its old `react` function adapted to the current interface.

    `react` returns its changes as an `Effect`, whereas a current step writes them to a context. A
    step must also declare which slots (parts of the state) it reads. If that depends on the state,
    the copy declares all slots.
    """
    footprint: object = step.footprint
    step = replace(step, cost=None)  # `cost` was only a hint in release 0.1
    if isinstance(footprint, SelectedFootprint):
        every_slot = Footprint(reads=tuple(range(len(model.layout.slots))))
        return replace(
            step, act=partial(apply_selected, model, step, footprint), footprint=every_slot
        )
    return replace(step, act=partial(apply_effect, step))


def apply_effect(step: Step, at: StepContext) -> Disabled | None:
    """Call the step's `react` and write its `Effect` to `at`.

    `step.act` is a function `react(head, values)` of the old interface. It takes the message that
    the step consumes and the values of the slots that it reads. Its `Effect` has new values for
    those slots, and messages to append to channels. `at` holds the slots during the step. Return
    `Disabled` if the step cannot fire.
    """
    react: Callable[..., Any] = step.act
    values = tuple(at[slot] for slot in step.footprint.reads)
    effect = react(at.head, values)
    if effect != react(at.head, values):
        raise ModelError(f"{step} is not pure: two calls with {values} returned different results")
    if isinstance(effect, Disabled):
        return Disabled(effect.guard)
    if not isinstance(effect, Effect) or len(effect.values) != len(values):
        raise ModelError(
            f"{step} must return Disabled or an Effect with {len(values)} values, got {effect!r}"
        )
    require_hashable(effect, str(step))
    at.update(zip(step.footprint.reads, effect.values, strict=True))
    for slot, messages in effect.appended:
        at.send(slot, *messages)
    return None


def apply_selected(
    model: Model, step: Step, choice: SelectedFootprint, at: StepContext
) -> Disabled | None:
    """Execute a step whose footprint depends on the state; `at` holds every slot.

    The footprint is the set of slots that a step reads and writes. `choice.select` computes it from
    the value of the slot `choice.selector`. Return `Disabled` if the step cannot fire.
    """
    footprint = choice.select(at[choice.selector])
    if isinstance(footprint, Disabled):
        return Disabled(footprint.guard)
    after = fire(model, adapt_step(model, replace(step, footprint=footprint)), tuple(at.values()))
    if isinstance(after, Disabled):
        return after
    at.update(enumerate(after))
    return None
