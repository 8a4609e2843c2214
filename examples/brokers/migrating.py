"""Three broker processes, and a subscriber that migrates 20 times during 10,000 events."""

import asyncio
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from roamcheck.server.broker import Client

PEERS, BROKERS = Path(__file__).with_name("peers.toml"), ["b1", "b2", "b3"]


async def main():
    async with Client(PEERS, "b2") as sensor, Client(PEERS, "b3") as phone:
        await phone.subscribe({"topic": "heat", "value": {"ge": 30}})
        await phone.wait_for_brokers()
        for trip in range(20):
            move = asyncio.create_task(phone.migrate(BROKERS[trip % 3]))
            for n in range(500 * trip, 500 * (trip + 1)):
                await sensor.publish({"topic": "heat", "value": n % 60}, payload=n)
            await move
        expected = [n for n in range(10_000) if n % 60 >= 30]
        received = [(await phone.receive()).payload for _ in expected]
    received += [event.payload async for event in phone]  # any surplus
    assert sorted(received) == expected
    print(f"received each of the {len(expected):,} matching events exactly once")


if __name__ == "__main__":
    data = TemporaryDirectory()
    serve = [sys.executable, "-m", "roamcheck", "serve", "--data", data.name, "mft-pubsub-r"]
    processes = [subprocess.Popen([*serve, name, "--peers", PEERS]) for name in BROKERS]
    try:
        asyncio.run(main())
    finally:
        for process in processes:
            process.terminate()
            process.wait()
