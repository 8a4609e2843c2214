"""Detect whether a network uses counters, and if so switch to the search that renumbers them.

A counter is an unbounded number, such as a sequence number, that the user marks with `counter()`.
That call may first happen in a handler, in the middle of a search.
"""

from __future__ import annotations

from contextlib import suppress
from typing import cast

from roamcheck.checker.core import dispatch
from roamcheck.checker.core.dispatch import Engine, Observer
from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.verdict import Exploration, Progress
from roamcheck.model.interface import Model
from roamcheck.nodes.counting import EARLY_CALLS, watch_calls
lazy from roamcheck.model.counters.marking import has_early_counters

lazy from .search import CounterSearch


class CounterFound(Exception):
    """A handler has made the model's first counter."""


class EndlessMoves:
    """Runs the searches of a check with unlimited moves, in which counters could grow forever.

    Create it before the model is built, so that it sees every call of `counter`.
    """

    def __init__(
        self, builder: ModelBuilder, engine: Engine, options: EngineOptions, has_own_limit: bool
    ) -> None:
        self.builder = builder
        self.engine = engine
        self.options = options
        self.has_own_limit = has_own_limit  # whether the user has limited the states
        self.has_called_counter = watch_calls()
        self.counters: CounterSearch | None = None  # set once a counter has been seen

    @property
    def has_refused(self) -> bool:
        return self.counters is not None and self.counters.refusal is not None

    def explore(
        self, model: Model, progress: Observer | None, context: SearchContext, limits: EngineOptions
    ) -> Exploration:
        """Search with ints within `limits`. If `counter` is called, search again with counters."""
        builder = cast("NetworkBuilder", self.builder)

        def observe(report: Progress) -> None:
            if self.has_called_counter():
                raise CounterFound
            if progress is not None:
                progress(report)

        if self.counters is None:
            if not self.has_called_counter() and not was_built_with_counters(builder.system):
                with suppress(CounterFound):
                    found = dispatch.explore(builder, model, self.engine, limits, observe, context)
                    if found.interrupted or not self.has_called_counter():
                        return found
            self.counters = CounterSearch(builder, self.engine, self.options, self.has_own_limit)
        return self.counters.explore(model, progress, context)


def was_built_with_counters(system: BuildableNetwork) -> bool:
    if system.remake is not None or not EARLY_CALLS:
        return system.remake is not None
    return has_early_counters(system.network)
