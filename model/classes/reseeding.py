"""Change the draw seed between runs, and keep the handler results that do not depend on it.

A simulation gives each run a seed of its own. Most calls draw nothing, so their results are valid
in all runs. `DRAWS` tells which calls have drawn.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from typing import Any, override

from roamcheck.nodes.class_node import Node
from roamcheck.nodes.entropy.measuring import DRAWS
from roamcheck.nodes.guards.purity import REPEAT_INTERVAL, REPEATED_CALLS
from roamcheck.nodes.handlers import QUERIES
from roamcheck.nodes.learned import DRAW_SEED, ENDLESS_TIME, Learned, RebuildWith
from roamcheck.nodes.objects.freezing import Frozen
from roamcheck.nodes.outcomes import HandlerCall

from .calls import ChoiceCall, NodeDefinition
from .lowering import ClassNodes
from .table import Derivation, LocalState, LocalStateTable, Ran, call_key


class SeededState(LocalState):
    """A state whose `definition` has the seed under which its `derivation` was made."""

    @override
    def repeat(self, node: Node, history: Sequence[Derivation]) -> None:
        # The calls may come from different runs, so repeat each as the state that it has led to.
        ends = *(call.previous for call in history[1:]), self
        for call, end in zip(history, ends, strict=True):
            LocalState.repeat(end or self, node, [call])


class ReseededTable(LocalStateTable):
    """A table whose draw seed can be replaced."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.seed = 0  # 0 while the model has none
        self.drawn: set[tuple[LocalState, str]] = set()  # the calls whose results depend on it
        self.has_drawing_query = False
        self.drawing_names: set[str] = set()  # the nodes whose constructor has drawn

    def reseed(self, seed: int) -> None:
        """Draw from `seed` from now on, and forget the results of the calls that have drawn."""
        self.seed = seed
        while self.drawn:
            state, key = self.drawn.pop()
            del state.reactions[key]

    def seeded(self, definition: NodeDefinition) -> NodeDefinition:
        """Return the definition with the current seed. Without one, any seed will do."""
        return definition._replace(draw_seed=self.seed or 1)

    def has_drawn(self, before: int) -> bool:
        """Return whether `DRAWS.count` has left `before`. Request a seed if the model has none."""
        has_drawn = DRAWS.count != before
        if has_drawn and not self.seed:
            raise RebuildWith(Learned(runtime_settings={DRAW_SEED: 1, ENDLESS_TIME: 1}))
        return has_drawn

    @override
    def initial_state(self, definition: NodeDefinition) -> LocalState:
        before = DRAWS.count
        state = super().initial_state(definition)
        if self.has_drawn(before):
            self.drawing_names.add(definition.name)
        return state

    @override
    def react(self, state: LocalState, call: HandlerCall, key: str = "") -> tuple[Any, ...]:
        key = key or call_key(call)
        before = DRAWS.count
        # A memoized draw counts too, so that the caller's caches learn of it.
        DRAWS.count += (state, key) in self.drawn
        results = super().react(state, call, key)
        if self.has_drawn(before):
            self.drawn.add((state, key))
            self.has_drawing_query |= call.event in QUERIES
        return results

    @override
    def run_twice(self, definition: NodeDefinition, *arguments: Any, **options: Any) -> Ran:
        return super().run_twice(self.seeded(definition), *arguments, **options)

    @override
    def run_query(self, state: LocalState, *arguments: Any, **options: Any) -> Any:
        state = copy(state)
        state.definition = self.seeded(state.definition)
        return super().run_query(state, *arguments, **options)

    @override
    def state_after(self, effects: ChoiceCall, way: Derivation, frozen: Frozen) -> LocalState:
        state = super().state_after(effects, way, frozen)
        state.__class__ = SeededState
        return state


class ReseededNodes(ClassNodes):
    table: ReseededTable

    @property
    @override
    def table_class(self) -> type[LocalStateTable]:
        return ReseededTable if self.has_draws else LocalStateTable

    @override
    def new_table(self, merges_dicts: bool) -> LocalStateTable:
        table = super().new_table(merges_dicts)
        if isinstance(table, ReseededTable):
            table.seed = self.draw_seed
            table.should_repeat = self.should_repeat
        return table

    def should_repeat(self) -> bool:
        """Return whether a call runs twice. Draws are repeatable, so a sample of calls will do."""
        guards = self.guards
        is_sampled = guards.runs < REPEATED_CALLS or not guards.runs % REPEAT_INTERVAL
        may_change = guards.shared.harmless or guards.trial.causes
        return guards.should_repeat() and bool(is_sampled or may_change)
