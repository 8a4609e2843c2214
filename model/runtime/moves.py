"""The environment of a running network: its moves, and which of them are enabled.

The driver tracks the environment state, the remaining budget and each node's view of its links. It
never sees the nodes' own states.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from functools import partial
from typing import Any

from roamcheck.model.compiler.budget import BudgetCost
from roamcheck.model.compiler.layout import BUDGET, GROUND, Channel, NodeLayout, SlotName
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Disabled, StepKind
from roamcheck.model.network import Change, Crash, Move, Restart, Walk, change_of
from roamcheck.model.pubsub.build import overlay_steps
from roamcheck.model.pubsub.moves import moves
from roamcheck.model.pubsub.world import World

from .log import actor_of

MAX_OPTIONAL_MOVES = 10  # optional moves and faults per run
MAX_ACTIONS = 50  # application actions per run
ACT = object()  # the effect of a move in which a node performs an application action of its choice


@dataclass(frozen=True, slots=True)
class RuntimeMove:
    """A move that the driver of a running network can perform."""

    action: str
    actor: str  # the node that performs it, or ""
    label: str  # the step's name in traces
    input_slot: SlotName  # GROUND, or the node whose neighbours `effect` receives
    effect: Callable[[Any], Any]  # returns a Change, Crash, Restart or ACT, or why it is disabled
    kind: StepKind
    cost: Callable[[Any], Any] | None = None
    # Link ends that must have detected any disconnect; None: those of the links that it changes.
    awaited_ends: Sequence[Channel] | None = None
    only_when_quiescent: bool = False

    @property
    def is_action(self) -> bool:
        return self.effect is perform_action

    @property
    def is_optional(self) -> bool:
        """Whether the move counts towards MAX_OPTIONAL_MOVES."""
        return self.kind in (StepKind.MAY, StepKind.LOSS) and not self.is_action


def runtime_moves(layout: NodeLayout) -> list[RuntimeMove]:
    """Return all moves of a scenario or network."""
    if isinstance(layout, World):
        return [*scenario_runtime_moves(layout)]
    assert isinstance(layout, NetworkCompiler)
    convert = partial(network_runtime_move, layout)
    return [
        *(convert(move, StepKind.PROTOCOL, None) for move in layout.net.settles),
        *(
            convert(move, StepKind.ENVIRONMENT, BudgetCost(index, layout.predecessors[index]))
            for index, move in enumerate(layout.moves)
        ),
        *(convert(move, StepKind.MAY, layout.budget_cost("at_most")) for move in layout.may),
        *(
            RuntimeMove("act", name, f"act({name})", name, perform_action, StepKind.MAY)
            for name in layout.nodes
            if layout.has_handler(name, "act")
        ),
    ]


def perform_action(_: object) -> object:
    return ACT


def scenario_runtime_moves(world: World) -> Iterator[RuntimeMove]:
    """Yield the scenario's moves and its overlay's own steps."""
    steps = [
        (move.action, move.kind, move.cost, move.only_when_quiescent)
        for move in overlay_steps(world)
    ]
    steps += [
        (move, StepKind.ENVIRONMENT, cost, when_quiescent)
        for move, cost, when_quiescent in moves(world)
    ]
    for move, kind, cost, when_quiescent in steps:
        if move.max_change is not None:
            actor = actor_of(move.action, move.arguments)
            label = f"{move.action}({', '.join(value for _, value in move.arguments)})"
            yield RuntimeMove(
                move.action,
                actor,
                label,
                move.input_slot,
                move.effect,
                kind,
                cost,
                move.awaited_ends,
                when_quiescent,
            )


def network_runtime_move(
    compiler: NetworkCompiler, move: Any, kind: StepKind, cost: Any
) -> RuntimeMove:
    """Wrap an environment action of a `Network` so that a live run can perform it."""
    if not isinstance(move, Move):
        name = str(getattr(move, "__name__", "happens"))
        return RuntimeMove(
            name,
            "",
            name,
            compiler.move_input_slot(move),
            partial(compiler.evaluate_move, move),
            kind,
            cost,
        )
    actor = str(getattr(move, "who", getattr(move, "to", "")))

    def effect(links: frozenset[str] | None) -> Any:
        """Return the move's effect or why it is disabled. `links` is None for a crashed node."""
        if isinstance(move, Restart) == (links is not None):
            return f"{actor} is {'up' if links is not None else 'down'}"
        if isinstance(move, Crash | Restart):
            return move
        assert links is not None
        if isinstance(move, Walk) and (move.leaves not in (None, *links) or move.joins in links):
            return f"{actor} has other links"
        return change_of(move)

    arguments = ", ".join(str(getattr(move, field.name)) for field in fields(move))  # type: ignore[arg-type]
    action = type(move).__name__.lower()
    return RuntimeMove(action, actor, f"{action}({arguments})", actor, effect, kind, cost)


