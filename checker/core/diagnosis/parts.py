"""Find which queue or node attribute keeps growing, to explain why a search does not end.

States are compared across iterations. Each attribute is written as text. It has grown if the text
is longer, or the numbers in it have a larger sum.

The user's `__repr__` is never called. It may change a global variable, as that of `attrs` does, and
a running search would notice the change.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence, Sized
from enum import Enum
from typing import Any

from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import live_node
from roamcheck.checker.counterexamples.wording.display import display_slot
from roamcheck.checker.counterexamples.wording.paths import prefixes
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.layout import slot_runtime, state_runtime
from roamcheck.model.interface import Model, Slot, State
from roamcheck.nodes.counting import Symbolic
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import is_snapshot, node_class, unpack
from roamcheck.nodes.support.inspection import contents_of, is_a
from roamcheck.nodes.values.identity import attributes, identity

from .growth import GrownPart, diagnosis_of, is_rising, per_iteration

NUMBER = re.compile(r"\d+(?:\.\d+)?")
INTEGER = re.compile(r"(?<![\w.'])\d+(?![\w.'])")
MAX_KINDS_NAMED = 3
MAX_WORDS = 50_000  # the most words in the text of one value
MAX_DECIMAL_BITS = 2_000  # Python refuses to print much larger integers in decimal


class Parts:
    """Measures and compares the queues and node attributes in one model's states."""

    def __init__(self, model: Model) -> None:
        self.names = [spec.name for spec in model.layout.slots]
        links = LinkSlots.of(model)
        self.channels = links.channels
        requests = (slot for slot, spec in enumerate(model.layout.slots) if spec.requester)
        self.queues = {*links.channels, *links.returns, *links.ended, *requests}
        self.queues.update(*links.lanes)
        # For each slot that holds one item per TCP connection, a description of its length.
        self.connections = {
            slot: text.format(node=node, peer=peer)
            for slots, text in (
                (links.ended, "number of ended connections to {peer} that {node} has not noticed"),
                (links.openings, "number of connections to {peer} that {node} has yet to learn of"),
                (links.ends, "number of connections to {peer} that {node} holds"),
            )
            for slot in slots
            for node, peer in filter(None, [links.holder(slot)])
        }
        self.known_texts: dict[str, dict[str, str]] = {}  # caches `attribute_texts` for each node
        self.diagnosis = diagnosis_of(state_runtime(model.initial_states[0]))

    def message_kind(self, item: Any) -> str:
        return self.diagnosis.message_kind(unpack(payload(item)))

    def texts(self, slot: Slot, value: Any) -> dict[str, str]:
        """Return {attribute: text} for a node, or {"": text} for any other value.

        Clocks are left out, since they are bounded. For a queue, only the newest message is used.
        """
        if slot in self.queues:
            return {"": plain_text(unpack(payload(value[-1]))) if value else ""}
        if not isinstance(value, NodeState):
            return {"": plain_text(value)}
        if (key := identity(value.node)) not in self.known_texts:
            self.known_texts[key] = attribute_texts(value.node)
        return self.known_texts[key]

    def size(self, state: State) -> int:
        """Return about how many characters and messages the state holds."""
        texts = (text for item in enumerate(state) for text in self.texts(*item).values())
        return sum(map(len, texts)) + self.queued(state)

    def queued(self, state: Any) -> int:
        return sum(len(state[slot]) for slot in self.queues)

    def most_connections(self, state: Any) -> int:
        """Return the most connections that a node has to one peer, live or ended."""
        return max((len(state[slot]) for slot in self.connections), default=0)

    def grown(self, states: Sequence[State]) -> GrownPart | None:
        """Return a part that grew in both the first and second half of `states`. Prefer a queue."""
        half = (len(states) - 1) // 2
        samples = states[-1 - 2 * half], states[-1 - half], states[-1]
        found = [
            part
            for slot, values in enumerate(zip(*samples, strict=True))
            for part in self.grown_in(slot, values, half)
        ]
        return min(found, key=lambda part: (part.queue is None, part.adds is None), default=None)

    def rising_numbers(self, first: State, last: State) -> Iterator[tuple[type, str]]:
        """Yield (node class, attribute name) wherever the only change is that ints have grown."""
        for slot, (old, new) in enumerate(zip(first, last, strict=True)):
            if not isinstance(new, NodeState):
                continue
            for name, after in self.texts(slot, new).items():
                before = self.texts(slot, old).get(name, "")
                is_alike = INTEGER.sub("", before) == INTEGER.sub("", after)
                if is_alike and magnitude(before) < magnitude(after):
                    yield node_class(new.node), name

    def grown_in(self, slot: Slot, values: Sequence[Any], iterations: int) -> Iterator[GrownPart]:
        """Yield the parts of a slot that grew. `values` has three samples, `iterations` apart."""
        label = self.names[slot] if slot in self.channels else display_slot(self.names[slot])
        name = f"channel {label}" if slot in self.channels else f"part '{label}' of the state"
        if slot in self.connections and is_rising(counts := [*map(len, values)]):
            added = per_iteration(counts, iterations)
            yield GrownPart(self.connections[slot], None if added is None else str(added), slot)
            return
        if slot in self.queues and is_rising([*map(len, values)]):
            yield GrownPart(name, added_messages(values, iterations, self.message_kind), slot)
            return
        if (parts := diagnosis_of(slot_runtime(values[-1])).grown(values, iterations)) is not None:
            yield from parts
            return
        texts = [self.texts(slot, value) for value in values]
        for attribute in texts[-1]:
            history = [text.get(attribute, "") for text in texts]
            if not is_rising([*map(len, history)]) and not is_rising([*map(magnitude, history)]):
                continue
            if attribute:
                live = [getattr(live_node(value.node), attribute, None) for value in values]
                yield GrownPart(
                    f"attribute {attribute} of {label}",
                    added_amount(live, iterations),
                    path=f"{label}.{attribute}",
                )
            else:
                yield GrownPart(f"content of a message in {label}" if slot in self.queues else name)


