"""Detect real behaviour of asyncio programs that a search left out, so the verdict can list it.

A verdict of `holds` says nothing about such a gap in the search. A list of every gap would go
unread, so the functions here record only the gaps that a program actually meets:

* The model never garbage-collects an unreferenced task.
* It may try only one iteration order of a set.
* It starts all programs before any segment arrives. That may hide the failure of a client that
  dials too early.

Each gap becomes an assumption, a sentence in which "{}" stands for the node. Code elsewhere calls
`Precision.assume` directly for simpler gaps. docs/programs.md lists them all.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from roamcheck.nodes.class_node import reachable
from roamcheck.programs.segments import Segment
lazy from roamcheck.model.classes.calls import NodeDefinition

from .runtime.discarded import COPIES
from .runtime.hashes import ONE_ORDER
from .runtime.precision import Precision, precision_of


class FirstAnswer(NamedTuple):
    """A peer's answer to a program's dial, when the program had not yet heard from that peer."""

    node: str
    peer: str
    port: int  # 0 if the whole peer is down
    is_refusal: bool


def note_state(definition: NodeDefinition, program: Any) -> None:
    """Record the gaps that show in a program's state, just after its snapshot was taken."""
    note_unreferenced_tasks(program)
    # The snapshot met a set with several members, which a real run might iterate in another order.
    if (hashes := definition.references.hashes) and hashes.has_met_order:
        precision_of(definition).assume(definition.name, ONE_ORDER)


def note_unreferenced_tasks(program: Any) -> None:
    """Add an assumption for each unfinished task that the garbage collector could really free.

    asyncio refers to tasks only weakly, as a stream does to its reader. The checker keeps every
    task alive, since the moment of a collection is not part of the state.
    """
    # Begin with all of the program's tasks, and remove each task that the program refers to.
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
    """Record whether a dial or datagram found its receiver listening, if it is a first contact.

    `program` is about to receive `segment` from `peer`. Once the program has heard from a peer,
    that peer has certainly started, and nothing more is recorded. A refusal or a timeout does not
    prove a start.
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
    """Return whether a program may have been waiting for `peer` to open a port.

    That is so if it has a pending dial, or has sent `peer` a datagram and not yet heard from it.
    """
    remains = COPIES.hold(program)
    return bool(program._loop.kernel.dials) or peer in remains.asked_peers - remains.known_peers


def datagram_orders(node: str, builds: Collection[Precision]) -> Iterator[tuple[str, str]]:
    """Yield assumptions such as "b has started before the first datagram from {} arrives".

    Each is paired with `node`, the sender. It is omitted if the search also tried the other order,
    in which the datagram comes early and finds no socket.
    """
    sent = {each for build in builds for each in build.first_datagrams}
    early = {each for build in builds for each in build.early_datagrams}
    for sender, receiver, _ in sorted(sent - early):
        if sender == node:
            yield f"{receiver} has started before the first datagram from {{}} arrives", node


def start_orders(answers: Collection[FirstAnswer]) -> Iterator[tuple[str, str]]:
    """Yield assumptions such as "b starts listening before it is first dialled by {}".

    Each is paired with the node that dials. It is omitted if the search also tried the other order,
    in which the dial is refused.
    """
    refused = {(each.node, each.peer, each.port) for each in answers if each.is_refusal}
    for node, peer, port, _ in sorted(answers):
        if refused.isdisjoint({(node, peer, port), (node, peer, 0)}):
            yield f"{peer} starts listening before it is first dialled by {{}}", node
