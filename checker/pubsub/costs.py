"""What a protocol costs over all runs (`check --cost`): the greatest number of messages, and the
longest chains in which one message leads to another.

A run is a path through the finite graph of states.  A state holds *items*: the messages under way,
and the events that brokers keep.  A step leads from an item to those that come of it, so a chain is
a path from item to item.  Both questions ask for the heaviest path of a finite graph.  There is
none where a path can go round and gain.

An event comes of whatever held it before the step: it bears a mark, so that nothing here knows what
brokers do with events.  Any other message comes of the one that its sender has just taken.  If
there is none, a chain begins.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, is_dataclass, replace
from functools import cache, partial
from itertools import count
from math import inf
from time import monotonic
from typing import Any, NamedTuple, get_args

from roamcheck.checker.engines.memo_tables import Row
from roamcheck.checker.engines.memoized import MemoizedSearch
from roamcheck.checker.engines.reference import OFTEN
from roamcheck.checker.liveness.graph import Adjacency, cyclic_sccs
from roamcheck.checker.verdict import Progress
from roamcheck.model.interface import Slot, State, Step, fire
from roamcheck.model.pubsub.build import build
from roamcheck.spec.errors import (
    UsageError,
)
from roamcheck.spec.fields import hints
from roamcheck.spec.messages import KINDS, EventId, Frame, Message, PubFor, Rep, kind

from .config import ScenarioConfig

Observe = Callable[[Progress], None]
MOST = 20_000  # states
# A chain as one number, so that the longest has the largest: its links, those between brokers, and
# what brokers have to do.
LINK, BETWEEN = 1 << 40, 1 << 20


class Chain(NamedTuple):
    """How long one thing leads to another."""

    client_links: int
    broker_links: int
    matchings: int  # brokers that match the event; of other messages: that handle one


@dataclass(frozen=True, slots=True)
class Cost:
    """The most over all runs; None: there is no most, since a run goes round for ever."""

    messages: int | None
    chains: Mapping[str, Chain | None]  # by the kind of message that begins them


class Marked(str):
    """An event that knows the node of its item."""

    __slots__ = ("node",)
    node: int

    def __new__(cls, event: str, node: int) -> Marked:
        marked = super().__new__(cls, event)
        marked.node = node
        return marked


@dataclass
class Items:
    """The graph of all items.  Node 0 is where chains end; each state has a node for the run, and
    one for each of its items.
    """

    question: ScenarioConfig
    search: Any  # its states are rows
    graph: Adjacency = field(default_factory=Adjacency)
    weights: list[int] = field(default_factory=list)  # by edge
    sent: list[Any] = field(default_factory=list)  # what is under way at the beginning
    # by the kind of message: the nodes where chains begin
    begins: defaultdict[str, set[int]] = field(default_factory=lambda: defaultdict(set))
    sizes: dict[int, int] = field(default_factory=dict)  # how many items: by the number of a value
    # of the state that is looked at: its items, and the node of a message by its id
    held: dict[Slot, Sequence[Any]] = field(default_factory=dict)
    nodes: dict[int, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        w = self.question.world()
        self.brokers, self.channels = {*w.broker.values()}, {*w.channel.values()}
        self.clients = {*w.subscriber, *w.publisher}
        # what comes back has slots of its own
        self.slots = sorted(self.brokers | self.channels | {w.slot[name] for name in w.pending})
        self.doubted = {w.slot["in doubt", *way] for way in w.doubted}

    def connect(self, observe: Observe | None) -> None:
        """Find all nodes and edges."""
        due = monotonic()
        search, sizes, first = self.search, self.sizes, [1]
        for row in search.states:
            for slot in self.slots:
                if row[slot] not in sizes:
                    sizes[row[slot]] = len(self.items(slot, search.values[row[slot]]))
            first.append(first[-1] + 1 + sum(sizes[row[slot]] for slot in self.slots))
        begin = search.state(search.states[0])
        self.sent = [item for slot in self.slots for item in self.items(slot, begin[slot])]
        for node, item in enumerate(self.sent, first[0] + 1):
            self.begins[kind(item)].add(node)
        self.graph.out.extend([0, 0])
        for i, row in enumerate(search.states):
            edges: list[list[tuple[int, int]]] = [[] for _ in range(first[i], first[i + 1])]
            state = self.marked(row, first[i] + 1)
            if observe is not None and (now := monotonic()) >= due:
                left, taken = len(search.states) - i, now - search.began
                observe(Progress(i, len(self.weights), left, search.depth(i), taken))
                due = now + OFTEN
            for number, after in search.onward(row, bool(search.quiescent[i])):
                there = first[search.number[after]]
                for source, target, weight in self.leads(number, state, after, there):
                    edges[(source or first[i]) - first[i]].append((target, weight))
            for one in edges:
                self.graph.targets.extend([target for target, _ in one])
                self.weights += [weight for _, weight in one]
                self.graph.out.append(len(self.weights))

    def items(self, slot: Slot, value: Any) -> Sequence[Any]:
        """The events that a broker keeps, or the messages of a link."""
        if slot not in self.brokers:
            return value  # type: ignore[no-any-return]
        found: list[str] = []
        changed(value, None, lambda event: found.append(event) or event)  # type: ignore[func-returns-value]
        return found

    def marked(self, row: Row, node: int) -> State:
        """The state, whose items know their nodes, from `node` on."""
        state, numbers = self.search.state(row), count(node)
        marked: list[Any] = list(state)
        self.nodes.clear()
        full = [slot for slot in self.slots if self.sizes[row[slot]]]
        for slot in full:
            if slot in self.brokers:
                marked[slot] = changed(
                    state[slot], None, lambda event: Marked(event, next(numbers))
                )
                continue
            copies = []
            for message in state[slot]:
                number = next(numbers)
                copies.append(changed(message, None, partial(Marked, node=number)))
                self.nodes[id(copies[-1])] = number
            marked[slot] = tuple(copies)
        self.held = {slot: self.items(slot, marked[slot]) for slot in full}
        return tuple(marked)

    def leads(
        self, number: int, state: State, row: Row, there: int
    ) -> Iterator[tuple[int, int, int]]:
        """The edges of a step to the state of a row, whose nodes begin at `there`: source (0: the
        run), target and weight.
        """
        step = self.search.model.steps[number]
        takes, head, gain = step.touches.takes, 0, 0
        if takes is not None:
            message = state[takes][0]
            head = self.nodes[id(message)]
            if step.action == "deliver":
                gain = self.gain(step, message)
                yield head, 0, gain
        after, sent, node = fire(self.search.model, step, state), 0, there
        assert isinstance(after, tuple)
        for slot in [slot for slot in self.slots if self.sizes[row[slot]]]:
            same = after[slot] is state[slot]
            for item in self.held[slot] if same else self.items(slot, after[slot]):
                node += 1
                known = self.nodes.get(id(item), 0)  # it was there, or is the one taken, sent on
                sent += slot in self.channels and known in (0, head)
                event = item if slot in self.brokers else event_of(item)
                if event is not None:
                    source = getattr(event, "node", 0)
                else:
                    source = known or (head if gain else 0)
                if source:
                    yield source, node, gain * (source == head and slot not in self.doubted)
                else:
                    self.begins[kind(item)].add(node)
        yield 0, there, sent

    def gain(self, step: Step, message: Message) -> int:
        """What a chain gains when a message arrives."""
        ends = dict(step.arguments)
        inner = message.message if isinstance(message, Frame) else message
        matched = isinstance(inner, Rep | PubFor) or bool(getattr(inner, "matched", ()))
        between = not self.clients & {ends["from"], ends["to"]}
        return LINK + BETWEEN * between + (ends["to"] not in self.clients and not matched)


def cost(question: ScenarioConfig, most: int = MOST, observe: Observe | None = None) -> Cost | str:
    """The cost over all runs, or why it is unknown.  Raises UsageError."""
    see_that_it_counts(question)
    search = MemoizedSearch(build(question.world(), ()), most, None, False)
    explored = search.explore(observe)
    if explored.failed is not None:
        return f"a step fails: {explored.failed}"
    if not explored.complete:
        return "interrupted" if explored.interrupted else f"there are more than {most:,} states"
    found = Items(question, search)
    found.connect(observe)
    heaviest = longest(found.graph, found.weights)
    messages = len(found.sent) + heaviest[1]
    chains = {
        name: max(heaviest[node] for node in found.begins[name])
        for name in dict.fromkeys(KINDS.values())
        if name in found.begins
    }
    return Cost(
        None if messages == inf else int(messages),
        {name: None if chain == inf else unpacked(int(chain)) for name, chain in chains.items()},
    )


def see_that_it_counts(question: ScenarioConfig) -> None:
    """Raises UsageError where messages cannot be counted."""
    if question.assume.client_links == "instant":
        raise UsageError("--cost counts what is on links: say --client-links queued")
    if question.scenario.overlay is not None:
        raise UsageError(
            "--cost counts no heartbeats: leave it out where the overlay is one by messages"
        )


def unpacked(chain: int) -> Chain:
    """The numbers that are in one."""
    links, rest = divmod(chain, LINK)
    between, work = divmod(rest, BETWEEN)
    return Chain(links - between, between, work)


def longest(graph: Adjacency, weights: list[int]) -> list[float]:
    """By node, the weight of the heaviest path from there; inf where one goes round and gains."""
    heaviest: list[float] = [0] * (len(graph.out) - 1)
    for component in cyclic_sccs(range(len(heaviest)), graph.successors):
        inside = [
            weights[edge]
            for node in component
            for edge in range(graph.out[node], graph.out[node + 1])
            if graph.targets[edge] in component
        ]
        if any(inside):
            for node in component:
                heaviest[node] = inf
    changes = True
    while changes:  # most edges lead to a node of a higher number
        changes = False
        for node in reversed(range(len(heaviest))):
            for edge in range(graph.out[node], graph.out[node + 1]):
                onward = weights[edge] + heaviest[graph.targets[edge]]
                if onward > heaviest[node]:
                    heaviest[node], changes = onward, True
    return heaviest


# ---- events in values ----------------------------------------------------------------------------


def event_of(message: Any) -> str | None:
    """The event that a message carries."""
    return getattr(getattr(message, "message", message), "event", None)


def changed(value: Any, hint: Any, change: Callable[[str], str]) -> Any:
    """A copy of a value of this type, with each event in it changed."""
    if hint is EventId:
        return change(value)
    of: Any = type(value)
    if is_dataclass(of) or hasattr(of, "_fields"):
        parts = {
            name: changed(getattr(value, name), part, change)
            for name, part in hints(of)
            if may_hold(part)
        }
        return replace(value, **parts) if is_dataclass(of) else value._replace(**parts)
    if isinstance(value, tuple):
        kinds = get_args(hint)
        kinds = kinds[:1] * len(value) if kinds[-1] is ... else kinds
        return tuple(changed(one, part, change) for one, part in zip(value, kinds, strict=True))
    return value


@cache
def may_hold(hint: Any) -> bool:
    """A value of this type may hold an event."""
    if hint in (EventId, Message):
        return True
    if is_dataclass(hint) or hasattr(hint, "_fields"):
        return any(may_hold(part) for _, part in hints(hint))
    return any(map(may_hold, get_args(hint)))
