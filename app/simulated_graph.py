"""Hold the state graph on which simulated runs walk, and give each run its own random values.

Building a model takes as long as dozens of runs. So a new draw seed normally keeps the model, and
drops only the cached results that depend on a draw.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace
from functools import lru_cache
from typing import Any, override

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.engines.memoized.memo_tables import MemoTables, Patch, Patches
from roamcheck.checker.executions.lazy_graph import LazyGraph, StateNode
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Model
from roamcheck.nodes.entropy.measuring import DRAWS
from roamcheck.nodes.errors import HandlerError, ModelError
from roamcheck.nodes.values.identity import distinct
from roamcheck.simulator.events import Agenda, EventTable
lazy from roamcheck.model.classes.merging import MergedSnapshot
lazy from roamcheck.model.classes.reseeding import ReseededNodes

MAX_CACHED_AGENDAS = 30_000
MAX_NODE_STATES = 20_000  # drawn values rarely recur, so old states would only fill the memory


class SimulatedGraph:
    """The lazily explored states of one model, with the events that are pending in each."""

    def __init__(self, model: Model, layout: NodeLayout, tables: MemoTables | None = None) -> None:
        self.graph = LazyGraph(model, tables=tables)
        self.events = EventTable(model, layout)
        self.agenda = lru_cache(MAX_CACHED_AGENDAS)(self.new_agenda)
        self.find_starts()

    def new_agenda(self, node: StateNode) -> Agenda:
        return self.events.agenda(self.graph.state(node), self.graph.enabled(node))

    def find_starts(self) -> None:
        """Set `starts`, the indices of the initial states that satisfy the model's `constraint`."""
        graph = self.graph
        states = enumerate(graph.model.initial_states)
        self.starts = [index for index, state in states if graph.is_within(graph.node_of(state))]
        if not self.starts:
            raise ModelError("no initial state satisfies `constraint`")


class DrawingTables(MemoTables):
    """Tables that can forget the effects of the actions that have drawn."""

    def __init__(self, model: Model) -> None:
        super().__init__(model)
        self.drawn: list[tuple[Patches, Hashable]] = []

    @override
    def evaluate_action(
        self, action: Any, footprint: Any, row: Any, table: Patches, key: Hashable
    ) -> tuple[Patch, ...]:
        before = DRAWS.count
        patches = super().evaluate_action(action, footprint, row, table, key)
        if DRAWS.count != before:
            self.drawn.append((table, key))
        return patches

    def forget_draws(self) -> None:
        while self.drawn:
            table, key = self.drawn.pop()
            table.pop(key, None)


class DrawingBuilder(NetworkBuilder):
    """A builder whose model gets a draw seed as soon as a node draws."""

    @override
    def new_compiler(self) -> NetworkCompiler:
        network = self.system.network
        if self.class_nodes is None and network.blueprints():
            self.class_nodes = ReseededNodes(network, self.system.merges_dicts)
        return super().new_compiler()


class DrawingGraph(SimulatedGraph):
    """The graph of a network whose nodes draw."""

    def __init__(self, builder: DrawingBuilder, seed: int) -> None:
        assert isinstance(builder.class_nodes, ReseededNodes)
        self.builder = builder
        self.nodes = builder.class_nodes
        self.rebuild(seed)

    def rebuild(self, seed: int) -> None:
        builder = self.builder
        builder.system = builder.system.with_draw_seed(seed)
        builder.discard_model()
        self.nodes.use_draw_seed(0)  # forget all results, even if the seed is the same
        before = DRAWS.count
        model, self.layout = builder.build()
        self.draws_at_start = DRAWS.count != before
        self.tables = DrawingTables(model)
        super().__init__(model, self.layout, self.tables)

    def reseed(self, seed: int) -> None:
        """Make the graph that of a model that was built with the draw seed `seed`."""
        table = self.nodes.table
        # Such a model has copies of its initial nodes, or the steps of a `start` that has raised.
        has_raised = [step.action for step in self.graph.model.steps[:1]] == ["start"]
        is_start_built_in = table.varying_starts or self.layout.learned.has_resets or has_raised
        if len(table.states) > MAX_NODE_STATES or (self.draws_at_start and is_start_built_in):
            return self.rebuild(seed)
        table.reseed(seed)
        if table.has_drawing_query:
            self.layout.reactions.clear()
        model = self.graph.model
        if self.draws_at_start:
            self.layout.initial_nodes = [
                {name: self.constructed(node) for name, node in nodes.items()}
                for nodes in self.layout.initial_nodes
            ]
            try:
                model = replace(model, initial_states=distinct(self.layout.initial_states()))
            except HandlerError:
                return self.rebuild(seed)
        if table.has_drawing_query:  # its result also decides which actions the tables list
            self.tables = DrawingTables(model)
            self.graph = LazyGraph(model, tables=self.tables)
        self.tables.forget_draws()
        self.graph.model = model
        self.graph.forget_states()
        self.agenda.cache_clear()
        self.events.listed.clear()
        return self.find_starts()

    def constructed(self, node: Any) -> Any:
        """Return an initial node, after running its constructor again if that has drawn."""
        if not isinstance(node, MergedSnapshot) or node.name not in self.nodes.table.drawing_names:
            return node
        return node.merger.snapshot(self.nodes.table.initial_state(node.variants[0].definition))
