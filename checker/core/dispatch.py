"""Define the interface of an exhaustive search engine, and run an engine for a check.

The two built-in engines are `ReferenceEngine` and the faster default, `TabledEngine`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import ClassVar

from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import RECURRENCE_KINDS, Exploration, Progress
from roamcheck.model.interface import Model, PropertyKind
from roamcheck.nodes.errors import UsageError
lazy from roamcheck.checker.engines.compiled.checkpoint import Checkpoint
lazy from roamcheck.checker.engines.symmetry.reduction import as_reduced
lazy from roamcheck.checker.verdicts import vacuity

from .system import ModelBuilder
lazy from .checkpoints import checkpoint_inputs
lazy from .networks.observations import Observations

type Observer = Callable[[Progress], None]
type Explore = Callable[..., Exploration]


class Engine(ABC):
    """A way to search a model exhaustively. A feature may supply its own."""

    name: ClassVar[str]
    is_local: ClassVar[bool] = True  # whether every step runs in this process

    def running(
        self, builder: ModelBuilder, options: EngineOptions
    ) -> AbstractContextManager[None]:
        """Return a context manager that stays open during all searches of one check."""
        return nullcontext()

    @abstractmethod
    def bound(self, builder: ModelBuilder, model: Model, options: EngineOptions) -> Explore:
        """Return the function that explores `model`. It takes the model, limits and context."""


def explore(
    builder: ModelBuilder,
    model: Model,
    engine: Engine,
    options: EngineOptions,
    progress: Observer | None,
    context: SearchContext,
) -> Exploration:
    """Search `model` with `engine`. It must be the model that `builder` built last."""
    bound = engine.bound(builder, model, options)
    model, context = builder.with_symmetry(model, context)
    search = partial(
        bound,
        max_states=options.max_states,
        max_depth=options.max_depth,
        first=stops_at_first(builder, model, options),
        observe=progress,
        context=context,
    )
    if context.symmetry is not None:
        # Symmetry reduction is not combined with partial-order reduction.
        return as_reduced(search(model, reduce=False), model, context.symmetry)
    if model.semantics.declares_premises:
        return vacuity.explore_with_vacuity(search, model)
    return search(model)


def stops_at_first(builder: ModelBuilder, model: Model, options: EngineOptions) -> bool:
    # With the option `first`, a search for reachability goals alone ends once all are reached. But
    # if the user also selected `no_exception`, it must keep looking for exceptions.
    awaits_exception = NO_EXCEPTION in builder.system.selected and all(
        prop.kind is PropertyKind.REACHABILITY for prop in model.properties
    )
    return options.first and not awaits_exception


class ReferenceEngine(Engine):
    name = "reference"

    def bound(self, builder: ModelBuilder, model: Model, options: EngineOptions) -> Explore:
        return reference.explore


class TabledEngine(Engine):
    """The default engine. It memoizes steps in Python, and uses native code for large models."""

    name = "tabled"

    def bound(self, builder: ModelBuilder, model: Model, options: EngineOptions) -> Explore:
        reduce = options.reduce and not options.debug
        checkpoint = None
        # Recurrence properties are checked only in Python, which ignores the kernels' options.
        # `--debug` still applies there: it shows what handlers print, and turns reduction off.
        if recurrent := [prop.name for prop in model.properties if prop.kind in RECURRENCE_KINDS]:
            if flags := [flag for flag in options.kernel_flags() if flag != "--debug"]:
                raise UsageError(f"{flags[0]} has no effect when {recurrent[0]} is checked")
        elif options.checkpoint is not None:
            # The native search reduces only if the model declares which steps are independent.
            is_reduced = reduce and model.semantics.declares_independence
            inputs = checkpoint_inputs(builder, model, is_reduced, options.fingerprint_bits)
            checkpoint = Checkpoint(
                Path(options.checkpoint), inputs, options.resume, Observations(model, builder)
            )
        return partial(auto.explore, options=replace(options, reduce=reduce), checkpoint=checkpoint)


TABLED = TabledEngine()
