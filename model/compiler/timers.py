"""Build the steps of the model in which a node's timers fire.

In a timed model, a timer fires when its duration has passed. In an untimed model, it may fire at
any moment.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from functools import cache

from roamcheck.model.hooks import ModelHooks
from roamcheck.model.interface import Disabled, Footprint, Step, StepKind
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.runtime import ELAPSE, runtime_of, shared_runtime
from roamcheck.nodes.snapshot import node_class

from .execution import Outcome
from .layout import Accesses, Channel, NodeLayout
from .network_layout import NetworkLayout
from .steps import Cost, FlippedName, SlotValues, StepFactory


def expire(layout: NodeLayout, slots: SlotValues, node: str, timer: str) -> list[Outcome]:
    """Call the node's `timeout` handler for one timer, and return the outcomes.

    Each outcome has a key, by which fairness forces an active timer to fire eventually. The key is
    the timer's name, but switches at each reset. So a timer that is reset forever need not fire.
    """
    key = FlippedName(timer) if (timer,) in slots[node].clocks else timer
    try:
        branches = layout.begin_step(slots).call_branching(node, "timeout", timer)
        return [after.outcome(key) for after in branches]
    except HandlerError as error:  # the node's other timers can still fire
        return [Outcome(slots, {}, key, error=error)]


def timed_timeouts(factory: StepFactory, node: str) -> Iterator[Step]:
    """Yield the steps that fire the timers whose minimum duration has passed.

    A node's `clocks` hold (timer, ticks until it may fire, ticks until it must). If a timer must
    fire, its outcomes are marked urgent, which keeps time from passing.
    """
    layout = factory.layout
    # A program's event loop has timers of its own, which stand for work that must be done.
    counts_ticks = isinstance(layout, NetworkLayout) and not layout.learned.has_common_clock
    flips_keys = counts_ticks and not layout.has_handler(node, ELAPSE)

    def act(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
        ready = [(name, latest) for name, earliest, latest in slots[node].clocks if not earliest]
        if not ready:
            yield Disabled(f"a timer of {node} has run for its minimum duration")
        for name, latest in ready:
            # A timer whose minimum is 0, or is rounded to 0, is always ready. But if it keeps being
            # restarted, it need not fire. So switch its fairness key at each tick.
            key = FlippedName(name) if flips_keys and latest % 2 else name
            for outcome in expire(layout, slots, node, name):
                yield outcome._replace(fairness_key=key, is_urgent=not latest)

    accesses = layout.handler_accesses(node)
    arguments = (("node", node),)
    return factory.make_steps("timeout", arguments, StepKind.PROTOCOL, act, accesses, serves=node)


class UntimedTimeouts:
    """Builds the steps that fire a node's timers in a model without latencies.

    A timer may fire at any moment or, if the nodes share a clock, at any moment after it is due. A
    timer named after a neighbour is *busy* while a message is in flight between the two nodes. With
    `is_early`, the steps fire only busy timers, and otherwise only the other timers. `on_busy(node,
    timer)` is called for each busy timer.
    """

    def __init__(
        self, factory: StepFactory, node: str, on_busy: Callable[[str, str], None], is_early: bool
    ) -> None:
        self.factory = factory
        self.layout = factory.layout
        self.node = node
        self.on_busy = on_busy
        self.is_early = is_early
        layout = self.layout
        self.counts_down = isinstance(layout, NetworkLayout) and layout.learned.has_common_clock
        self.channels: dict[str, list[Channel]] = {  # by peer
            peer: [end for end in ((node, peer), (peer, node)) if end in self.layout.slot]
            for peer in self.layout.nodes
            if peer != node
        }
        # The slots that the node's handlers may read, and append to.
        self.reads, self.appends = self.layout.handler_accesses(node)
        self.cached_footprint = cache(self.footprint)
        self.waiting = cache(self.unmet_condition)

    def steps(self, cost: Cost | None = None) -> Iterator[Step]:
        """Return the steps that fire the node's timers, each charging `cost` if it is given.

        An early timeout is a fault, which need never happen. A normal one is a fair step of the
        node.
        """
        action = "timeout too early" if self.is_early else "timeout"
        kind, serves = (StepKind.LOSS, None) if self.is_early else (StepKind.PROTOCOL, self.node)
        arguments = (("node", self.node),)
        # Any peer might have a timer named after it, so declare the channels of all of them.
        accesses = self.accesses(*self.channels)
        tested = self.footprint(*self.channels).emptiness_only
        steps = self.factory.make_steps(
            action,
            arguments,
            kind,
            self.act,
            accesses=accesses,
            serves=serves,
            cost=cost,
            emptiness_only=tested,
        )
        return self.factory.with_dynamic_footprint(steps, self.node, self.dynamic_footprint)

    def accesses(self, *timers: str) -> Accesses:
        """Return the accesses of a timeout, with the channels of the peers that `timers` name."""
        channels = [end for peer, ends in self.channels.items() if peer in timers for end in ends]
        observed = self.layout.fault_reads("observe", *channels)
        return [*self.reads, *channels, *observed], self.appends

    def footprint(self, *peers: str) -> Footprint:
        """Return the footprint while timers for these peers are active.

        The channels to and from those peers are only tested for being empty, unless the node's
        handlers read them anyway.
        """
        ends = [end for peer in peers for end in self.channels[peer] if end not in self.reads]
        tested = tuple(self.layout.slot[end] for end in dict.fromkeys(ends))
        return replace(self.factory.footprint(self.accesses(*peers)), emptiness_only=tested)

    def dynamic_footprint(self, state: NodeState) -> Footprint | Disabled:
        """Return the footprint that reads only the channels of peers with an active timer."""
        if timers := self.timers(state):
            return self.cached_footprint(*filter(timers.__contains__, self.channels))
        return self.no_timer(state)

    def timers(self, state: NodeState) -> Collection[str]:
        """Return the active timers that are due, or all active ones if timers do not count down."""
        if self.counts_down:
            return [name for name, earliest, _ in state.clocks if not earliest]
        return self.layout.timers(state)

    def no_timer(self, state: NodeState) -> Disabled:
        if self.counts_down and state.clocks:
            return Disabled(f"a timer of {self.node} is due")
        return Disabled(f"{self.node} {'has an active timer' if state.up else 'is running'}")

    def is_busy(self, slots: SlotValues, timer: str) -> bool:
        """Return whether the timer names a peer with a message in flight. If so, call `on_busy`."""
        is_busy = timer in self.channels and self.sees_traffic(slots, timer)
        if is_busy:
            self.on_busy(self.node, timer)
        return is_busy

    def sees_traffic(self, slots: SlotValues, timer: str) -> bool:
        return any(map(self.layout.begin_step(slots).has_traffic, self.channels[timer]))

    def act(self, slots: SlotValues, _: object) -> Sequence[Outcome | Disabled]:
        """Return the outcomes of each timer that may fire, or else the unmet condition."""
        node = self.node
        timers = self.timers(slots[node])
        # A timer is busy if it names a peer with a message in flight. Early steps fire exactly the
        # busy timers, and normal steps the others.
        ready = []
        for name in timers:
            if self.is_busy(slots, name) == self.is_early:
                ready.append(name)
        if not ready:
            return [self.waiting(*timers) if timers else self.no_timer(slots[node])]
        outcomes: list[Outcome | Disabled] = []
        for name in ready:
            outcomes += expire(self.layout, slots, node, name)
        return outcomes or [self.factory.deferral(node, "timeout")]

    def unmet_condition(self, *timers: str) -> Disabled:
        """Return why none of these active timers may fire."""
        if self.is_early:
            return Disabled(f"a message is in flight between {self.node} and a peer that it awaits")
        return Disabled(f"no message is in flight between {self.node} and {' or '.join(timers)}")


def timeouts_of(layout: NetworkLayout, node: str) -> type[UntimedTimeouts]:
    runtime = shared_runtime(runtime_of(node_class(each[node])) for each in layout.initial_nodes)
    return ModelHooks.of(runtime).timeouts()
