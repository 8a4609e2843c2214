"""Small asyncio programs, drawn from a seed, that log the result of each operation.

An even seed gives one node, whose tasks share a queue, locks, an event and a file. An odd seed
gives two nodes on a stream. Each node is a coroutine function of (log, address, folder).
"""

import asyncio
import os
from functools import partial
from random import Random
from types import SimpleNamespace
from typing import NamedTuple

THEMES = (
    ("put", "get", "get_nowait"),
    ("lock", "semaphore"),
    ("set", "wait", "pulse"),
    ("cancel", "shield", "join"),
    ("append", "load", "rename", "save"),
)
READS = ("readline", "read", "read", "readexactly", "read_all")
MAY_WAIT = (*READS, "sleep", "put", "get", "lock", "semaphore", "wait", "shield", "append", "save")


class Operation(NamedTuple):
    name: str
    seconds: int  # for which it sleeps, if it does
    limit: str | None  # the function of asyncio that gives it a timeout
    timeout: int


def draw_operation(rng, names):
    name = rng.choice(names)
    limit = rng.choice([None, None, None, "timeout", "wait_for"]) if name in MAY_WAIT else None
    return Operation(name, rng.choice([0, 1, 1, 3]), limit, timeout=rng.choice([1, 2, 4]))


def draw_nodes(seed):
    """Return the nodes by name. A server comes first."""
    rng = Random(seed)

    def script(names, lengths):
        return tuple(draw_operation(rng, names) for _ in range(rng.choice(lengths)))

    def conversation():
        middle = script([*READS, *["write", "drain"] * 3, "sleep"], [1, 2, 2, 3])
        ending = script(["close", "wait_closed", "abort"], [1])
        return middle + script(["write_eof"], [0, 0, 0, 1]) + ending

    if seed % 2:
        return {"server": partial(serve, conversation()), "client": partial(dial, conversation())}
    first, second = rng.sample(THEMES, 2)
    count = rng.choice([2, 2, 3])
    lengths = [2, 3] if count == 2 else [1, 2]
    scripts = tuple(script([*first, *second, "sleep"], lengths) for _ in range(count))
    return {"client": partial(cooperate, scripts, rng.choice(["gather", "TaskGroup"]))}


async def follow(script, perform, log, task=0):
    for operation in script:
        try:
            log.append((task, await within_limit(operation, perform(operation))))
        except asyncio.CancelledError:
            log.append((task, "cancelled"))
            raise
        except (OSError, EOFError, asyncio.QueueEmpty) as error:
            log.append((task, type(error).__name__))


async def within_limit(operation, work):
    if operation.limit == "wait_for":
        return await asyncio.wait_for(work, operation.timeout)
    if operation.limit == "timeout":
        async with asyncio.timeout(operation.timeout):
            return await work
    return await work


async def serve(script, log, address, folder):
    async def handle(reader, writer):
        await follow(script, partial(use_stream, reader, writer), log)

    return await asyncio.start_server(handle, *address)


async def dial(script, log, address, folder):
    await follow(script, partial(use_stream, *await asyncio.open_connection(*address)), log)


async def use_stream(reader, writer, operation):
    match operation.name:
        case "sleep":
            await asyncio.sleep(operation.seconds)
        case "readline":
            return await reader.readline()
        case "read":
            return await reader.read(100)
        case "read_all":
            return await reader.read()
        case "readexactly":
            return await reader.readexactly(4)
        case "write" | "drain":
            writer.write(b"m%d\n" % operation.timeout)
        case "write_eof":
            writer.write_eof()
        case "abort":
            writer.transport.abort()
        case "close" | "wait_closed":
            writer.close()
    if operation.name in ("drain", "wait_closed"):
        await getattr(writer, operation.name)()
    return None


async def cooperate(scripts, style, log, address, folder):
    shared = SimpleNamespace(
        queue=asyncio.Queue(1),
        lock=asyncio.Lock(),
        semaphore=asyncio.Semaphore(2),
        event=asyncio.Event(),
        path=os.path.join(folder, "scratch.txt"),
    )
    runs = [follow(each, partial(use_shared, shared, n), log, n) for n, each in enumerate(scripts)]
    if style == "gather":
        shared.tasks = [*map(asyncio.create_task, runs)]
        await asyncio.gather(*shared.tasks, return_exceptions=True)
    else:
        async with asyncio.TaskGroup() as group:
            shared.tasks = [*map(group.create_task, runs)]
    log.append("joined")


async def use_shared(shared, task, operation):
    neighbour = shared.tasks[task - 1]
    match operation.name:
        case "sleep":
            await asyncio.sleep(operation.seconds)
        case "put":
            await shared.queue.put(task)
        case "get":
            return await shared.queue.get()
        case "get_nowait":
            return shared.queue.get_nowait()
        case "lock" | "semaphore":
            async with getattr(shared, operation.name):
                await asyncio.sleep(operation.seconds)
        case "set":
            shared.event.set()
        case "wait":
            await shared.event.wait()
        case "pulse":
            shared.event.set()
            shared.event.clear()
        case "cancel":
            return neighbour.cancel()
        case "shield":
            await asyncio.shield(neighbour)
        case "join":
            done, _ = await asyncio.wait([neighbour], timeout=operation.timeout)
            return len(done)
        case "append":
            with open(shared.path, "a") as file:
                file.write(str(task))
                await asyncio.sleep(operation.seconds)
        case "load":
            with open(shared.path) as file:
                return file.read()
        case "rename":
            os.replace(shared.path, f"{shared.path}.old")
        case "save":
            await asyncio.to_thread(save, shared.path, f"saved by {task}")
    return None


def save(path, text):
    with open(path, "w") as file:
        file.write(text)
