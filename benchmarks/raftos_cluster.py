"""Three nodes of raftos 0.2.6, for `roamcheck hunt` and, as a script, for detangle.

Both take the same number of steps, and find nothing: to shrink a failure would take the time. A
step is a datagram that arrives or a timer that fires; roamcheck counts the timers of a node that
fire together as one. simulators.py installs the libraries.
"""

import asyncio
import io
import logging
import os
import sys
from contextlib import suppress
from types import SimpleNamespace

logging.getLogger("raftos").disabled = True

import raftos  # noqa: E402
from raftos import server, state, storage, timer  # noqa: E402
from raftos.cryptors import DummyCryptor  # noqa: E402
from raftos.serializers import JSONSerializer  # noqa: E402

from roamcheck import Network, Program  # noqa: E402

RUNS, STEPS = 500, 120
# For detangle, in seconds. With short delays it would mostly send heartbeats, which use no file,
# whereas roamcheck's runs are full of elections.
LATENCY = 0.001, 10.0
ADDRESSES = {f"n{n}": f"10.0.0.{n + 1}:8000" for n in range(3)}
# If cryptography is installed, the default cryptor encrypts each datagram differently.
raftos.configure({"serializer": JSONSerializer, "cryptor": DummyCryptor, "log_path": "raft-data/"})
asyncio.futures.InvalidStateError = asyncio.InvalidStateError  # where it was until Python 3.8


def handle(node, data):
    with suppress(KeyError):  # the rejection of an old leader lacks a field
        node.state.request_handler(data)


server.Node.request_handler = handle


def has_term(raft):
    return not isinstance(raft.state, state.Leader) or raft.storage.cache["term"] > 0


class Peer(Program):
    overlaps = 0
    raft = None
    stubs = {"asyncio.Queue": lambda node, loop: asyncio.queues.Queue()}

    async def main(self):
        await raftos.register(ADDRESSES[self.name], cluster=[*ADDRESSES.values()])
        self.raft = server.Node.nodes[-1].state


def leader_has_term(peer: Peer):
    return peer.raft is None or has_term(peer.raft)


def cluster():
    return Network({name: Peer() for name in ADDRESSES}, always=[leader_has_term])


def run_detangle():
    """Print the number of steps. detangle has no disk, so its files get a stand-in."""
    import detangle

    files = {}
    steps = 0

    class File(io.BytesIO):
        def __init__(self, path, mode):
            super().__init__(b"" if "w" in mode else files.get(path, b""))
            self.path = path
            self.seek(0, io.SEEK_END if "a" in mode else io.SEEK_SET)

        def close(self):
            if not self.closed:
                files[self.path] = self.getvalue()
            super().close()

    def counted(function):
        def step(*arguments):
            nonlocal steps
            function(*arguments)
            steps += 1
            assert all(has_term(node.state) for node in server.Node.nodes)

        return step

    async def run():
        files.clear()
        server.Node.nodes.clear()
        end = steps + STEPS
        for address in ADDRESSES.values():
            start = raftos.register(address, cluster=[*ADDRESSES.values()])
            await detangle.spawn(start, host=address.partition(":")[0])
        while steps < end:
            await asyncio.sleep(1)
        raftos.stop()

    storage.open = File
    os.makedirs = lambda *_, **__: None
    server.asyncio = SimpleNamespace(**vars(asyncio) | {"Queue": lambda loop: asyncio.Queue()})
    server.Node.request_handler = counted(handle)
    timer.Timer._run = counted(timer.Timer._run)
    detangle.explore(run, runs=RUNS, seed=0, database=False, net={"latency": LATENCY})
    sys.stdout.write(f"{steps}\n")


if __name__ == "__main__":
    run_detangle()
