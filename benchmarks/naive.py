"""Check a network's invariants by memoized breadth-first search, and print the number of states.

    python benchmarks/naive.py FILE [NAME=VALUE ...]

This is the checker that a user could write instead of using roamcheck, which it does not import.
It numbers the distinct nodes and messages, and keeps the result of each call in a dict. It has no
guards, and ignores aliasing and the order of dicts and sets.

It supports only what its benchmark cases need: deterministic class nodes and frozen nodes, timers,
actions, frozen monitors, `order`, `losses=ALL`, `always` and `when_quiescent`.
"""

import gc
import inspect
import pickle
import sys
from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import cache
from importlib import import_module
from itertools import permutations, product
from pathlib import Path
from types import SimpleNamespace
from typing import Any

State = tuple[Any, ...]  # the number of each node, then the message numbers of each channel
Effect = tuple[int, list[tuple[str, int]]]  # the next node, and each receiver and message
Invariant = Callable[..., bool]

LATER = object()
ATOMS = {str, int, bool, bytes, float, type(None)}
numbers: dict[Hashable, int] = {}
values: list[Any] = []
outbox: list[tuple[str, Any]] = []


class Node:
    """Stands in for roamcheck.Node."""

    def __new__(cls, *args: Any) -> Any:
        # `__init__` may read the name, which is known only once the network is built.
        def build(name: str) -> Node:
            node = object.__new__(cls)
            node.name = name
            node.__init__(*args)
            return node

        return build

    def __reduce__(self) -> tuple[Any, ...]:
        return object.__new__, (type(self),), self.__dict__

    def send(self, receiver: str, message: Any) -> None:
        outbox.append((receiver, clone(message)))

    def broadcast(self, receivers: Sequence[str], message: Any) -> None:
        for receiver in receivers:
            if receiver != self.name:
                self.send(receiver, message)


def clone(value: Any) -> Any:
    return pickle.loads(pickle.dumps(value))


def key(value: Any) -> Hashable:
    """Return a hashable value that is equal for equal contents."""
    kind = type(value)
    if kind in ATOMS:
        return value
    if kind is dict:
        return frozenset([(name, key(item)) for name, item in value.items()])
    if isinstance(value, list | tuple):
        return tuple([key(item) for item in value])
    if kind is set:
        return frozenset(value)
    return kind, key(value.__dict__)


def number(value: Any, is_mutable: bool) -> int:
    """Return a small integer for each distinct node or message."""
    found = numbers.setdefault(key(value) if is_mutable else value, len(values))
    if found == len(values):
        values.append(value)
    return found


def call(node: int, handler: str, *args: Any) -> Effect | None:
    """Return the effect of a handler, or None if it defers its message."""
    value = values[node]
    is_mutable = isinstance(value, Node)
    if is_mutable:
        value = clone(value)
        outbox.clear()
        getattr(value, handler)(*args)
        sends = outbox
    else:
        result = getattr(value, handler)(*args)
        if result is LATER:
            return None
        value, sends = result if type(result) is tuple else (result or value, ())
    return number(value, is_mutable), [(to, number(sent, is_mutable)) for to, sent in sends]


react = cache(call)


@cache
def receive(node: int, sender: str, message: int) -> Effect | None:
    content = values[message]
    is_mutable = isinstance(values[node], Node)
    return call(node, "receive", sender, clone(content) if is_mutable else content)


@cache
def observe(monitor: int, handler: str, sender: str, receiver: str, message: int) -> int:
    return call(monitor, handler, sender, receiver, values[message])[0]


@cache
def offers(node: int) -> list[list[Hashable]]:
    """Return the node's timers and its actions."""
    return [list(getattr(values[node], method, tuple)()) for method in ("timers", "actions")]


@cache
def holds(invariant: Invariant, *nodes: int) -> bool:
    return invariant(*[values[node] for node in nodes])


