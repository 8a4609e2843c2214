"""Find which messages a step of a trace has sent or removed.

States do not record that, so the queues before and after the step are compared.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile
from operator import is_
from typing import Any

from roamcheck.model.compiler.steps import DELIVER_TOGETHER
from roamcheck.nodes.values.identity import identity, index_of, is_same

from .fates import (
    ExecutedStep,
)
from .links import LinkSlots, QueueKey
lazy from .connection_events import learned_end


def queue_changes(
    slots: LinkSlots, executed: ExecutedStep
) -> Iterator[tuple[QueueKey, list[Any], list[Any]]]:
    """Yield (queue, removed, added) for each queue: the messages that a step removes and adds.

    A queue is (sender, receiver, tcp connection number or None). `removed` omits the step's input,
    the message that it delivers or loses.
    """
    before, after = slots.queues(executed.before), slots.queues(executed.after)
    renumbered = renumbered_queues(executed)
    before = {renumbered.get(key, key): messages for key, messages in before.items()}
    source = slots.source_queue(executed.step, executed.before)
    for key in after | before:
        old, new = before.get(key, []), after.get(key, [])
        if key == source and executed.step.action == DELIVER_TOGETHER:
            old = new  # every removed message was an input of the step
        elif key == source and identity(executed.consumed) in map(identity, old):
            del old[index_of(old, executed.consumed)]
        # Skip the common prefix. Try `is` first, which is faster and mostly suffices.
        for test in is_, is_same:
            common = sum(takewhile(bool, map(test, old, new)))
            old, new = old[common:], new[common:]
        yield key, [*multiset_difference(old, new)], [*multiset_difference(new, old)]


def renumbered_queues(executed: ExecutedStep) -> dict[QueueKey, QueueKey]:
    """Map a queue's old key to its new one, if the step gives its connection a final number."""
    if executed.step.action != "learn":
        return {}
    if (learned := learned_end(executed)) is None:
        return {}
    node, peer, number = learned.end
    return {(peer, node, learned.provisional[2]): (peer, node, number)}


def multiset_difference(items: Sequence[Any], subtracted: Sequence[Any]) -> Iterator[Any]:
    """Yield `items` minus `subtracted`, counting duplicates and keeping the order."""
    if not items or items is subtracted:
        return
    if not subtracted:
        yield from items
        return
    surplus = Counter(map(identity, items)) - Counter(map(identity, subtracted))
    for payload in items:
        if surplus[identity(payload)]:
            surplus[identity(payload)] -= 1
            yield payload
