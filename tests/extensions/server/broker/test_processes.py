"""Brokers as processes: the example, its model, and SIGKILL."""

import asyncio
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from random import Random

from support.brokers import NAMES, Brokers, in_event_loop, take, until
from support.commands import roamcheck

EXAMPLE = Path(__file__).parents[4] / "examples" / "brokers" / "migrating.py"
WORKER = """
import asyncio, sys
from roamcheck.server.broker import Client

async def main(peers, broker, path):
    async with Client(peers, broker, name="worker") as client:
        async for event in client:
            await asyncio.sleep(0.0005)
            with open(path, "a") as file:
                print(event.payload, file=file)

asyncio.run(main(*sys.argv[1:]))
"""


def test_example_delivers_each_matching_event_exactly_once(tmp_path):
    assert len(EXAMPLE.read_text().splitlines()) <= 40
    with Brokers(tmp_path, parents=""):
        command = [sys.executable, shutil.copy(EXAMPLE, tmp_path)]
        result = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert "each of the 4,990 matching events exactly once" in result.stdout, result.stderr
    assert "Traceback" not in result.stderr


def test_configuration_of_the_example_passes_check():
    result = roamcheck("check", EXAMPLE.with_suffix(".toml"))
    assert result.returncode == 0, result.stdout
    assert "acknowledged-links" in result.stdout


@in_event_loop
async def test_every_flushed_event_arrives_although_processes_are_killed(brokers, monkeypatch):
    monkeypatch.setenv("ROAMCHECK_SECRET", "s" * 16)
    serve = [sys.executable, "-m", "roamcheck", "serve", "--peers", brokers.path, "mft-pubsub-r"]
    processes = {name: subprocess.Popen([*serve, name]) for name in NAMES}
    random = Random(225)
    published = []
    done = brokers.path.with_name("done.txt")
    done.touch()
    workers = []

    def replace_worker():
        if workers:
            workers[-1].send_signal(random.choice([signal.SIGKILL, signal.SIGTERM]))
            workers[-1].wait()
        arguments = brokers.path, random.choice(NAMES), done
        workers.append(subprocess.Popen([sys.executable, "-c", WORKER, *arguments]))

    async def publish_and_roam(client, random):
        """Publish, move and stay away until the last broker has been killed."""
        while not killing.done():
            for _ in range(random.randrange(1, 40)):
                published.append(number := len(published))
                await client.publish({}, number)
            await client.flush()
            if random.random() < 0.3:
                client.disconnect()
                await asyncio.sleep(random.random() / 5)
                await client.migrate(random.choice(NAMES))
            await asyncio.sleep(random.random() / 50)

    async def kill():
        for _ in range(8):
            replace_worker()
            await asyncio.sleep(random.random())
            for victim in random.sample(NAMES, random.choice([1, 1, 2, 3])):
                processes[victim].kill()
                processes[victim].wait()
                processes[victim] = subprocess.Popen([*serve, victim])
            await watcher.wait_for_brokers()

    try:
        watcher = await brokers.client("b2")
        clients = [await brokers.client(name, {}) for name in NAMES]
        named = [await brokers.client("b3", {}, name=name) for name in ("away", "worker")]
        for client in (*clients, *named):
            await client.wait_for_brokers()
        for client in named:
            await client.close()
        killing = asyncio.create_task(kill())
        await asyncio.gather(killing, *(publish_and_roam(c, Random(c.broker)) for c in clients))
        for client in (*clients, await brokers.client("b1", name="away")):
            assert sorted(await take(client, len(published))) == published
            await client.wait_for_brokers()
            assert not client._session.inbox
        await until(lambda: {*map(int, done.read_text().split())} == {*published})
    finally:
        for worker in workers:
            worker.kill()
            worker.wait()
        for process in processes.values():
            process.terminate()
        codes = [process.wait() for process in processes.values()]
    assert codes == [0, 0, 0]
