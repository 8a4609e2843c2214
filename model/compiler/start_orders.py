"""Find every initial state that starting a network's nodes in some order can produce.

Nodes start concurrently, so any order is possible. No `start` handler sees another's effects. But
the order can matter to two kinds of node: a receiver on a `synchronous` link, which delivers at
once, and an *observer*, which monitors other nodes.

Running all n! orders would be too slow. So the deliveries and observer calls that one `start`
causes are treated as a *thread*. The threads are interleaved, and equal states are merged. That
takes only 2^n states if the threads commute.

Some interleavings match no real order of starts. So they only suggest which orders to try, and show
when to stop. `StepExecution.start` then runs each order.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import permutations
from math import factorial
from typing import Any, NamedTuple

from roamcheck.nodes.errors import HandlerError, ModelError
from roamcheck.nodes.values.identity import identity

from .execution import StepExecution
from .layout import SlotName
from .network_layout import NetworkLayout

MAX_THREADS = 12  # the most threads that may be ready to advance in one state
MAX_STEPS = 50_000  # enough for MAX_THREADS requests and their replies, if they commute
# A mutable node has one variant per order of its dict entries, so up to n! of them. Each further
# variant counts as this many steps towards MAX_STEPS.
VARIANT_STEPS = 10
MAX_RUNS = factorial(7)  # the most runs of all `start` handlers, if every order must be tried
FAILURE = "failure"  # the result of an interleaving in which a handler raises

Order = tuple[str, ...]
Appended = Mapping[SlotName, tuple[Any, ...]]
Calls = tuple[tuple[str, tuple[Any, ...]], ...]  # for each observer, the calls appended to it


class Thread(NamedTuple):
    """The deliveries and observer calls that one node's `start` has caused and that are pending."""

    hops: int  # the `synchronous` links that its messages have crossed so far
    messages: tuple[tuple[str, str, Any], ...]  # on `synchronous` links: sender, receiver, message
    observations: tuple[Calls, ...]  # one entry per hop


class Interleaving(NamedTuple):
    """A state in which all nodes have started, and some threads have advanced."""

    values: Mapping[SlotName, Any]
    appended: Appended  # the items added to channels and queues since all nodes started
    threads: Mapping[str, Thread]  # the unfinished threads, by the node that started them
    order: Order  # the order in which the threads first advanced


class TooManyOrders(Exception):
    """The interleavings exceed MAX_THREADS or MAX_STEPS."""


