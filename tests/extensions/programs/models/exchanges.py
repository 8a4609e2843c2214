"""Tiny networks, drawn from a seed, whose programs log all that happens to them and read no clock.

Executions multiply much faster than states. So each family has just enough steps for its own kind
of nondeterminism, and every execution can still be run.
"""

import asyncio
import random
from contextlib import suppress

from roamcheck import Network, Program

PORT = 7


class Scripted(Program):
    """Runs each script as a task. A script has names of methods, each with a timeout or None."""

    durable = ("log",)

    def __init__(self, *scripts, overlaps=0, **settings):
        self.scripts = scripts
        self.overlaps = overlaps
        self.log = []
        vars(self).update(settings)

    async def main(self):
        await asyncio.gather(*(self.follow(task) for task in range(len(self.scripts))))

    async def follow(self, task):
        for position, (name, timeout) in enumerate(self.scripts[task]):
            work = getattr(self, name)(b"%d%d" % (task, position))
            try:
                result = await asyncio.wait_for(work, timeout)
            except OSError as error:
                result = type(error).__name__
            self.log.append((task, name, result))

    async def nap(self, label):
        await asyncio.sleep(1)

    async def spin(self, label):
        await asyncio.sleep(0)

    async def job(self, label):
        await asyncio.to_thread(self.log.append, label)

    async def pick(self, label):
        return self.choose([0, 1])

    async def draw(self, label):
        return random.randrange(3)

    async def save(self, label):
        with open("journal", "ab") as file:
            file.write(label)

    async def load(self, label):
        with open("journal", "rb") as file:
            return file.read()


class Peer(Scripted, asyncio.DatagramProtocol):
    async def main(self):
        self.inbox = asyncio.Queue()
        bind = asyncio.get_running_loop().create_datagram_endpoint
        self.transport, _ = await bind(lambda: self, local_addr=("0.0.0.0", PORT))
        await super().main()

    def datagram_received(self, data, address):
        self.inbox.put_nowait(data)

    async def write(self, label):
        self.transport.sendto(self.name.encode() + label, ("b" if self.name == "a" else "a", PORT))

    async def read(self, label):
        return await self.inbox.get()


class StreamEnd(Scripted):
    async def main(self):
        if self.name == "a":
            await asyncio.start_server(self.converse, "0.0.0.0", PORT)
        else:
            with suppress(OSError):
                await self.converse(*await asyncio.open_connection("a", PORT))

    async def converse(self, reader, writer):
        self.reader = reader
        self.writer = writer
        await super().main()

    async def write(self, label):
        self.writer.write(label)

    async def read(self, label):
        return await self.reader.read(100)

    async def hang_up(self, label):
        self.writer.close()


def script(rng, *steps):
    """Draw one word of each step. A word such as `job:2` has a timeout."""
    words = (rng.choice(step.split()).partition(":") for step in steps)
    return tuple((name, int(timeout) if timeout else None) for name, _, timeout in words)


def jobs(rng):
    first = script(rng, "job job:1", "job spin nap")
    return {"a": Scripted(first, script(rng, "job nap job:2"))}, {}


def choices(rng):
    first = script(rng, "pick draw", "nap job", "pick draw")
    return {"a": Scripted(first, script(rng, "pick job nap"))}, {}


def overlaps(rng):
    if rng.random() < 0.5:
        return {"a": Scripted(script(rng, "spin nap pick", "job:1 job:20"), overlaps=1)}, {}
    receiver = Peer(script(rng, "read:1 read:20"), overlaps=1)
    return {"a": receiver, "b": Peer(script(rng, "spin nap", "write"))}, {}


def timers(rng):
    first = script(rng, "read:1 read:2 read:300", "write read:1")
    second = script(rng, "nap", "write", "read:1 read:20 spin")
    return {"a": Peer(first), "b": Peer(second)}, {}


def datagrams(rng):
    nodes = {"a": Peer(script(rng, "read read:1", "read", "read"))}
    for name in rng.choice(["b", "bc"]):
        nodes[name] = Peer(script(rng, "write", "write" if name == "b" else "spin"))
    return nodes, {"order": rng.choice(["fifo", "any"])}


def lossy_datagrams(rng):
    receiver = Peer(script(rng, "read", "read write", "read"))
    sender = Peer(script(rng, "write", "write read read:1"))
    return {"a": receiver, "b": sender}, {rng.choice(["losses", "duplicates", "partitions"]): 1}


def streams(rng):
    server = StreamEnd(script(rng, "read read:1", "read", "read hang_up"))
    client = StreamEnd(
        script(rng, "write", "spin nap", "write", "spin hang_up"),
        tcp_segment=rng.choice([1, 1, 100]),
    )
    return {"a": server, "b": client}, {"transport": "tcp"}


def broken_streams(rng):
    server = StreamEnd(script(rng, "read", "read write"))
    client = StreamEnd(script(rng, "write", "read hang_up"))
    fault = rng.choice([{"disconnects": 1}, {"crashes": {"a": 1}}, {"partitions": 1}])
    return {"a": server, "b": client}, {"transport": "tcp", **fault}


def crashes(rng):
    saver = Scripted(script(rng, "load", "nap job spin", "save", "pick nap spin", "save"))
    return {"a": saver}, {"crashes": 1, "atomic_handlers": rng.random() < 0.3}


FAMILIES = (
    jobs,
    choices,
    overlaps,
    timers,
    datagrams,
    lossy_datagrams,
    streams,
    broken_streams,
    crashes,
)


def draw_network(family, seed, **properties):
    nodes, settings = family(random.Random(seed))
    return Network(nodes, **settings, **properties)