class Network:
    """Stands in for roamcheck.Network, and searches its own states."""

    def __init__(self, nodes: dict[str, Any], links: Any = None, **options: Any) -> None:
        self.names = list(nodes)
        self.nodes = [node(name) if callable(node) else node for name, node in nodes.items()]
        self.channels = [pair for group in links or [self.names] for pair in permutations(group, 2)]
        self.slots = {name: slot for slot, name in enumerate([*self.names, *self.channels])}
        self.is_lossy = bool(options.get("losses"))
        self.is_unordered = options.get("order") == "any"
        self.always = self.instances(options.get("always", ()))
        self.when_quiescent = self.instances(options.get("when_quiescent", ()))
        self.slots_with = {
            handler: [slot for slot, node in enumerate(self.nodes) if hasattr(node, handler)]
            for handler in ("start", "sent", "arrived")
        }

    def instances(self, invariants: Sequence[Invariant]) -> list[tuple[Invariant, Sequence[int]]]:
        """Pair each invariant with each choice of distinct nodes that matches its parameters."""
        found = []
        for invariant in invariants:
            candidates = [
                [self.slots[name]]
                if name in self.slots
                else [slot for slot, node in enumerate(self.nodes) if type(node) is p.annotation]
                for name, p in inspect.signature(invariant).parameters.items()
            ]
            choices = product(*candidates)
            found += [(invariant, slots) for slots in choices if len(set(slots)) == len(slots)]
        return found

    def apply(self, draft: list[Any], name: str, effect: Effect) -> State:
        """Write the effect of a node's handler into `draft`, and return that as a state."""
        draft[self.slots[name]], sends = effect
        for receiver, message in sends:
            channel = self.slots[name, receiver]
            queue = (*draft[channel], message)
            draft[channel] = tuple(sorted(queue)) if self.is_unordered else queue
            for slot in self.slots_with["sent"]:
                draft[slot] = observe(draft[slot], "sent", name, receiver, message)
        return tuple(draft)

    def message_steps(self, state: State) -> Iterator[State]:
        """Yield the state after each possible loss or delivery."""
        is_lossy = self.is_lossy
        is_unordered = self.is_unordered
        for channel, (sender, receiver) in enumerate(self.channels, len(self.names)):
            if not (queue := state[channel]):
                continue
            for index, message in enumerate(queue if is_lossy or is_unordered else queue[:1]):
                draft = list(state)
                draft[channel] = queue[:index] + queue[index + 1 :]
                if is_lossy:
                    yield tuple(draft)
                if index and not is_unordered:
                    continue
                if effect := receive(state[self.slots[receiver]], sender, message):
                    for slot in self.slots_with["arrived"]:
                        draft[slot] = observe(draft[slot], "arrived", sender, receiver, message)
                    yield self.apply(draft, receiver, effect)

    def run(self) -> int:
        """Return the number of reachable states. Exit if one violates an invariant."""
        slots = self.slots
        nodes = [number(node, isinstance(node, Node)) for node in self.nodes]
        initial = (*nodes, *[()] * len(self.channels))
        for slot in self.slots_with["start"]:
            initial = self.apply(list(initial), self.names[slot], react(initial[slot], "start"))
        parents: dict[State, State | None] = {initial: None}
        queue = [initial]
        for state in queue:
            successors = list(self.message_steps(state))
            is_quiescent = not successors
            for name, node in zip(self.names, state, strict=False):
                timers, actions = offers(node)
                for timer in timers:
                    # A timer that is named after a peer fires only while their link is empty.
                    if timer in slots and (state[slots[name, timer]] or state[slots[timer, name]]):
                        continue
                    is_quiescent = False
                    successors.append(self.apply(list(state), name, react(node, "timeout", timer)))
                for action in actions:
                    successors.append(self.apply(list(state), name, react(node, "act", action)))
            checks = self.always + self.when_quiescent if is_quiescent else self.always
            for invariant, arguments in checks:
                if not holds(invariant, *[state[slot] for slot in arguments]):
                    sys.exit(f"{invariant.__name__} is violated")
            for successor in successors:
                if successor not in parents:
                    parents[successor] = state
                    queue.append(successor)
        return len(parents)


def load_network(file: str, *settings: str) -> Network:
    """Call the function that is named after the file, with NAME=VALUE settings."""
    sys.modules["roamcheck"] = SimpleNamespace(
        Node=Node, Network=Network, LATER=LATER, ALL=True, Crash=None, Restart=None
    )
    path = Path(file)
    sys.path.insert(0, str(path.parent))
    pairs = (setting.split("=") for setting in settings)
    params = {name: int(value) if value.isdigit() else value for name, value in pairs}
    return getattr(import_module(path.stem), path.stem)(**params)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    gc.disable()
    print(load_network(*sys.argv[1:]).run())
