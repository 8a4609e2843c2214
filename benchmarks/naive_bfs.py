"""Check a network's invariants by plain breadth-first search, and print the number of states.

    python benchmarks/naive_bfs.py FILE [NAME=VALUE ...]

This is the checker that a user could write instead of using roamcheck. It calls a handler for every
transition, and neither memoizes nor validates anything. It supports only what its benchmark cases
need: deterministic frozen nodes, timers, monitors, `order`, `losses=ALL` and `always`.
"""

import inspect
import runpy
import sys
from collections.abc import Callable, Iterator
from itertools import permutations, product
from pathlib import Path
from typing import Any

from roamcheck import LATER, Network

State = tuple[Any, ...]  # one slot per node, then one per channel


class NaiveSearch:
    def __init__(self, network: Network) -> None:
        self.network = network
        self.names, self.nodes = list(network.nodes), list(network.nodes.values())
        groups = [self.names] if network.links is None else network.links
        self.channels = [channel for group in groups for channel in permutations(group, 2)]
        self.slots = {key: slot for slot, key in enumerate([*self.names, *self.channels])}
        self.is_unordered = network.order == "any"
        self.slots_with = {
            handler: [slot for slot, node in enumerate(self.nodes) if hasattr(node, handler)]
            for handler in ("start", "timers", "sent", "arrived")
        }

    def argument_slots(self, invariant: Callable[..., bool]) -> list[tuple[int, ...]]:
        """Return each choice of distinct nodes that matches the parameters by name or type."""
        candidates = [
            [self.slots[name]]
            if name in self.slots
            else [slot for slot, node in enumerate(self.nodes) if type(node) is param.annotation]
            for name, param in inspect.signature(invariant).parameters.items()
        ]
        return [slots for slots in product(*candidates) if len(set(slots)) == len(slots)]

    def apply(self, draft: list[Any], name: str, result: Any) -> State:
        """Write the result of a node's handler into `draft`, and return that as a state."""
        slot = self.slots[name]
        draft[slot], sends = result if type(result) is tuple else (result or draft[slot], ())
        for receiver, message in sends:
            channel = self.slots[name, receiver]
            queue = (*draft[channel], message)
            draft[channel] = tuple(sorted(queue, key=repr)) if self.is_unordered else queue
            for monitor in self.slots_with["sent"]:
                draft[monitor] = draft[monitor].sent(name, receiver, message) or draft[monitor]
        return tuple(draft)

    def message_steps(self, state: State) -> Iterator[State]:
        """Yield the state after each possible loss or delivery."""
        is_lossy, is_unordered = self.network.losses, self.is_unordered
        for channel, (sender, receiver) in enumerate(self.channels, len(self.names)):
            queue = state[channel]
            for index, message in enumerate(queue if is_lossy or is_unordered else queue[:1]):
                draft = list(state)
                draft[channel] = queue[:index] + queue[index + 1 :]
                if is_lossy:
                    yield tuple(draft)
                if index and not is_unordered:
                    continue
                result = state[self.slots[receiver]].receive(sender, message)
                if result is not LATER:
                    for slot in self.slots_with["arrived"]:
                        draft[slot] = draft[slot].arrived(sender, receiver, message) or draft[slot]
                    yield self.apply(draft, receiver, result)

    def timer_steps(self, state: State) -> Iterator[State]:
        """Yield the state after each timeout. A peer timer fires only while its link is empty."""
        slots = self.slots
        for slot in self.slots_with["timers"]:
            name = self.names[slot]
            for timer in state[slot].timers():
                if timer in slots and (state[slots[name, timer]] or state[slots[timer, name]]):
                    continue
                yield self.apply(list(state), name, state[slot].timeout(timer))

    def run(self) -> int:
        """Return the number of reachable states. Exit if one violates an invariant."""
        checks = [(p, slots) for p in self.network.always for slots in self.argument_slots(p)]
        initial = (*self.nodes, *[()] * len(self.channels))
        for slot in self.slots_with["start"]:
            initial = self.apply(list(initial), self.names[slot], initial[slot].start())
        parents: dict[State, State | None] = {initial: None}
        queue = [initial]
        for state in queue:
            for invariant, slots in checks:
                if not invariant(*[state[slot] for slot in slots]):
                    sys.exit(f"{invariant.__name__} is violated in {state}")
            for successor in (*self.message_steps(state), *self.timer_steps(state)):
                if successor not in parents:
                    parents[successor] = state
                    queue.append(successor)
        return len(parents)


def load_network(file: str, *settings: str) -> Network:
    """Call the function that is named after the file, with NAME=VALUE settings."""
    pairs = (setting.split("=") for setting in settings)
    params = {name: int(value) if value.isdigit() else value for name, value in pairs}
    return runpy.run_path(file)[Path(file).stem](**params)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    print(NaiveSearch(load_network(*sys.argv[1:])).run())
