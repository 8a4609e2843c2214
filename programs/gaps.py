"""A `holds` says nothing about what the search never does, so a verdict names what was left out.

A list of every gap would go unread. These functions observe whether a program touches one. The
simpler gaps call `Precision.assume` where they arise; docs/reference/programs.md lists them all.

In an assumption, "{}" stands for the node. The model starts all programs before any segment
arrives, which may hide the failure of a client that comes too early.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from roamcheck.nodes.class_node import reachable
from roamcheck.programs.segments import Segment

from .runtime.discarded import COPIES
from .runtime.hashes import ONE_ORDER
from .runtime.precision import Precision, precision_of

if TYPE_CHECKING:
    from roamcheck.model.classes.calls import NodeDefinition


class FirstAnswer(NamedTuple):
    """The answer to a program's dial, before it has heard anything else from that peer."""

    node: str
    peer: str
    port: int  # 0 if the whole peer is down
    is_refusal: bool


def note_state(definition: NodeDefinition, program: Any) -> None:
    """Record the gaps that show in the state of a program, which has just been frozen."""
    note_unreferenced_tasks(program)
    # Freezing has met a set of several members, whose real order could be another.
    if (hashes := definition.references.hashes) and hashes.has_met_order:
        precision_of(definition).assume(definition.name, ONE_ORDER)


def note_unreferenced_tasks(program: Any) -> None:
    """Name each waiting task that only weak references and its own cycle keep alive.

    asyncio's set of tasks is weak, and so is a stream's reference to its reader. The checker holds
    every task, since the moment of a collection is no part of the state.
    """
    # Begin with all its tasks, by address, and strike out those that the program refers to.
    tasks = {**COPIES.tasks_of(program)}
    for value in reachable(program):
        tasks.pop(id(value), None)
        if not tasks:
            return
    clock = program._loop.clock
    for task in tasks.values():
        if not task.done():
            text = f"the unreferenced task {task_name(task)} of {{}} is never garbage-collected"
            clock.precision.assume(clock.name, text)


def task_name(task: asyncio.Task[Any]) -> str:
    coroutine = task.get_coro()
    return getattr(coroutine, "__name__", type(coroutine).__name__)


def note_first_answer(program: Any, peer: str, segment: object) -> None:
    """Record what became of a dial or datagram that may have preceded its receiver's start.

    `program` is about to receive `segment`. Once it has heard from a peer, that peer has certainly
    started, and nothing more is recorded. A refusal or a timeout is no such proof.
    """
    known = COPIES.hold(program).known_peers  # kept beside the program, outside its state
    if peer in known or not isinstance(segment, Segment):
        return
    clock = program._loop.clock
    if segment.kind in ("accept", "refuse"):
        answer = FirstAnswer(clock.name, peer, segment.source, segment.kind == "refuse")
        clock.precision.first_answers.add(answer)
    is_datagram = segment.kind in ("datagram", "connected datagram")
    if is_datagram and not program._loop.kernel.expects(segment):
        clock.precision.early_datagrams.add((peer, clock.name, segment.destination))
    if segment.kind not in ("refuse", "no answer", "undeliverable"):
        known.add(peer)


def awaits_start(program: Any, peer: str) -> bool:
    """Return whether a program that gets a segment from `peer` may have waited for a late port."""
    remains = COPIES.hold(program)
    return bool(program._loop.kernel.dials) or peer in remains.asked_peers - remains.known_peers


def datagram_orders(node: str, builds: Collection[Precision]) -> Iterator[tuple[str, str]]:
    """Yield an assumption, and the node, for each first datagram that never came too early.

    Both sets hold (sender, receiver, destination). An early datagram has found no socket in some
    execution, so that case was checked.
    """
    sent = {each for build in builds for each in build.first_datagrams}
    early = {each for build in builds for each in build.early_datagrams}
    for sender, receiver, _ in sorted(sent - early):
        if sender == node:
            yield f"{receiver} has started before the first datagram from {{}} arrives", node


def start_orders(answers: Collection[FirstAnswer]) -> Iterator[tuple[str, str]]:
    """Yield an assumption, and its node, for each first dial that no execution has seen refused."""
    refused = {(each.node, each.peer, each.port) for each in answers if each.is_refusal}
    for node, peer, port, _ in sorted(answers):
        if refused.isdisjoint({(node, peer, port), (node, peer, 0)}):
            yield f"{peer} starts listening before it is first dialled by {{}}", node