class StartOrders:
    """Tries the orders of starting the nodes, from the slot values `slots` of one configuration.

    `is_sampled` becomes true if an order that may matter was left out.
    """

    def __init__(self, layout: NetworkLayout, slots: Mapping[SlotName, Any]) -> None:
        self.layout = layout
        self.slots = slots
        self.is_sampled = False
        self.steps = 0
        self.senders: set[str] = set()  # the nodes that start a thread
        self.groups = {name: {*layout.synchronous_closure(name)} for name in layout.nodes}
        observers = layout.observers
        # The nodes that a thread can change.
        self.shared = [n for n in layout.nodes if n in observers or len(self.groups[n]) > 1]

    def run(self, order: Sequence[str]) -> list[StepExecution]:
        """Start the nodes in `order` and then all other nodes, and return each possible outcome."""
        others = [name for name in self.layout.nodes if name not in order]
        return self.layout.begin_step(self.slots).start([*order, *others])

    def other_branches(self) -> Iterator[StepExecution]:
        """Yield an execution for each initial state that the listed start order cannot produce."""
        if not self.shared:
            return
        beginnings = self.beginnings()
        if len(self.senders) < 2:
            return
        found = {*map(self.result, self.run(()))}

        def new_branches(order: Order) -> Iterator[StepExecution]:
            for branch in self.run(order):
                if (result := self.result(branch)) not in found:
                    found.add(result)
                    yield branch

        try:
            proposals = {
                result: order for each in beginnings for result, order in self.interleave(*each)
            }
        except TooManyOrders:
            pass
        else:
            for order in dict.fromkeys(o for key, o in proposals.items() if key not in found):
                yield from new_branches(order)
            if proposals.keys() <= found:
                return
        for order in self.remaining_orders(len(beginnings)):
            yield from new_branches(order)

    def remaining_orders(self, branches: int) -> Sequence[Order]:
        """Return the start orders to try: all, or if too many, each rotation and its reverse."""
        names = sorted(self.senders)
        if self.layout.observers and not self.senders <= self.groups[names[0]]:
            # A node that sends nothing matters too: until it starts, it can delay the messages of
            # its synchronous neighbours, while an observer sees other messages.
            names = sorted(self.senders.union(*(self.groups[name] for name in names)))
        if factorial(len(names)) * branches <= MAX_RUNS:
            return [*permutations(names)]
        self.is_sampled = True
        rotations = [(*names[k:], *names[:k]) for k in range(len(names))]
        return rotations + [order[::-1] for order in rotations]

    # ---- results ---------------------------------------------------------------------------------

    def result(self, branch: StepExecution) -> Hashable:
        """Return a key for the initial state to which a finished branch leads."""
        if branch.error is not None:
            return FAILURE
        calls, appended = self.split(branch)
        return self.key(self.observe(branch.values, calls), appended, self.layout.nodes)

    @staticmethod
    def key(values: Mapping[SlotName, Any], appended: Appended, nodes: Iterable[str]) -> Hashable:
        # Timer countdowns are left out: no time has passed, so the nodes determine them.
        states = tuple(identity(values[name].with_clocks()) for name in nodes)
        return states, frozenset((slot, identity(items)) for slot, items in appended.items())

    def split(self, branch: StepExecution) -> tuple[Calls, Appended]:
        """Return what a branch has appended to observers, and to the other slots."""
        appended = {slot: tuple(items) for slot, items in branch.appended.items() if items}
        calls = tuple((name, appended.pop(name)) for name in self.shared if name in appended)
        return calls, appended

    def observe(self, values: Mapping[SlotName, Any], calls: Calls) -> Mapping[SlotName, Any]:
        append = self.layout.append_to_node
        return {**values, **{name: append(name, values[name], items) for name, items in calls}}

    # ---- threads ---------------------------------------------------------------------------------

    def beginnings(self) -> list[tuple[Interleaving, Appended]]:
        """Return each state after all `start` calls and before any delivery, with the queued
        items.
        """
        states = [Interleaving(self.slots, {}, {}, ())]
        for name in self.layout.nodes:
            states = [
                self.after(state, name, Thread(0, (), ()), branch)
                for state in states
                for branch in self.layout.begin_step(state.values).call_branching(
                    name, "start", settle=False
                )
            ]
        self.senders = {name for state in states for name in state.threads}
        return [(state._replace(appended={}), state.appended) for state in states]

    def after(
        self, state: Interleaving, name: str, thread: Thread, branch: StepExecution
    ) -> Interleaving:
        """Return the state in which the thread of node `name` has made the calls in `branch`."""
        if branch.error is not None:
            raise branch.error
        calls, appended = self.split(branch)
        observations = (*thread.observations, calls) if calls else thread.observations
        thread = Thread(thread.hops + 1, tuple(branch.sync_queue), observations)
        threads = with_thread(state.threads, name, thread)
        return Interleaving(branch.values, joined(state.appended, appended), threads, state.order)

    def interleave(self, first: Interleaving, sent: Appended) -> Iterator[tuple[Hashable, Order]]:
        """Yield the `result` of each interleaving, with an order of starts that may produce it.

        `sent` is what the starts themselves appended to channels and queues.
        """
        # Caches each thread's key by `id`, since most states share most of their threads. The entry
        # also holds the thread, so that its `id` is not reused.
        encoded: dict[int, tuple[str, Thread]] = {}

        def thread_key(thread: Thread) -> str:
            if id(thread) not in encoded:
                encoded[id(thread)] = identity((*thread,)), thread
            return encoded[id(thread)][0]

        seen = set()
        queue = [first]
        for state in queue:  # the queue grows during the loop
            if not state.threads:
                appended = joined(sent, state.appended)
                yield self.key(state.values, appended, self.layout.nodes), state.order
            for name in self.competitors(state):
                order = state.order if name in state.order else (*state.order, name)
                try:
                    successors = self.advance(state._replace(order=order), name)
                except HandlerError, ModelError:  # reported only if a real order raises too
                    yield FAILURE, order
                    continue
                for after in successors:
                    threads = frozenset((n, thread_key(t)) for n, t in after.threads.items())
                    key = self.key(after.values, after.appended, self.shared), threads
                    if key not in seen:
                        seen.add(key)
                        queue.append(after)

    def competitors(self, state: Interleaving) -> list[str]:
        """Return the threads that may advance next. Raises TooManyOrders."""
        # As in `StepExecution`, messages go breadth first, and observers are called afterwards.
        names = [*state.threads]
        if hops := {name: t.hops for name, t in state.threads.items() if t.messages}:
            leader = min(hops, key=hops.__getitem__)
            # Threads in different groups never reach the same node, so one order is enough.
            names = [n for n in hops if hops[n] == hops[leader] and n in self.groups[leader]]
        # A snapshot runs each handler on all of its variants, which differ in dict order.
        variants = (getattr(state.values[name].node, "variants", ()) for name in self.shared)
        copies = max(1, *map(len, variants))
        self.steps += len(names) * (1 + VARIANT_STEPS * (copies - 1))
        if len(names) > MAX_THREADS or self.steps > MAX_STEPS:
            raise TooManyOrders
        return names

    def advance(self, state: Interleaving, name: str) -> list[Interleaving]:
        """Deliver a thread's messages, or if it has none, make its next calls of observers."""
        thread = state.threads[name]
        if not thread.messages:
            calls, *later = thread.observations
            threads = with_thread(state.threads, name, Thread(0, (), tuple(later)))
            return [state._replace(values=self.observe(state.values, calls), threads=threads)]
        branches = [self.layout.begin_step(state.values)]
        for sender, to, message in thread.messages:
            for branch in branches:
                branch.notify_arrival(sender, to, message)
            branches = [
                after
                for branch in branches
                for after in branch.call_branching(to, "receive", sender, message, settle=False)
            ]
        return [self.after(state, name, thread, branch) for branch in branches]


def with_thread(threads: Mapping[str, Thread], name: str, thread: Thread) -> Mapping[str, Thread]:
    """Return the threads with this one replaced, or removed if it has finished."""
    updated = {**threads, name: thread}
    if not thread.messages and not thread.observations:
        del updated[name]
    return updated


def joined(first: Appended, second: Appended) -> Appended:
    return {**first, **{slot: first.get(slot, ()) + items for slot, items in second.items()}}
