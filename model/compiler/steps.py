"""A network of nodes, closed into a transition system: every order of deliveries and moves.

Each node is a slot, and so is each direction of a link.  A step is one node's reaction, or a move.
What a step touches follows from who may ever be linked with whom.  Where a step can end in several
ways, because a node has several answers, there is a step for each way; and one for each message
that may arrive next, where a link is in no order.  `many` is how many, and TooFew says that there
are more.

One file, since it is the list of all that can happen.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from functools import cache, cached_property, lru_cache, partial
from types import MappingProxyType
from typing import Any

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Slot,
    Step,
    StepContext,
    StepKind,
    Value,
)
from roamcheck.model.network import (
    ALL,
    Change,
    Crash,
    Move,
    Network,
    PermanentReason,
    Restart,
    Tell,
    Walk,
    change_of,
)
from roamcheck.spec.errors import (
    HandlerError,
    ModelError,
    RebuildModel,
)
from roamcheck.spec.identity import ExactTuple, distinct, identity, is_same, memoize
from roamcheck.spec.node import NodeState

from .budget import BudgetCost, NetworkBudget
from .channels import Removal, distinct_messages, stable_str
from .dialling import Queue, serve
from .execution import Outcome, StepExecution
from .hints import ReductionHints
from .layout import BUDGET, GROUND, ORIGIN, Accesses, Channel, NodeLayout, SlotName, without_origin


class BranchLimitExceeded(RebuildModel):
    """An action has more outcomes than allocated steps, so the model must be rebuilt.

    The arguments are the number needed and its key in the branch limits.
    """


# Other modules recognize built-in steps by these actions, so such a function move gets a suffix.
RESERVED_ACTIONS = ("deliver", "lose", "timeout", "notice", "relink", "repeat", "doubt", "hear")
MOVE_SUFFIX = " (move)"
OUTCOME_CACHE_SIZE = 100_000
SlotValues = Mapping[SlotName, Any]  # the slots that a step reads
Act = Callable[[SlotValues, Any], Iterator[Outcome | Disabled]]
Outcomes = tuple[Outcome | Disabled, ...]
BranchLimits = Mapping[str, int]  # the most outcomes by action, and DISTINCT_MESSAGES
DISTINCT_MESSAGES = "different messages on a link in no order"
# Branch limits that force an encoding of unlimited duplicates; see `LinkPolicy.keeps_delivered`.
EXPLICIT, PERSISTENT = "explicit duplicates", "persistent messages"
RESETS = "moves that reset a node"  # a branch limit, set once the ORIGIN slot is needed
NO_BRANCHING: BranchLimits = MappingProxyType({})


class NetworkCompiler(NodeLayout):
    """Builds the steps and initial states of a user-defined network."""

    def __init__(
        self, net: Network, branch_limits: BranchLimits = NO_BRANCHING, has_dialling: bool = False
    ) -> None:
        super().__init__(net, has_dialling, RESETS in branch_limits)
        self.branch_limits = branch_limits
        self.deferred_timers: dict[str, str] = {}  # by node, a peer timer that waited for a message
        self.dynamic_footprints: dict[Any, Any] = {}  # see ReductionHints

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
        """Have the model rebuilt with explicit duplicates, if it does not have them."""
        if self.keeps_delivered and PERSISTENT not in self.branch_limits:
            raise BranchLimitExceeded(1, EXPLICIT)

    def steps(self) -> Iterator[Step]:
        """Yield all steps, in a fixed order."""
        net = self.net
        for channel in self.channels:
            yield from self.deliver(channel)
        for channel in self.return_channels:
            yield from self.return_message(channel)
        for channel in self.half_open_ends:
            yield from self.detect_disconnect(channel)
        for name in self.nodes:
            if self.has_handler(name, "timers"):
                yield from self.timeout(name, early=False)
                if net.early:
                    yield from self.timeout(name, early=True)
            if self.has_dialling:
                yield from self.relink(name)
        yield from self.move_steps()
        for channel in self.channels:
            if net.losses:
                yield from self.lose(channel)
            if net.duplicates and not self.keeps_delivered:
                yield from self.deliver(channel, duplicate=True)

    def make_steps(
        self,
        action: str,
        arguments: tuple[tuple[str, str], ...],
        kind: StepKind,
        act: Act,
        accesses: Accesses = ([], []),
        takes: SlotName | None = None,
        serves: SlotName | None = None,
        cost: Callable[[Any], Any] | None = None,
    ) -> Iterator[Step]:
        """Yield one step per possible outcome of `act`, up to the action's branch limit."""

        def outcomes(key: tuple[Any, ...]) -> Outcomes:
            head, values = key[1], zip(key[0], key[2:], strict=True)
            slots = {
                self.names[slot]: self.wrap_node(self.names[slot], value) for slot, value in values
            }
            return tuple(act(slots, head))

        limit = self.branch_limits.get(action, 1)
        if self.caches_outcomes and limit > 1:
            outcomes = lru_cache(OUTCOME_CACHE_SIZE)(outcomes)  # shared by the branches

        def choose(choice: int, slots: StepContext) -> Disabled | None:
            results = outcomes(ExactTuple((tuple(slots), slots.head, *slots.values())))
            if len(results) > limit:
                raise BranchLimitExceeded(len(results), action)
            outcome = results[choice] if choice < len(results) else Disabled("it can happen now")
            if isinstance(outcome, Disabled):
                return outcome
            if outcome.error is not None:
                raise outcome.error.with_traceback(None)
            for slot in slots:
                slots[slot] = self.unwrap_node(outcome.values[self.names[slot]])
            for name, messages in outcome.appended.items():
                slots.send(self.slot[name], *messages)
            slots.events = outcome.events
            return None

        is_fair_loss = action == "lose" and self.net.losses == ALL
        # A message's class does not depend on its position in an unordered channel.
        subject = tuple(pair for pair in arguments if pair[0] != "which")

        def fairness_class(choice: int, slots: StepContext) -> Hashable:
            outcome = outcomes(ExactTuple((tuple(slots), slots.head, *slots.values())))[choice]
            detail = None if isinstance(outcome, Disabled) else outcome.fairness_key
            return ExactTuple(("deliver" if is_fair_loss else action, subject, detail))

        for choice in range(limit):
            yield Step(
                action,
                (*arguments, ("way", str(choice + 1))) if choice else arguments,
                kind,
                partial(choose, choice),
                self.footprint(accesses, takes),
                cost=None if cost is None else (self.slot[BUDGET], cost),
                serves=None if serves is None else self.slot.get(serves),
                fairness_class=partial(fairness_class, choice),
                is_fair_loss=is_fair_loss,
                needs_effect=action == "deliver" and self.keeps_delivered,
            )

    def footprint(self, accesses: Accesses, takes: SlotName | None = None) -> Footprint:
        """Translate slot names to indices, skipping those that this layout does not have."""
        reads = dict.fromkeys(self.slot[name] for name in accesses[0] if name in self.slot)
        appends = sorted({self.slot[name] for name in accesses[1] if name in self.slot})
        return Footprint(None if takes is None else self.slot[takes], tuple(reads), tuple(appends))

    # ---- messages --------------------------------------------------------------------------------

    def deliver(self, channel: Channel, duplicate: bool = False) -> Iterator[Step]:
        """Yield the steps that deliver a FIFO channel's head, or any message of an unordered one.

        With `duplicate`, the message also stays in flight.
        """
        (u, v), net = channel, self.net
        keeps_message, takes_head = (
            duplicate or self.keeps_delivered,
            self.is_fifo and not duplicate,
        )

        def act(slots: SlotValues, message: Any) -> Iterator[Outcome | Disabled]:
            if slots.get(("fallen", u, v)):
                yield Disabled(f"the link between {u} and {v} is up")
                return
            execution = StepExecution(self, slots)
            if not takes_head and not keeps_message:
                execution.append(channel, Removal(message))
            fairness_key = None if takes_head and net.losses < ALL else message
            if not slots[v].up:
                yield execution.outcome(fairness_key)
                return
            execution.notify_arrival(u, v, message)
            if ("in doubt", u, v) in self.slot:
                execution.append(("in doubt", u, v), message)
            for after in execution.call_branching(v, "receive", u, message):
                yield after.outcome(fairness_key)

        reads, appends = self.handler_accesses(v, u)
        kind = StepKind.LOSS if duplicate else StepKind.PROTOCOL
        action = "deliver again later" if duplicate else "deliver"
        accesses = [*reads, ("fallen", u, v)], [*appends, ("in doubt", *channel)]
        ends, cost = (("from", u), ("to", v)), self.budget_cost("duplicates" * duplicate)
        if takes_head:
            yield from self.make_steps(action, ends, kind, act, accesses, channel, channel, cost)
        else:
            yield from self.steps_per_message(channel, action, kind, act, accesses, channel, cost)

    def lose(self, channel: Channel) -> Iterator[Step]:
        """Yield the steps that lose a message in flight, and return it under `loss_told`."""
        (u, v), is_reported = channel, self.net.loss_told

        def report_loss(execution: StepExecution, message: Any) -> Iterator[Outcome]:
            if is_reported:
                execution.call(u, "returned", v, message)
            yield from (after.outcome(message) for after in execution.deliver_synchronous())

        def lose_from_fifo(slots: SlotValues, _: Any) -> Iterator[Outcome]:
            messages = slots[channel]
            for k, message in enumerate(() if slots.get(("fallen", u, v)) else messages):
                if not k or not is_same(message, messages[k - 1]):
                    execution = StepExecution(self, slots)
                    execution.values[channel] = messages[:k] + messages[k + 1 :]
                    yield from report_loss(execution, message)

        def lose_from_unordered(slots: SlotValues, message: Any) -> Iterator[Outcome]:
            if not slots.get(("fallen", u, v)):
                execution = StepExecution(self, slots)
                execution.append(channel, Removal(message))
                yield from report_loss(execution, message)

        reads, appends = self.handler_accesses(u) if is_reported else ([], [])
        accesses, ends = ([("fallen", u, v), *reads], appends), (("from", u), ("to", v))
        cost = self.budget_cost("losses")
        if self.is_fifo:
            accesses = [channel, *accesses[0]], appends
            yield from self.make_steps(
                "lose", ends, StepKind.LOSS, lose_from_fifo, accesses, cost=cost
            )
        else:
            yield from self.steps_per_message(
                channel, "lose", StepKind.LOSS, lose_from_unordered, accesses, None, cost
            )

    def steps_per_message(
        self,
        channel: Channel,
        action: str,
        kind: StepKind,
        act: Act,
        accesses: Accesses,
        serves: SlotName | None,
        cost: Callable[[Any], Any] | None,
    ) -> Iterator[Step]:
        """Yield steps for each distinct message that may leave the channel next.

        The channel only selects the message, so the dynamic footprint does not read it.
        """
        limit = 1 if self.is_fifo else self.branch_limits.get(DISTINCT_MESSAGES, 1)
        slot, (reads, appends) = self.slot[channel], accesses

        def dynamic_footprint(number: int, value: Any) -> Footprint | Disabled:
            messages = distinct_messages(value)[: 1 if self.is_fifo else None]
            if len(messages) > limit:
                raise BranchLimitExceeded(len(messages), DISTINCT_MESSAGES)
            if number >= len(messages):
                return Disabled(f"so many messages are on their way to {channel[1]}")
            return replace(narrowed, message=messages[number])

        def act_on_message(
            number: int, slots: SlotValues, head: Any
        ) -> Iterator[Outcome | Disabled]:
            if channel not in slots:  # the dynamic footprint has selected the message
                yield from act(slots, head)
            elif isinstance(picked := dynamic_footprint(number, slots[channel]), Disabled):
                yield picked
            else:
                yield from act(slots, picked.message)

        narrowed = self.footprint((reads, [*appends, channel]))
        for number in range(limit):
            ends = (("from", channel[0]), ("to", channel[1]), ("which", str(number + 1)))
            arguments = ends if number else ends[:2]
            accesses, picked = (
                ([*reads, channel], [*appends, channel]),
                partial(act_on_message, number),
            )
            for step in self.make_steps(
                action, arguments, kind, picked, accesses, None, serves, cost
            ):
                self.dynamic_footprints[step.action, step.arguments] = (
                    slot,
                    partial(dynamic_footprint, number),
                )
                yield step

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

        def act(slots: SlotValues, _: Any) -> Iterator[Outcome]:
            for name in self.timers(slots[node]):
                try:
                    yield from expire(slots, name)
                except HandlerError as error:  # the node's other timers can still fire
                    yield Outcome(slots, {}, name, error=error)

        def expire(slots: SlotValues, name: str) -> Iterator[Outcome]:
            busy = name != node and any(slots[channel] for channel in channels if name in channel)
            if busy:
                self.observe_channels()
                if not self.net.early:
                    self.deferred_timers[node] = name
            if busy == early:
                for after in StepExecution(self, slots).call_branching(node, "timeout", name):
                    yield after.outcome(name)

        def dynamic_footprint(value: Value) -> Footprint | Disabled:
            timers = self.timers(self.wrap_node(node, value))
            if timers == {}:
                return Disabled(f"{node} waits for something")
            adjacent = [
                channel
                for channel in channels
                if any(name != node and name in channel for name in timers)
            ]
            return self.footprint(([*reads, *adjacent], appends))

        action, kind = (
            ("timeout too early", StepKind.LOSS) if early else ("timeout", StepKind.PROTOCOL)
        )
        cost, serves = self.budget_cost("early" * early), None if early else node
        accesses, arguments = ([*reads, *channels], appends), (("node", node),)
        for step in self.make_steps(
            action, arguments, kind, act, accesses, serves=serves, cost=cost
        ):
            self.dynamic_footprints[step.action, step.arguments] = (
                self.slot[node],
                dynamic_footprint,
            )
            yield step

    # ---- links -----------------------------------------------------------------------------------

    def return_message(self, channel: Channel) -> Iterator[Step]:
        """Yield the steps that pass an undelivered message to its sender's `returned`."""
        u, v = channel

        def act(slots: SlotValues, head: Any) -> Iterator[Outcome]:
            execution = StepExecution(self, slots)
            execution.call(u, "returned", v, head)
            yield from (after.outcome() for after in execution.deliver_synchronous())

        ends, queue = (("from", v), ("to", u)), ("back", u, v)
        yield from self.make_steps(
            "return", ends, StepKind.PROTOCOL, act, self.handler_accesses(u), queue, queue
        )

    def detect_disconnect(self, channel: Channel) -> Iterator[Step]:
        """Yield the steps in which the channel's sender detects that its link is down."""
        (u, v), flag = channel, ("fallen", *channel)
        disabled = Disabled(f"{u} has yet to notice that its link to {v} has fallen")

        def act(slots: SlotValues, _: Any) -> Iterator[Outcome | Disabled]:
            if not slots[flag]:
                yield disabled
                return
            execution = StepExecution(self, {**slots, flag: False})
            execution.disconnect([channel])
            yield from (after.outcome() for after in execution.deliver_synchronous())

        reads, appends = self.handler_accesses(u)
        accesses = [flag, *reads, channel], [*appends, ("back", *channel)]
        arguments, kind = self.detection_arguments(channel)
        for step in self.make_steps("notice", arguments, kind, act, accesses, serves=flag):
            dynamic_footprint = partial(footprint_if_half_open, step.footprint, disabled)
            self.dynamic_footprints[step.action, step.arguments] = (
                self.slot[flag],
                dynamic_footprint,
            )
            yield step

    def detection_arguments(self, channel: Channel) -> tuple[tuple[tuple[str, str], ...], StepKind]:
        """The arguments and the kind of the step in which the fall of a link is noticed."""
        return (("node", channel[0]), ("of", channel[1])), StepKind.PROTOCOL

    def relink(self, node: str) -> Iterator[Step]:
        """relink(me): serve the node's first `Close` and `Open` request.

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
            if not execution.has_half_open_link(*change.falls, *change.opens):
                yield from (after.outcome() for after in execution.apply_change(change))

        @cache
        def dynamic_footprint(queue: Queue) -> Footprint | Disabled:
            if not queue:
                return idle
            links = [(node, peer) for peers in queue[0] for peer in peers]
            reads, appends = self.change_accesses(Change(falls=links, opens=links))
            return self.footprint(([requests, *reads], appends))

        for step in self.make_steps(
            "relink", (("node", node),), StepKind.PROTOCOL, act, self.all_accesses()
        ):
            self.dynamic_footprints[step.action, step.arguments] = (
                self.slot[requests],
                dynamic_footprint,
            )
            yield step

    # ---- moves -----------------------------------------------------------------------------------

    def budget_cost(self, name: str) -> BudgetCost | None:
        """Return the cost of one unit of the named budget, or None if it is unlimited."""
        return BudgetCost(name) if name and getattr(self.net, name) < ALL else None

    def move_steps(self) -> Iterator[Step]:
        """Yield the steps of `settles`, `moves` and `may`.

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
                    yield from self.make_steps(action, arguments, kind, act, accesses, cost=cost)
                else:
                    input_slot, effect = (
                        self.move_input_slot(move),
                        partial(self.evaluate_move, move),
                    )
                    yield from self.change_steps(action, arguments, kind, input_slot, effect, cost)

    def move_outcomes(self, move: Move, slots: SlotValues, _: object) -> Iterator[Outcome]:
        return (after.outcome() for after in self.apply_move(move, StepExecution(self, slots)))

    def move_accesses(self, move: Move) -> Accesses:
        """Return the slots that a built-in move reads, and those that it appends to."""
        if not isinstance(move, Crash | Restart):
            return self.change_accesses(change_of(move))
        reads, appends = self.handler_accesses(move.who)
        return [*reads, ("wish", move.who, "") if isinstance(move, Crash) else ORIGIN], appends

    def apply_move(self, move: Move, execution: StepExecution) -> Iterator[StepExecution]:
        """Yield each branch of a built-in move, or none if it is disabled."""
        match move:
            case Restart(who) if not execution.values[who].up:
                execution.reset(who)
                execution.values[who] = replace(execution.values[who], up=True)
                yield from execution.call_branching(who, "start")
            case Tell(who) if execution.values[who].up:
                yield from execution.apply_change(change_of(move))
            case Crash(who) if execution.values[who].up:
                execution.values[who] = replace(execution.values[who], up=False)
                execution.values["wish", who, ""] = ()
                yield execution
            case Walk(who, leaves, joins) if execution.values[who].up:
                links, change = execution.values[who].links, change_of(move)
                possible = leaves in (None, *links) and joins not in links
                if possible and not execution.has_half_open_link(*change.falls, *change.opens):
                    yield from execution.apply_change(change)

    def evaluate_move(self, move: Callable[[Any], object], argument: object) -> Change | str:
        change = super().evaluate_move(move, argument)
        for name in change.forgets if isinstance(change, Change) else ():
            if name not in self.origin_nodes and self.depends_on_origin(name):
                raise BranchLimitExceeded(1, RESETS)
        return change

    def change_steps(
        self,
        action: str,
        arguments: tuple[tuple[str, str], ...],
        kind: StepKind,
        input_slot: SlotName,
        effect: Callable[[Any], Change | str],
        cost: Callable[[Any], Any] | None = None,
        serves: SlotName | None = None,
        awaited_ends: Sequence[Channel] | None = None,
        deferred_reason: str = "it can happen now",
        max_accesses: Accesses | None = None,
    ) -> Iterator[Step]:
        """Yield the steps of a move whose `effect` is a function of one slot.

        `awaited_ends` must have detected any disconnect first; by default, the ends of the links
        that change. `deferred_reason` is reported if a receiver returns LATER. `max_accesses`
        bounds the accesses of all possible effects.
        """

        effect = memoize(effect)

        def ends_to_await(change: Change) -> Sequence[Channel]:
            """Return `awaited_ends`, or none for a change that no node observes."""
            is_invisible = serves == GROUND and change == Change(ground=change.ground)
            return () if is_invisible else awaited_ends or ()

        @memoize
        def dynamic_footprint(argument: Any) -> Footprint | Disabled:
            change = effect(argument)
            if isinstance(change, str):
                return Disabled(change, permanent=isinstance(change, PermanentReason))
            reads, appends = self.change_accesses(change, argument)
            flags = [("fallen", *channel) for channel in ends_to_await(change)]
            return self.footprint(([input_slot, *flags, *reads], appends))

        def act(slots: SlotValues, _: Any) -> Iterator[Outcome | Disabled]:
            change = effect(self.move_argument(input_slot, self.unwrap_node(slots[input_slot])))
            if isinstance(change, str):
                yield Disabled(change, permanent=isinstance(change, PermanentReason))
                return
            for name in change.required_nodes:
                if not slots[name].up:
                    yield Disabled(f"{name} is running")
                    return
            execution = StepExecution(self, slots)
            if change.ground is not None:
                execution.values[GROUND] = change.ground
            if awaited_ends is None and execution.has_half_open_link(*change.falls, *change.opens):
                yield Disabled("what has fallen there has been noticed")
                return
            for u, v in ends_to_await(change):
                if slots.get(("fallen", u, v)):
                    yield Disabled(f"{u} has noticed that its link to {v} has fallen")
                    return
            happened = False
            for after in execution.apply_change(change):
                happened = True
                yield after.outcome()
            if not happened:
                yield Disabled(
                    deferred_reason, permanent=isinstance(deferred_reason, PermanentReason)
                )

        flags = [("fallen", *channel) for channel in awaited_ends or ()]
        accesses = (
            self.all_accesses()
            if max_accesses is None
            else ([input_slot, *flags, *max_accesses[0]], max_accesses[1])
        )
        for step in self.make_steps(
            action, arguments, kind, act, accesses, serves=serves, cost=cost
        ):
            slot = self.slot[input_slot]
            self.dynamic_footprints[step.action, step.arguments] = (
                slot,
                lambda value: dynamic_footprint(self.move_argument(input_slot, value)),
            )
            yield step

    # ---- the model -------------------------------------------------------------------------------

    def model(self, name: str = "network") -> Model:
        """Return the transition system, without properties."""
        initial_states, steps = distinct(self.initial_states()), tuple(self.steps())
        layout = Layout(self.slot_specs())
        hints = ReductionHints(
            self.dynamic_footprints, commute=self.commute, seems_idle=self.seems_idle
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


def move_label(move: Any) -> tuple[str, tuple[tuple[str, str], ...]]:
    """Return the action and the arguments that name a move in traces."""
    if not isinstance(move, Tell | Walk | Crash | Restart):
        name = getattr(move, "__name__", "happens")
        return name + MOVE_SUFFIX * (name in RESERVED_ACTIONS), ()
    values = [(field.name, getattr(move, field.name)) for field in fields(move)]
    arguments = tuple((name, stable_str(value)) for name, value in values if value is not None)
    return type(move).__name__.lower(), arguments


def footprint_if_half_open(
    footprint: Footprint, disabled: Disabled, is_half_open: Any
) -> Footprint | Disabled:
    return footprint if is_half_open else disabled