class Environment:
    """The driver's view of a run: links, crashed nodes, environment state and remaining budget."""

    def __init__(
        self, layout: NodeLayout, slots: Mapping[SlotName, Any], nodes: Iterable[str]
    ) -> None:
        self.layout, self.ground, self.initial_budget = layout, slots.get(GROUND), slots.get(BUDGET)
        self.links = {node: {*slots[node].links} - {node} for node in nodes}
        self.down, self.half_open_ends = set[str](), set[Channel]()
        self.has_actions: dict[str, bool] = {}  # as each node last reported
        self.history: list[RuntimeMove] = []
        self.budget = self.initial_budget

    def effect_of(self, move: RuntimeMove) -> Any:
        """Return the move's effect in the current state, or None if it is disabled."""
        if (
            move.is_optional
            and sum(past.is_optional for past in self.history) >= MAX_OPTIONAL_MOVES
        ):
            return None
        if move.is_action and (
            not self.has_actions.get(move.actor)
            or sum(past.is_action for past in self.history) >= MAX_ACTIONS
        ):
            return None
        if move.cost is not None and isinstance(move.cost(self.budget), Disabled):
            return None
        argument = self.ground
        if move.input_slot != GROUND:
            argument = (
                None if move.actor in self.down else frozenset(self.links[str(move.input_slot)])
            )
        change = move.effect(argument)
        if isinstance(change, str):
            return None
        if isinstance(change, Change) and change != Change(ground=change.ground):
            if not self.down.isdisjoint(change.required_nodes):
                return None
            pairs = [pair[:2] for pair in (*change.falls, *change.opens)]
            awaited = move.awaited_ends
            if awaited is None:
                awaited = [end for u, v in pairs for end in ((u, v), (v, u))]
            return change if self.half_open_ends.isdisjoint(awaited) else None
        return change

    def record(self, move: RuntimeMove) -> None:
        """Record that a move has happened, and pay its cost."""
        self.history.append(move)
        self.budget = self.budget if move.cost is None else move.cost(self.budget)

    def undo(self, move: RuntimeMove) -> None:
        """Refund the latest occurrence of a move that a node has deferred."""
        history, self.history, self.budget = self.history, [], self.initial_budget
        del history[max(index for index, other in enumerate(history) if other is move)]
        for other in history:
            self.record(other)

    def apply_change(self, change: Change) -> tuple[list[Channel], list[Channel]]:
        """Update the links. Return those that go down, and the ends that detect it later."""
        falls = [(u, v) for u, v in change.falls if v in self.links[u]]
        _, later = self.layout.split_by_detection(falls, change.cuts)
        self.half_open_ends |= {*later}
        for node, other in [*falls, *change.parts, *((v, u) for u, v in change.parts)]:
            self.links[node].discard(other)
        for u, v, *_ in (*change.opens, *change.meets):
            self.links[u].add(v)
            self.links[v].add(u)
        return [*falls, *change.cuts], later

    def record_detection(self, node: str, other: str) -> None:
        """Record that a node has detected the loss of its link to `other`."""
        self.half_open_ends.discard((node, other))
        self.links[node].discard(other)


def local_change(change: Change, falls: Sequence[Channel], node: str) -> Change:
    """Return the part of a change that concerns one node. `falls`: the links that did go down."""
    return Change(
        tuple(pair for pair in change.falls if pair[0] == node and pair in falls),
        tuple(entry for entry in change.opens if node in entry[:2]),
        tuple(entry for entry in change.tells if entry[0] == node),
        forgets=tuple(name for name in change.forgets if name == node),
        follows=tuple(entry for entry in change.follows if entry[0] == node),
        meets=tuple(pair for pair in change.meets if node in pair),
        parts=tuple(pair for pair in change.parts if node in pair),
        failed_opens=tuple(pair for pair in change.failed_opens if pair[0] == node),
    )
