"""List what the environment can do in a simulated or real run: the model's moves, and faults.

The driver chooses among these moves.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any

from roamcheck.model.compiler.budget import BudgetCost
from roamcheck.model.compiler.faults.changes import move_input_slot
from roamcheck.model.compiler.faults.partitions import all_splits
from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT, Channel, NodeLayout, SlotName
from roamcheck.model.compiler.moves import move_label
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import StepKind
from roamcheck.model.network import (
    Change,
    Crash,
    Heal,
    Move,
    Partition,
    Restart,
    Walk,
    action_of,
    change_of,
)
from roamcheck.model.papers.build import overlay_steps
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.moves import moves
from roamcheck.nodes.errors import ModelError

from .faults import TIMEOUT, uses_tcp
from .log import actor_of

ACT = object()  # the effect of a move in which a node performs an application action of its choice


@dataclass(frozen=True, slots=True)
class RuntimeMove:
    """A move that the driver of a running network can perform."""

    action: str
    actor: str  # the node that performs it, or ""
    label: str  # the step's name in traces
    input_slot: SlotName  # ENVIRONMENT_SLOT, or the node whose neighbours `effect` receives
    effect: Callable[[Any], Any]  # returns a Change, a Move or ACT, or why it is disabled
    kind: StepKind
    cost: Callable[[Any], Any] | None = None
    # The move waits until these link ends (node, peer) have detected any disconnect. None means
    # both ends of each link that the move changes.
    awaited_ends: Sequence[Channel] | None = None
    only_when_quiescent: bool = False
    fault: str = ""  # see `FaultState`

    @property
    def is_action(self) -> bool:
        return self.effect is perform_action

    @property
    def is_optional(self) -> bool:
        """Whether the move counts towards MAX_OPTIONAL_MOVES."""
        return self.kind in (StepKind.MAY, StepKind.LOSS) and not self.is_action


def runtime_moves(layout: NodeLayout) -> list[RuntimeMove]:
    """Return all moves of a scenario or network.

    A network has repeating moves (`settles`), one-time moves (`moves`), optional moves (`may`),
    faults, and the application actions of its nodes.
    """
    if isinstance(layout, ScenarioLayout):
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
        *fault_moves(layout),
        *(
            RuntimeMove(
                action="act",
                actor=name,
                label=f"act({name})",
                input_slot=name,
                effect=perform_action,
                kind=StepKind.MAY,
            )
            for name in layout.nodes
            if layout.has_handler(name, "act")
        ),
    ]


def perform_action(_: object) -> object:
    """Return ACT, the marker that lets the node choose one of its application actions."""
    return ACT


def scenario_runtime_moves(layout: ScenarioLayout) -> Iterator[RuntimeMove]:
    """Yield the scenario's moves, and the steps that maintain its tree of brokers."""
    steps = [
        (move.action, move.kind, move.cost, move.only_when_quiescent)
        for move in overlay_steps(layout)
    ]
    steps += [
        (move, StepKind.ENVIRONMENT, cost, when_quiescent)
        for move, cost, when_quiescent in moves(layout)
    ]
    for move, kind, cost, when_quiescent in steps:
        # An action without a `max_change` is never enabled.
        if move.max_change is not None:
            actor = actor_of(move.action, move.arguments)
            label = f"{move.action}({', '.join(value for _, value in move.arguments)})"
            yield RuntimeMove(
                action=move.action,
                actor=actor,
                label=label,
                input_slot=move.input_slot,
                effect=move.effect,
                kind=kind,
                cost=cost,
                awaited_ends=move.awaited_ends,
                only_when_quiescent=when_quiescent,
            )


def network_runtime_move(
    compiler: NetworkCompiler, move: Any, kind: StepKind, cost: Any
) -> RuntimeMove:
    """Wrap an environment action of a `Network` so that a live run can perform it.

    `move` is a built-in `Move` or a user's function. `kind` says whether it must eventually happen.
    `cost` maps the budget to what remains after it, and is None if the move is free.
    """
    if not isinstance(move, Move):
        name = str(getattr(move, "__name__", "happens"))
        return RuntimeMove(
            action=name,
            actor="",
            label=name,
            input_slot=move_input_slot(compiler, move),
            effect=partial(compiler.evaluate_move, move),
            kind=kind,
            cost=cost,
        )
    # Partitions and heals concern the whole network, so no node performs them.
    if isinstance(move, Partition | Heal):
        action, labels = move_label(move)
        return replace(fixed_move(action, dict(labels).values(), move, kind), cost=cost)
    actor = str(getattr(move, "who", getattr(move, "to", "")))

    def effect(links: frozenset[str] | None) -> Any:
        """Return the move's effect or why it is disabled. `links` is None for a crashed node."""
        is_up = links is not None
        needs_up = not isinstance(move, Restart)
        if is_up != needs_up:
            return f"{actor} is {'up' if is_up else 'down'}"
        if isinstance(move, Crash | Restart):
            return move
        assert links is not None
        # A walk must leave a current neighbour, if any, and join a node that is not one.
        if isinstance(move, Walk) and (move.leaves not in (None, *links) or move.joins in links):
            return f"{actor} has other links"
        return change_of(move)

    arguments = ", ".join(str(getattr(move, field.name)) for field in fields(move))  # type: ignore[arg-type]
    action = action_of(move)
    return RuntimeMove(
        action=action,
        actor=actor,
        label=f"{action}({arguments})",
        input_slot=actor,
        effect=effect,
        kind=kind,
        cost=cost,
    )


def fault_moves(compiler: NetworkCompiler) -> Iterator[RuntimeMove]:
    """Yield the budgeted faults, their recoveries, and the connection timeouts.

    Faults are optional (MAY), whereas restarts and heals must eventually happen (ENVIRONMENT).
    `fault` names the budget to which a move belongs. Monitors only observe, so they never fail.
    """
    net = compiler.net
    convert = partial(network_runtime_move, compiler, cost=None)
    nodes = [name for name in compiler.participants if name not in compiler.monitors]
    for name in compiler.nodes if compiler.crashes.is_keyed else ():
        if compiler.crashes.limit(name) and name not in nodes:
            raise ModelError(f"crashes names the monitor {name}, which `run` cannot crash")
    for name in nodes if net.crashes else ():
        yield replace(convert(Crash(name), StepKind.MAY), fault="crashes")
        yield replace(convert(Restart(name), StepKind.ENVIRONMENT), fault="crashes")
    if net.partitions:
        for split in all_splits(compiler.participants):
            yield replace(convert(split, StepKind.MAY), fault="partitions")
        yield replace(convert(Heal(), StepKind.ENVIRONMENT), fault="partitions")
    for link in compiler.possible_links(nodes):
        cut = Change(cuts=[link])
        if compiler.disconnects.limit(*link):
            yield replace(fixed_move("disconnect", link, cut, StepKind.MAY), fault="disconnects")
        if uses_tcp(compiler):
            yield replace(fixed_move(TIMEOUT, link, cut, StepKind.PROTOCOL), fault=TIMEOUT)


def fixed_move(action: str, arguments: Iterable[str], effect: Any, kind: StepKind) -> RuntimeMove:
    """Return a move that no node performs, and whose effect is always the same."""
    label = f"{action}({', '.join(arguments)})"
    return RuntimeMove(
        action=action,
        actor="",
        label=label,
        input_slot=ENVIRONMENT_SLOT,
        effect=lambda _: effect,
        kind=kind,
    )
