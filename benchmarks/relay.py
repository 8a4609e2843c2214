"""Compare the throughput of one `phoenix` broker with that of a plain JSON relay.

    python benchmarks/relay.py [--keep]

Both forward lines from a publisher to a subscriber, in alternating runs. The relay only parses and
rewrites each line, on asyncio streams.
"""

from __future__ import annotations

import asyncio
import json
import socket
import sys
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
from roamcheck.server.processes import make_node, serve

EVENTS, DISTINCT_EVENTS, ROUNDS = 20_000, 5_000, 7
RESULTS = Path(__file__).parent / "results" / "relay.json"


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
    config: NodeConfig = replace(system.node_configs()["b1"], keeps_log=False)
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


def main() -> None:
    pairs = [(measure(broker), measure(relay)) for _ in range(ROUNDS)]
    result = {
        "events": EVENTS,
        "broker": round(median(a for a, _ in pairs)),
        "relay": round(median(b for _, b in pairs)),
        "ratio": round(median(a / b for a, b in pairs), 2),
    }
    print(result)
    if "--keep" in sys.argv:
        RESULTS.write_text(json.dumps(result, indent=2) + "\n")


if __name__ == "__main__":
    main()
