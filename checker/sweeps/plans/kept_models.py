"""Caches the compiled models of a user's network, so that later random searches compile nothing.

One network has several models, because a search recompiles it whenever it learns something new
about the nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import NamedTuple

from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.steps import StepFactory
from roamcheck.model.interface import Model
lazy from roamcheck.model.classes.lowering import Lowering


class Build(NamedTuple):
    """A compiled model, with the builder's attributes that belong to it."""

    model: Model
    system: BuildableNetwork
    compiler: NetworkCompiler
    factory: StepFactory  # models that differ only in their steps share the compiler
    lowering: Lowering | None


class KeepingBuilder(NetworkBuilder):
    """A builder that caches compiled models, and starts each search on the earliest of them.

    A search still goes through the same models as with a new builder. That is because a step that
    triggers a recompilation is never memoized. Use this class only if `Sampling.can_keep_models` is
    true.
    """

    def __init__(self, system: BuildableNetwork) -> None:
        super().__init__(system)
        # The key is (the compiler being extended or None, what the search has learned).
        self.builds: dict[Hashable, Build] = {}

    def with_layout[T](self, use: Callable[[Model, NodeLayout], T]) -> T:
        if self.builds:
            self.restore(next(iter(self.builds.values())))
        return super().with_layout(use)

    def build(self) -> tuple[Model, NetworkCompiler]:
        if self.model and self.compiler and self.compiler.learned is self.system.learned:
            return self.model, self.compiler
        key = self.model and self.compiler, repr(self.system.learned)
        if key not in self.builds:
            model, compiler = super().build()
            self.builds[key] = Build(model, self.system, compiler, compiler.factory, self.lowering)
        build = self.builds[key]
        self.restore(build)
        return build.model, build.compiler

    def restore(self, build: Build) -> None:
        self.model = build.model
        self.system = build.system
        self.lowering = build.lowering
        self.compiler = build.compiler
        self.compiler.learned = build.system.learned
        self.compiler.factory = build.factory

    def discard_model(self) -> None:
        self.model = None

    def may_hide_warning(self) -> bool:
        """Return whether reusing this builder may suppress a warning that a new one would give."""
        return self.compiler is not None and bool(self.compiler.openers_without_handler())
