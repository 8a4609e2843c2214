"""Events a second through one `phoenix` broker, beside a plain relay of the same JSON:
`python benchmarks/relay.py`.

Both are processes that get lines from a publisher and send them to a subscriber, in alternating
runs.  The relay parses each line and writes it again, on asyncio's streams, and knows no protocol.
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
from roamcheck.server.node import Node
from roamcheck.server.processes import serve

EVENTS, DIFFERENT, ROUNDS = 20_000, 5_000, 7
RESULTS = Path(__file__).parent / "results" / "relay.json"


def broker(listens: socket.socket) -> None:
    """One of phoenix, with more events than any cache remembers."""
    text = Path(__file__).with_name("relay.toml").read_text()
    events = (f'[events.e{n}]\nfrom = "p1"\nattributes = {{ t = 1 }}\n' for n in range(DIFFERENT))
    with TemporaryDirectory() as folder:
        scenario = Path(folder) / "relay.toml"
        scenario.write_text(text + "".join(events))
        system = load(scenario).on_sockets()
    setting: NodeConfig = replace(system.node_configs()["b1"], keeps_log=False)
    asyncio.run(serve(Node("b1", setting), listens))


def relay(listens: socket.socket) -> None:
    """Hands each line from a publisher to the subscriber."""
    there: dict[str, asyncio.StreamWriter] = {}

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there[json.loads(await reader.readline())["hello"]] = writer
        writer.write(b'{"welcome":"b1"}\n')
        while line := await reader.readline():
            data = json.loads(line)
            if "took" not in data:
                there["s1"].write(json.dumps(data, separators=(",", ":")).encode() + b"\n")

    async def listen() -> None:
        await (await asyncio.start_server(talk, sock=listens)).serve_forever()

    asyncio.run(listen())


def measure(what: Any) -> float:
    """Events a second."""
    listens = socket.create_server(("127.0.0.1", 0))
    process = get_context("fork").Process(target=what, args=(listens,), daemon=True)
    process.start()
    s1, p1 = (socket.create_connection(listens.getsockname()) for _ in range(2))
    heard = s1.makefile("rb")
    for client, name in ((s1, "s1"), (p1, "p1")):
        client.sendall(b'{"hello":"%s"}\n' % name.encode())
    heard.readline()
    p1.makefile("rb").readline()
    lines = b"".join(
        b'{"kind":"PUB","event":"e%d","sent_for":[]}\n' % (n % DIFFERENT) for n in range(EVENTS)
    )
    began = perf_counter()
    Thread(target=p1.sendall, args=(lines,), daemon=True).start()
    Thread(target=lambda: [None for _ in p1.makefile("rb")], daemon=True).start()
    for _ in range(EVENTS):
        assert heard.readline().startswith(b'{"kind":"PUB"')
    seconds = perf_counter() - began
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
