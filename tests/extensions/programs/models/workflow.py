"""Programs whose bugs do or do not need an overlap, for the path from `check` to `search`."""

import asyncio

from roamcheck import Network, Program


class Worker(Program):
    """A job is half done for one iteration of the loop, and only an overlap can show that."""

    def __init__(self, rounds, fault):
        self.rounds = rounds
        self.fault = fault
        self.done = 0
        self.is_halfway = self.was_seen_halfway = False

    async def main(self):
        await asyncio.start_server(self.serve, port=80)
        while self.done != self.rounds:
            await asyncio.sleep(1)
            self.is_halfway = True
            for _ in range(4):
                await asyncio.sleep(0)
            self.is_halfway = False
            self.done += self.choose([1, 2]) if self.fault == "skips" else 1
            assert self.fault != "raises" or self.done < 3
            if self.fault == "cycles":
                self.done %= 2

    async def serve(self, reader, writer):
        self.was_seen_halfway |= self.is_halfway
        writer.close()


class Client(Program):
    overlaps = 0

    async def main(self):
        _, writer = await asyncio.open_connection("worker", 80)
        writer.close()


def atomic(worker: Worker):
    return not worker.was_seen_halfway


def few(worker: Worker):
    return worker.done < 5


def finished(worker: Worker):
    return worker.done == worker.rounds


def jobs(rounds=2, fault="none", client=True):
    nodes = {"worker": Worker(rounds, fault)} | ({"client": Client()} if client else {})
    return Network(nodes, transport="tcp", always=[atomic, few], eventually_always=[finished])
