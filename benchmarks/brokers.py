"""Measure the real broker: its throughput, and its memory and restart with a long queue.

    python benchmarks/brokers.py [--other PYTHON] [--name NAME] [--mosquitto]

`--other` is the interpreter of another release, which is measured in turn with this one.
`--name` names the subscriber. `--mosquitto` needs that server and paho-mqtt.
"""

import argparse
import asyncio
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from roamcheck.server.broker import Client

EVENTS = 50_000
PAYLOAD = "x" * 20
ROUNDS = 3


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextmanager
def running(command: list[str], port: int) -> Iterator[subprocess.Popen[bytes]]:
    """Start a server, wait until it listens, and kill it afterwards."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            while server.poll() is None:
                with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                    break
                time.sleep(0.005)
            yield server
        finally:
            server.send_signal(signal.SIGKILL)


@contextmanager
def one_broker() -> Iterator[tuple[Path, list[str], int]]:
    """Yield a new peers file, the command of its broker, and that broker's port."""
    with TemporaryDirectory() as folder:
        peers, port = Path(folder, "peers.toml"), free_port()
        peers.write_text(f'b1 = "127.0.0.1:{port}"')
        serve = [sys.executable, "-m", "roamcheck", "serve", "mft-pubsub-r", "b1"]
        yield peers, [*serve, "--peers", str(peers)], port


async def publish(peers: Path, count: int) -> None:
    async with Client(peers, "b1") as writer:
        for number in range(count):
            await writer.publish({"n": number}, PAYLOAD)


async def events_per_second(peers: Path, name: str | None) -> float:
    async with Client(peers, "b1", name=name) as reader:
        await reader.subscribe({})
        began = time.perf_counter()
        publishing = asyncio.create_task(publish(peers, EVENTS))
        for _ in range(EVENTS):
            await reader.receive()
        await publishing
        return EVENTS / (time.perf_counter() - began)


def throughput(name: str | None = None) -> float:
    with one_broker() as (peers, command, port), running(command, port):
        return asyncio.run(events_per_second(peers, name))


def throughput_of_mosquitto() -> float:
    """Return the events per second at QoS 1, with our window of 2,048 unacknowledged events."""
    from paho.mqtt import client as mqtt

    port, arrived = free_port(), threading.Semaphore(0)
    with TemporaryDirectory() as folder:
        settings = (
            f"listener {port} 127.0.0.1\nallow_anonymous true\nmax_queued_messages {EVENTS}\n"
        )
        Path(folder, "conf").write_text(f"{settings}max_inflight_messages 2048\n")
        with running(["mosquitto", "-c", f"{folder}/conf"], port):
            reader, writer = (mqtt.Client(mqtt.CallbackAPIVersion.VERSION2) for _ in range(2))
            reader.on_message = reader.on_subscribe = lambda *_: arrived.release()
            writer.max_inflight_messages_set(2048)
            for client in (reader, writer):
                client.connect("127.0.0.1", port)
                client.loop_start()
            reader.subscribe("n", qos=1)
            arrived.acquire()
            began = time.perf_counter()
            for _ in range(EVENTS):
                writer.publish("n", PAYLOAD, qos=1)
            for _ in range(EVENTS):
                arrived.acquire()
            return EVENTS / (time.perf_counter() - began)


def restart(queued: int) -> str:
    """Describe a restart after SIGKILL, up to the first of `queued` events."""

    async def leave(peers: Path) -> None:
        async with Client(peers, "b1", name="away") as reader:
            await reader.subscribe({})

    async def first_event(peers: Path) -> None:
        reader = Client(peers, "b1", name="away")
        resuming = asyncio.create_task(reader.resume())
        await reader.receive()
        resuming.cancel()

    with one_broker() as (peers, command, port):
        with running(command, port) as broker:
            asyncio.run(leave(peers))
            asyncio.run(publish(peers, queued))
            status = Path(f"/proc/{broker.pid}/status").read_text()
        megabytes = int(status.partition("VmRSS:")[2].split()[0]) / 1024
        began = time.perf_counter()
        with running(command, port):
            asyncio.run(first_event(peers))
            seconds = time.perf_counter() - began
    return f"{queued:,} queued events: {megabytes:.0f} MB, restart in {seconds:.2f} s"


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--other")
    parser.add_argument("--name")
    parser.add_argument("--mosquitto", action="store_true")
    parser.add_argument("--once", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.once:
        print(throughput(options.name))
        return
    measures = {"this release": lambda: throughput(options.name)}
    if options.other:
        command = [
            options.other,
            __file__,
            "--once",
            *(["--name", options.name] if options.name else []),
        ]
        measures["other release"] = lambda: float(subprocess.check_output(command))
    if options.mosquitto:
        measures["mosquitto"] = throughput_of_mosquitto
    rounds = [[measure() for measure in measures.values()] for _ in range(ROUNDS)]
    for name, rates in zip(measures, zip(*rounds, strict=True), strict=True):
        print(f"{name}: {median(rates):,.0f} events/s ({min(rates):,.0f} to {max(rates):,.0f})")
    for queued in (5_000, 50_000):
        print(restart(queued))


if __name__ == "__main__":
    main()
