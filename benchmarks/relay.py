"""Compare the throughput of one broker with that of a plain JSON relay.

    python benchmarks/relay.py

All forward lines from a publisher to a subscriber, in alternating runs. The relay only parses and
rewrites each line, on asyncio streams. It and a scenario's `phoenix` broker get prepared lines, one
per event. The `mft-pubsub-r` broker is measured end to end, between two `Client`s in one process,
which batch their events into frames. Its resident memory is read from Linux's /proc.
"""

from __future__ import annotations

import asyncio
import json
import re
import socket
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from threading import Thread
from time import perf_counter
from typing import Any

from roamcheck import load
from roamcheck.model.runtime.log import NodeConfig
from roamcheck.server.broker import Client
from roamcheck.server.processes import make_node, serve

EVENTS, DISTINCT_EVENTS, ROUNDS = 20_000, 5_000, 7


def broker(listener: socket.socket) -> None:
    """Serve a `phoenix` broker with many distinct events, to defeat caching."""
    text = Path(__file__).with_name("relay.toml").read_text()
    events = (
        f'[events.e{n}]\nfrom = "p1"\nattributes = {{ t = 1 }}\n' for n in range(DISTINCT_EVENTS)
    )
    with TemporaryDirectory() as folder:
        scenario = Path(folder) / "relay.toml"
        scenario.write_text(text + "".join(events))
        system = load(scenario).on_sockets()
    config: NodeConfig = replace(system.deployment.node_configs()["b1"], keeps_log=False)
    asyncio.run(serve(make_node("b1", config), listener))


def relay(listener: socket.socket) -> None:
    """Forward each line from the publisher to the subscriber."""
    writers: dict[str, asyncio.StreamWriter] = {}

    async def handle_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers[json.loads(await reader.readline())["hello"]] = writer
        writer.write(b'{"welcome":"b1"}\n')
        while line := await reader.readline():
            data = json.loads(line)
            if "took" not in data:
                writers["s1"].write(json.dumps(data, separators=(",", ":")).encode() + b"\n")

    async def listen() -> None:
        await (await asyncio.start_server(handle_client, sock=listener)).serve_forever()

    asyncio.run(listen())


def measure(server: Any) -> float:
    """Return a server's throughput in events per second."""
    listener = socket.create_server(("127.0.0.1", 0))
    process = get_context("fork").Process(target=server, args=(listener,), daemon=True)
    process.start()
    s1, p1 = (socket.create_connection(listener.getsockname()) for _ in range(2))
    incoming = s1.makefile("rb")
    for client, name in ((s1, "s1"), (p1, "p1")):
        client.sendall(b'{"hello":"%s"}\n' % name.encode())
    incoming.readline()
    p1.makefile("rb").readline()
    lines = b"".join(
        b'{"kind":"PUB","event":"e%d","sent_for":[]}\n' % (n % DISTINCT_EVENTS)
        for n in range(EVENTS)
    )
    start = perf_counter()
    Thread(target=p1.sendall, args=(lines,), daemon=True).start()
    Thread(target=lambda: [None for _ in p1.makefile("rb")], daemon=True).start()
    for _ in range(EVENTS):
        assert incoming.readline().startswith(b'{"kind":"PUB"')
    seconds = perf_counter() - start
    process.kill()
    return EVENTS / seconds


@asynccontextmanager
async def application_broker() -> AsyncIterator[tuple[Client, Client, int]]:
    """Run `roamcheck serve mft-pubsub-r`; yield a publisher, a subscriber and the process ID."""
    with TemporaryDirectory() as folder:
        peers = Path(folder) / "peers.toml"
        with socket.create_server(("127.0.0.1", 0)) as unused:
            peers.write_text(f'b1 = "127.0.0.1:{unused.getsockname()[1]}"')
        command = [sys.executable, "-m", "roamcheck", "serve", "mft-pubsub-r", "b1"]
        with subprocess.Popen([*command, "--peers", peers], stdout=subprocess.DEVNULL) as process:
            try:
                async with Client(peers, "b1") as publisher, Client(peers, "b1") as subscriber:
                    await subscriber.subscribe({"t": {"ge": 0}})
                    yield publisher, subscriber, process.pid
            finally:
                process.kill()


async def deliver(publisher: Client, subscriber: Client, count: int) -> None:
    async def publish() -> None:
        for n in range(count):
            await publisher.publish({"t": n}, n)

    publishing = asyncio.create_task(publish())
    for n in range(count):
        assert (await subscriber.receive()).payload == n
    await publishing


async def measure_application() -> float:
    """Return the events per second from `Client.publish` to `Client.receive`."""
    async with application_broker() as (publisher, subscriber, _):
        start = perf_counter()
        await deliver(publisher, subscriber, EVENTS)
        return EVENTS / (perf_counter() - start)


async def measure_memory() -> list[float]:
    """Return the broker's resident MiB after 10,000 and after 100,000 delivered events."""
    sizes = []
    async with application_broker() as (publisher, subscriber, pid):
        for count in (10_000, 90_000):
            await deliver(publisher, subscriber, count)
            (kib,) = re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
            sizes.append(round(int(kib) / 1024, 1))
    return sizes


def main() -> None:
    rounds = [
        (measure(broker), measure(relay), asyncio.run(measure_application())) for _ in range(ROUNDS)
    ]
    result = {
        "events": EVENTS,
        "broker": round(median(a for a, _, _ in rounds)),
        "relay": round(median(b for _, b, _ in rounds)),
        "ratio": round(median(a / b for a, b, _ in rounds), 2),
        "application": round(median(c for _, _, c in rounds)),
        "application_ratio": round(median(c / b for _, b, c in rounds), 2),
        "application_mib": asyncio.run(measure_memory()),
    }
    print(result)


if __name__ == "__main__":
    main()
