"""Compile a user-defined network into its steps and initial states."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import fields, replace
from functools import cache, cached_property, partial
from typing import Any

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Slot,
    Step,
    StepKind,
    Value,
)
from roamcheck.model.network import (
    ALL,
    Change,
    Crash,
    DefaultBudget,
    Move,
    Network,
    Restart,
    Tell,
    Walk,
    change_of,
)
from roamcheck.spec.errors import (
    HandlerError,
    ModelError,
)
from roamcheck.spec.identity import distinct, identity
from roamcheck.spec.node import NodeState
from roamcheck.spec.snapshot import NO_OBJECTS, ObjectLayer

from .actions import action_steps
from .budget import BudgetCost, NetworkBudget
from .dialling import Queue, serve
from .execution import Outcome, StepExecution
from .hints import ReductionHints
from .layout import BUDGET, GROUND, ORIGIN, Accesses, without_origin
from .network_layout import NetworkLayout
from .steps import (
    NO_BRANCHING,
    Arguments,
    BranchLimitExceeded,
    BranchLimits,
    SlotValues,
    StepFactory,
)
from .text import stable_str

# Other modules recognize built-in steps by these actions, so such a function move gets a suffix.
RESERVED_ACTIONS = ("deliver", "lose", "timeout", "notice", "relink", "repeat", "doubt", "hear")
MOVE_SUFFIX = " (move)"
# Branch limits that force an encoding of unlimited duplicates; see `keeps_delivered`.
EXPLICIT, PERSISTENT = "explicit duplicates", "persistent messages"
RESETS = "moves that reset a node"  # a branch limit, set once the ORIGIN slot is needed


class NetworkCompiler(NetworkLayout):
    """Builds the steps and initial states of a user-defined network."""

    def __init__(
        self,
        net: Network,
        branch_limits: BranchLimits = NO_BRANCHING,
        has_dialling: bool = False,
        objects: ObjectLayer = NO_OBJECTS,
    ) -> None:
        super().__init__(net, has_dialling, RESETS in branch_limits)
        self.branch_limits, self.objects = branch_limits, objects
        self.deferred_timers: dict[str, str] = {}  # by node, a peer timer that waited for a message
        self.factory = StepFactory(self, branch_limits, self.keeps_delivered)

    @cached_property
    def keeps_delivered(self) -> bool:
        """Whether messages stay on their channel after delivery, instead of being duplicated.

        That encoding has far fewer states. It is exact only while nothing observes whether a
        message has been delivered: fairness, quiescence, a link failure, a peer timer or
        `net.under_way`. The last two are detected during the search (`observe_channels`).
        """
        net = self.net
        if not self.channels_are_sets or EXPLICIT in self.branch_limits:
            return False
        observers = (net.at_rest, net.at_last, net.leads_to, net.rests, self.breakable_links)
        return PERSISTENT in self.branch_limits or not any(observers)

    def observe_channels(self) -> None:
        """Request a model rebuild if delivered messages stay on channels (`keeps_delivered`).

        Called by code that needs to know exactly which messages are in flight.
        """
        if self.keeps_delivered and PERSISTENT not in self.branch_limits:
            raise BranchLimitExceeded(1, EXPLICIT)

    def steps(self) -> Iterator[Step]:
        """Yield all steps, in a fixed order."""
        net = self.net
        for channel in self.channels:
            yield from self.factory.deliver(channel)
        for channel in self.return_channels:
            yield from self.factory.return_message(channel)
        for u, v in self.half_open_ends:
            yield from self.factory.detect_disconnect((u, v), (("node", u), ("of", v)))
        for name in self.nodes:
            if self.has_handler(name, "timers"):
                yield from self.timeout(name, early=False)
                if net.early:
                    yield from self.timeout(name, early=True)
            if self.has_handler(name, "act"):
                yield from action_steps(self.factory, name)
            if self.policy.has_dialling:
                yield from self.relink(name)
        yield from self.move_steps()
        for channel in self.channels:
            if net.losses:
                yield from self.factory.lose(channel, self.budget_cost("losses"))
            if net.duplicates and not self.keeps_delivered:
                yield from self.factory.deliver(
                    channel, duplicate=True, cost=self.budget_cost("duplicates")
                )

    # ---- timers and dialling ---------------------------------------------------------------------

    def timeout(self, node: str, early: bool) -> Iterator[Step]:
        """Yield the steps that fire a node's timers.

        A timer named after a neighbour fires only while no message is in flight between the two.
        The `early` steps fire it in the opposite case.
        """
        adjacent = [
            channel
            for v in self.possible_peers[node]
            if v != node
            for channel in ((node, v), (v, node))
        ]
        channels = [channel for channel in adjacent if channel in self.slot]
        reads, appends = self.handler_accesses(node)

        crashed, no_timer = Disabled(f"{node} is running"), Disabled(f"{node} has an active timer")
        deferred = self.factory.deferral(node, "timeout")

        def is_busy(slots: SlotValues, name: str) -> bool:
            return name != node and any(slots[channel] for channel in channels if name in channel)

        def act(slots: SlotValues, _: Any) -> Iterator[Outcome | Disabled]:
            outcomes: list[Outcome] = []
            timers = self.timers(slots[node])
            for name in timers:
                try:
                    outcomes.extend(expire(slots, name))
                except HandlerError as error:  # the node's other timers can still fire
                    outcomes.append(Outcome(slots, {}, name, error=error))
            if outcomes:
                yield from outcomes
            elif not timers:
                yield no_timer if slots[node].up else crashed
            elif any(is_busy(slots, name) == early for name in timers):
                yield deferred
            elif early:
                yield Disabled(f"a message is in flight between {node} and a peer that it awaits")
            else:
                yield Disabled(f"no message is in flight between {node} and {' or '.join(timers)}")

        def expire(slots: SlotValues, name: str) -> Iterator[Outcome]:
            busy = is_busy(slots, name)
            if busy:
                self.observe_channels()
                if isinstance(self.net.early, DefaultBudget):
                    self.deferred_timers[node] = name
            if busy == early:
                for after in StepExecution(self, slots).call_branching(node, "timeout", name):
                    yield after.outcome(name)

        def dynamic_footprint(state: NodeState) -> Footprint | Disabled:
            timers = self.timers(state)
            if timers == {}:
                return no_timer if state.up else crashed
            adjacent = [
                channel
                for channel in channels
                if any(name != node and name in channel for name in timers)
            ]
            return self.factory.footprint(([*reads, *adjacent], appends))

        action, kind = (
            ("timeout too early", StepKind.LOSS) if early else ("timeout", StepKind.PROTOCOL)
        )
        cost, serves = (self.budget_cost("early"), None) if early else (None, node)
        accesses, arguments = ([*reads, *channels], appends), (("node", node),)
        steps = self.factory.make_steps(action, arguments, kind, act, accesses, None, serves, cost)
        yield from self.factory.with_dynamic_footprint(steps, node, dynamic_footprint)

    def relink(self, node: str) -> Iterator[Step]:
        """Yield the steps that serve the node's first `Close` and `Open` request.

        The step reads the whole queue: whether a new request is dropped depends on what is pending,
        so serving does not commute with appending as it does on a channel.
        """
        requests, idle = ("wish", node, ""), Disabled(f"{node} has a pending Open or Close")

        def act(slots: SlotValues, _: Any) -> Iterator[Outcome | Disabled]:
            if not slots[requests]:
                yield idle
                return
            down = [name for name in self.nodes if name in slots and not slots[name].up]
            change, rest = serve(node, slots[requests], slots[node].links, down)
            execution = StepExecution(self, {**slots, requests: rest})
            if disabled := execution.pending_detection(change):
                yield disabled
            else:
                yield from (after.outcome() for after in execution.apply_change(change))

        @cache
        def dynamic_footprint(queue: Queue) -> Footprint | Disabled:
            if not queue:
                return idle
            links = [(node, peer) for peers in queue[0] for peer in peers]
            reads, appends = self.change_accesses(Change(falls=links, opens=links))
            return self.factory.footprint(([requests, *reads], appends))

        steps = self.factory.make_steps(
            "relink", (("node", node),), StepKind.PROTOCOL, act, self.all_accesses()
        )
        yield from self.factory.with_dynamic_footprint(steps, requests, dynamic_footprint)

    # ---- moves -----------------------------------------------------------------------------------

    def budget_cost(self, name: str) -> BudgetCost | None:
        """Return the cost of one unit of the named budget, or None if it is unlimited."""
        return BudgetCost(name) if getattr(self.net, name) < ALL else None

    def move_steps(self) -> Iterator[Step]:
        """Yield the environment's steps: `settles` (repeating), `moves` (once), `may` (optional).

        Traces, fairness and reductions identify a step by its action and arguments, so a move
        that looks like an earlier one gets its position as the extra argument `move`.
        """
        labels = set()
        for prefix, kind, moves in (
            ("settles ", StepKind.PROTOCOL, self.net.settles),
            ("", StepKind.ENVIRONMENT, self.moves),
            ("may ", StepKind.MAY, self.may),
        ):
            for index, move in enumerate(list[Any](moves)):
                action, arguments = label = move_label(move)
                cost = self.budget_cost("at_most") if kind is StepKind.MAY else None
                is_numbered = label in labels
                if kind is StepKind.ENVIRONMENT:
                    cost = BudgetCost(index, self.predecessors[index])
                    is_numbered |= not isinstance(move, Move) or self.moves.index(move) != index
                if is_numbered:
                    arguments = (*arguments, ("move", f"{prefix}{index + 1}"))
                labels.add((action, arguments))
                if isinstance(move, Move) and kind is not StepKind.PROTOCOL:
                    act, accesses = partial(self.move_outcomes, move), self.move_accesses(move)
                    yield from self.factory.make_steps(
                        action, arguments, kind, act, accesses, cost=cost
                    )
                else:
                    input_slot, accesses = self.move_input_slot(move), self.all_accesses()
                    effect = partial(self.change_or_guard, move)
                    yield from self.factory.change_steps(
                        action, arguments, kind, input_slot, effect, cost, max_accesses=accesses
                    )

    def change_or_guard(self, move: Callable[[Any], object], argument: object) -> Change | str:
        """Evaluate a function move. Its reason for refusing is rephrased as an unmet condition."""
        result = self.evaluate_move(move, argument)
        if isinstance(result, str):
            return f"the move returns a Change (it returns {result!r})"
        return result

    def move_outcomes(
        self, move: Move, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """Yield the outcomes of a built-in environment action, or why it is disabled."""
        execution = StepExecution(self, slots)
        if disabled := unmet_precondition(move, execution):
            yield disabled
        elif outcomes := [after.outcome() for after in self.apply_move(move, execution)]:
            yield from outcomes
        elif isinstance(move, Tell):
            yield self.factory.deferral(move.to, "receive")

    def move_accesses(self, move: Move) -> Accesses:
        """Return the slots that a built-in move reads, and those that it appends to."""
        if not isinstance(move, Crash | Restart):
            return self.change_accesses(change_of(move))
        reads, appends = self.handler_accesses(move.who)
        return [*reads, ("wish", move.who, "") if isinstance(move, Crash) else ORIGIN], appends

    def apply_move(self, move: Move, execution: StepExecution) -> Iterator[StepExecution]:
        """Yield each branch of a built-in move, or none if it is disabled."""
        if unmet_precondition(move, execution):
            return
        match move:
            case Restart(who):
                execution.reset(who)
                execution.values[who] = replace(execution.values[who], up=True)
                yield from execution.call_branching(who, "start")
            case Crash(who):
                execution.values[who] = replace(execution.values[who], up=False)
                execution.values["wish", who, ""] = ()
                yield execution
            case _:
                yield from execution.apply_change(change_of(move))

    def evaluate_move(self, move: Callable[[Any], object], argument: object) -> Change | str:
        """Call a user-defined move, and return its change or why it is disabled.

        Requests a model rebuild if it resets a node whose initial state is not yet tracked.
        """
        change = super().evaluate_move(move, argument)
        for name in change.forgets if isinstance(change, Change) else ():
            if name not in self.origin_nodes and self.depends_on_origin(name):
                raise BranchLimitExceeded(1, RESETS)
        return change

    # ---- the model -------------------------------------------------------------------------------

    def model(self, name: str = "network") -> Model:
        """Return the transition system, without properties."""
        initial_states, steps = distinct(self.initial_states()), tuple(self.steps())
        layout = Layout(self.slot_specs())
        hints = ReductionHints(
            self.factory.dynamic_footprints, commute=self.commute, seems_idle=self.seems_idle
        )
        return Model(name, layout, initial_states, steps, (), hints=hints)

    def commute(self, slot: Slot, first: Step, second: Step) -> bool:
        """Return whether `slot` is the budget and the two steps spend independent parts of it."""
        costs = [step.cost[1] for step in (first, second) if step.cost is not None]
        both_spend = self.names[slot] == BUDGET and len(costs) == 2
        return both_spend and costs[0].is_independent_of(costs[1])  # type: ignore[attr-defined]

    def initial_states(self) -> Iterator[tuple[Value, ...]]:
        """Yield the initial states.

        Stored traces number them, so those that differ only in their origin come last.
        """
        seen, repeats = set(), []
        for state in self.started_states():
            key = identity(without_origin(state))
            if key in seen:
                repeats.append(state)
            else:
                seen.add(key)
                yield state
        yield from repeats

    def started_states(self) -> Iterator[tuple[Value, ...]]:
        """Yield each state that calling `start` on all nodes can produce."""
        for slots in self.states_before_start():
            branches = StepExecution(self, slots).start([*self.nodes])
            if not branches:
                raise ModelError(
                    "start() sends over an at_once link to a node that returns LATER, so the"
                    " network cannot start; accept the message, or use an ordinary link"
                )
            for execution in branches:
                if execution.error is not None:
                    raise execution.error
                yield tuple(
                    spec.append(execution.values[name], tuple(execution.appended[name]))
                    if execution.appended.get(name)
                    else execution.values[name]
                    for name, spec in zip(self.names, self.slot_specs(), strict=True)
                )

    def seems_idle(self, slot: int, value: Value) -> bool:
        """Return whether a slot has no pending work. This only guides the reduction."""
        if isinstance(value, NodeState):
            try:
                return not self.timers(replace(value, up=True))
            except HandlerError:
                return False  # the node's timeout step reports it
        return not value or isinstance(value, NetworkBudget) or self.names[slot] in (GROUND, ORIGIN)


def unmet_precondition(move: Move, execution: StepExecution) -> Disabled | None:
    """Return why a built-in move cannot start, or None."""
    nodes = execution.values
    match move:
        case Restart(node) if nodes[node].up:
            return Disabled(f"{node} has crashed")
        case Tell(node) | Crash(node) | Walk(node) if not nodes[node].up:
            return Disabled(f"{node} is running")
        case Walk(node, leaves, joins):
            if leaves is not None and leaves not in nodes[node].links:
                return Disabled(f"{node} is linked to {leaves}")
            if joins in nodes[node].links:
                return Disabled(f"{node} is not linked to {joins}")
            return execution.pending_detection(change_of(move))
    return None


def move_label(move: Any) -> tuple[str, Arguments]:
    """Return the action and the arguments that name a move in traces."""
    if not isinstance(move, Tell | Walk | Crash | Restart):
        name = getattr(move, "__name__", "happens")
        return name + MOVE_SUFFIX * (name in RESERVED_ACTIONS), ()
    values = [(field.name, getattr(move, field.name)) for field in fields(move)]
    arguments = tuple((name, stable_str(value)) for name, value in values if value is not None)
    return type(move).__name__.lower(), arguments
