"""Describe, for a report, what each asyncio task of a program waits for, and at which line.

asyncio records only the future that a task awaits, its `_fut_waiter`. The task's suspended frames
show what that future stands for. For example, a frame of `Lock.acquire` has the lock as its `self`.

A future may wait for other futures, even in a cycle. So the argument `depth` counts how many have
been followed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from types import FrameType
from typing import Any, NamedTuple, override

from roamcheck.nodes.analysis.origins import top_level
from roamcheck.nodes.support.inspection import contents_of, is_a
from roamcheck.nodes.values.identity import attributes

from .frames import Place, is_program_code, is_program_module, module_of, place_in, suspended_frames
from .jobs import Job, job_name
from .sockets.endpoint import Socket

# What a task waits for, by the asyncio function that it is suspended in. `{}` is replaced by a name
# for that function's `self`.
PRIMITIVES = {
    "Lock.acquire": "the lock {}",
    "Semaphore.acquire": "the semaphore {}",
    "Event.wait": "the event {}",
    "Condition.wait": "the condition {}",
    "Barrier.wait": "the barrier {}",
    "Queue.get": "an item in the queue {}",
    "Queue.put": "room in the queue {}",
    "Queue.join": "task_done() on the queue {}",
    "Server.serve_forever": "connections",
    "Server.wait_closed": "the server {} to close",
}
# For each of asyncio's socket functions: its variable that leads to the socket, and a phrase in
# which `{}` is the peer.
SOCKET_CALLS = {
    "StreamReader._wait_for_data": ("self", "data from {}"),
    "StreamWriter.drain": ("self", "{} to read"),
    "StreamWriter.wait_closed": ("self", "its socket to {} to close"),
    "BaseSelectorEventLoop.sock_connect": ("sock", "a connection to {}"),
    "BaseSelectorEventLoop.sock_accept": ("sock", "connections"),
    "BaseSelectorEventLoop.sock_sendall": ("sock", "{} to read"),
    **{
        f"BaseSelectorEventLoop.sock_{name}": ("sock", "data from {}")
        for name in ("recv", "recv_into", "recvfrom", "recvfrom_into")
    },
}
# For each asyncio function that waits for futures or tasks, the variable that holds them.
JOINS = {
    "_wait": "fs",
    "wait_for": "fut",
    "_cancel_and_wait": "fut",
    "staggered_race": "running_tasks",
}
MAX_PATH = 4  # the most parts in an expression, such as `self.locks['a']`, that names an object
MAX_BREADTH = 10_000  # the most values that `path_to` examines at one depth
MAX_DEPTH = 8  # the most futures to follow in a chain, since they may form a cycle


class Wait(NamedTuple):
    task: str
    place: Place
    target: str | None  # such as "the lock self.lock"; None if the task is ready to run

    @override
    def __str__(self) -> str:
        state = "is ready to run" if self.target is None else f"waits for {self.target}"
        return f"{state} at {self.place.line}"


def peer_of(holder: Any) -> str | None:
    """Return the node at the other end of a socket, transport, stream or protocol."""
    # Unwrap layer by layer: a stream or protocol has a transport, which has the socket.
    for name in ("_transport", "transport", "_sock"):
        holder = attributes(holder).get(name) or holder
    peer = getattr(holder, "peer", None) if is_a(holder, Socket) else None
    # `peer` is (address, port). Return the address itself if it belongs to no node.
    return holder.kernel.resolver.node_at(peer[0]) or peer[0] if peer else None


def job_behind(future: Any) -> Job | None:
    """Return the unfinished executor job that will complete `future`, or None.

    `wrap_future` keeps the job only in the closure of a callback, so the closures are searched.
    """
    for callback, _ in future._callbacks or ():
        for cell in getattr(callback, "__closure__", None) or ():
            if callback.__module__ == "asyncio.futures" and isinstance(cell.cell_contents, Job):
                return None if cell.cell_contents.done() else cell.cell_contents
    return None


def joined(words: Iterable[str]) -> str:
    *first, last = dict.fromkeys(words)
    return f"{', '.join(first)} and {last}" if first else last


class Waits:
    """Describes what one program's tasks wait for. `names` has their names, by address."""

    def __init__(self, program: object, names: Mapping[int, str]) -> None:
        self.program = program
        self.names = names

    def of(self, task: asyncio.Task[Any]) -> Wait | None:
        """Return where a task waits and for what; None if it runs only asyncio's own code."""
        frames = [*suspended_frames(task.get_coro())]
        if (place := place_in(frames)) is None:
            return None
        return Wait(self.names[id(task)], place, self.target(task, 0))

    def target(self, task: Any, depth: int) -> str | None:
        """Return what a task waits for, such as "the lock self.lock", or None if it can run.

        The frames below the program's innermost frame are tried from the outside in. The first
        known asyncio function gives the description. If there is none, the awaited future gives it.
        """
        future = task._fut_waiter
        if future is None or future.done():
            return None
        frames = [*suspended_frames(task.get_coro())]
        own = [frame for frame in frames if is_program_code(frame)]
        for frame in frames[frames.index(own[-1]) + 1 if own else 0 :]:
            if module_of(frame).startswith("asyncio.") and (
                text := self.asyncio_call(frame, own, depth)
            ):
                return text
        return self.future_text(future, own, depth)

    def asyncio_call(self, frame: FrameType, callers: list[FrameType], depth: int) -> str | None:
        """Return what a frame of asyncio waits for, such as "data from db", if that is known.

        `callers` are the program's own frames, whose variables may give a lock or a queue its name.
        """
        function = frame.f_code.co_qualname
        variables = frame.f_locals
        if function in PRIMITIVES:
            name = self.name_of(variables["self"], callers)
            return PRIMITIVES[function].format(name or "(unnamed)")
        if function in SOCKET_CALLS:
            variable, text = SOCKET_CALLS[function]
            return text.format(peer_of(variables[variable]) or "a peer")
        if function == "sleep":
            return f"{float(variables['delay']):g} s"
        if function in JOINS:
            futures = variables.get(JOINS[function])
            # `wait_for` may hold a coroutine instead, which runs in the task that calls it.
            futures = [futures] if asyncio.isfuture(futures) else futures
            if isinstance(futures, list | set):
                return self.futures_text(futures, callers, depth)
        if function.startswith("TaskGroup."):
            return self.futures_text(variables["self"]._tasks, callers, depth)
        return None

    def futures_text(
        self, futures: Iterable[Any], callers: list[FrameType], depth: int
    ) -> str | None:
        """Describe the unfinished futures, as in "tasks read and write"; None if all are done."""
        texts = [self.future_text(each, callers, depth) for each in futures if not each.done()]
        if len(texts) > 1 and all(text.startswith("task ") for text in texts):
            return f"tasks {joined(sorted(text.removeprefix('task ') for text in texts))}"
        return joined(sorted(texts)) if texts else None

    def future_text(self, future: Any, callers: list[FrameType], depth: int) -> str:
        """Name a future by what will complete it, or else by the variable that holds it."""
        if isinstance(future, asyncio.Task):
            if place_in(suspended_frames(future.get_coro())) and id(future) in self.names:
                return f"task {self.names[id(future)]}"
            # This task is no named task of the program, so describe what it waits for instead.
            return (depth < MAX_DEPTH and self.target(future, depth + 1)) or "a task"
        if job := job_behind(future):
            return f"the job {job_name(job.call)}"
        # The future of `gather` lists the futures that it awaits.
        children = getattr(future, "_children", ()) if depth < MAX_DEPTH else ()
        if text := self.futures_text(children, callers, depth + 1):
            return text
        # A library's own futures have names that mean nothing at the user's line.
        place = place_in(callers)
        if place and place.inside:
            library = top_level(module_of(callers[-1]))
            peer = self.nearby_peer(callers[-1].f_locals.get("self"))
            return f"its connection to {peer}" if peer else f"a future of {library}"
        name = self.name_of(future, callers)
        return f"the future {name}" if name else "a future"

    def nearby_peer(self, owner: object) -> str | None:
        """Return the node that `owner` is connected to, or None unless there is exactly one.

        `owner` and its attributes count if they are asyncio protocols or transports.
        """
        parts = (owner, *attributes(owner).values())
        kinds = asyncio.BaseProtocol | asyncio.BaseTransport
        peers = {peer_of(part) for part in parts if is_a(part, kinds)} - {None}
        return peers.pop() if len(peers) == 1 else None

    def name_of(self, value: object, callers: list[FrameType]) -> str | None:
        """Return an expression that names `value`, such as "self.lock", or None.

        The program's attributes are tried before the variables of `callers`, so that all tasks that
        wait for one lock call it by the same name.
        """
        own = [
            (f"self.{name}", part)
            for name, part in attributes(self.program).items()
            if name != "_loop"  # the checker adds this attribute
        ]
        variables = [
            # In a trace, `self` means the program, so any other `self` gets its class's name.
            (type(variable).__name__ if name == "self" else name, variable)
            for frame in reversed(callers)
            for name, variable in frame.f_locals.items()
            if variable is not self.program
        ]
        return path_to(value, own) or path_to(value, variables)


def path_to(target: object, roots: list[tuple[str, object]]) -> str | None:
    """Return the shortest expression that leads from a named root to `target`, or None."""
    for _ in range(MAX_PATH):
        if path := next((path for path, value in roots if value is target), None):
            return path
        roots = [*islice((part for root in roots for part in members(*root)), MAX_BREADTH)]
    return None


def members(path: str, value: object) -> Iterator[tuple[str, object]]:
    """Yield the items or attributes of a value, each with its path.

    Only paths that the user would recognize count: simple keys, and objects of the user's or a
    library's classes.
    """
    if is_a(value, dict):
        items = (item for item in contents_of(value) if type(item[0]) in (str, int, bytes))
        yield from ((f"{path}[{key!r}]", part) for key, part in items)
    elif is_a(value, list | tuple):
        yield from ((f"{path}[{index}]", item) for index, item in enumerate(contents_of(value)))
    elif not is_a(value, type) and is_program_module(type(value).__module__):
        yield from ((f"{path}.{name}", part) for name, part in attributes(value).items())