def attribute_texts(node: Any) -> dict[str, str]:
    if not is_snapshot(node):
        fields = node._asdict() if hasattr(node, "_asdict") else attributes(node)
        return {name: plain_text(value) for name, value in fields.items()}
    lines: dict[str, list[str]] = {}
    for path, text in node.paths().items():
        lines.setdefault(prefixes(path)[0], []).append(f"{path} {text}")
    return {name: " ".join(group) for name, group in lines.items()}


def plain_text(value: Any) -> str:
    """Return a text with the numbers and strings in a value, and "·" for every other object."""
    words: list[str] = []
    pending = [value]
    entered = set()  # mutable objects may form cycles
    while pending and len(words) < MAX_WORDS:
        item = pending.pop()
        if type(item) is int:
            words.append(hex(item) if item.bit_length() > MAX_DECIMAL_BITS else str(item))
            continue
        if type(item) in (str, bytes, float):
            words.append(repr(item))
            continue
        words.append("·")
        if is_a(item, tuple | frozenset | frozendict):
            pending += contents_of(item)
        elif id(item) not in entered and not callable(item) and not is_a(item, Enum | Symbolic):
            entered.add(id(item))
            is_container = is_a(item, dict | list | set | deque)
            pending += contents_of(item) if is_container else attributes(item).values()
    return " ".join(words)


def magnitude(text: str) -> float:
    """Return the sum of the numbers in a text. It rises if any counter does, however nested."""
    return sum(map(float, NUMBER.findall(text)))


def added_amount(values: Sequence[Any], iterations: int) -> str | None:
    """Return what an iteration adds to a number or container, such as "1" or "2 items"."""
    if all(type(value) is int for value in values):
        step = per_iteration(values, iterations)
        return None if step is None else f"{step:,}"
    if all(isinstance(value, Sized) for value in values):
        step = per_iteration([*map(len, values)], iterations)
        unit = "character" if isinstance(values[0], str) else "item"
        return None if step is None else f"{step:,} {unit}{'s' * (step != 1)}"
    return None


def added_messages(
    queues: Sequence[Any], iterations: int, kind_of: Callable[[Any], str]
) -> str | None:
    """Return what an iteration adds to a queue, such as "1 Forward and 2 Ping"."""
    total = per_iteration([*map(len, queues)], iterations)
    if total is None:
        return None
    counts = [Counter(map(kind_of, queue)) for queue in queues]
    added = {kind: per_iteration([c[kind] for c in counts], iterations) or 0 for kind in counts[-1]}
    named = [f"{count} {kind}" for kind, count in sorted(added.items()) if count > 0]
    if sum(added.values()) == total and len(named) <= MAX_KINDS_NAMED:
        return " and ".join(named)
    return f"{total} message{'s' * (total != 1)}"
