"""Workers poll a queue for jobs, and hold each under a lease. Is every job done after a crash?"""

import asyncio
from contextlib import suppress

from roamcheck import Network, Program

PORT = 7000
POLL_SECONDS = 1
LEASE_SECONDS = 5
TIMEOUT_SECONDS = 2


class Queue(Program):
    overlaps = 0

    def __init__(self, jobs):
        self.waiting = [f"job{n}" for n in range(jobs)]
        self.leases = {}  # by job, the timer that puts it back
        self.done = set()

    async def main(self):
        await asyncio.start_server(self.serve, port=PORT)

    async def serve(self, reader, writer):
        with suppress(ConnectionError):
            while line := await reader.readline():
                writer.write(f"{self.execute(*line.decode().split())}\n".encode())
        writer.close()

    def execute(self, command, job=None):
        if command == "TAKE" and self.waiting:
            job = self.waiting.pop(0)
            self.leases[job] = asyncio.get_running_loop().call_later(
                LEASE_SECONDS, self.expire, job
            )
            return job
        if command == "ACK" and job in self.leases:
            self.leases.pop(job).cancel()
            self.done.add(job)
        return "-"

    def expire(self, job):
        del self.leases[job]
        self.waiting.append(job)


class Worker(Program):
    overlaps = 0

    async def main(self):
        while True:
            with suppress(OSError):  # which includes a timeout
                await self.consume()
            await asyncio.sleep(POLL_SECONDS)

    async def consume(self):
        reader, writer = await asyncio.open_connection("queue", PORT)

        async def call(command):
            writer.write(f"{command}\n".encode())
            async with asyncio.timeout(TIMEOUT_SECONDS):
                if reply := await reader.readline():
                    return reply.decode().strip()
            raise ConnectionResetError

        try:
            while True:
                job = await call("TAKE")
                await asyncio.sleep(POLL_SECONDS if job == "-" else 0.1)
                if job != "-":
                    await call(f"ACK {job}")
        finally:
            writer.close()


def all_done(queue):
    return not queue.waiting and not queue.leases


def job_queue(jobs=4, workers=2):
    names = [f"worker{n}" for n in range(workers)]
    nodes = {"queue": Queue(jobs), **{name: Worker() for name in names}}
    crashes = dict.fromkeys(names, 1)
    return Network(nodes, transport="tcp", crashes=crashes, eventually_always=[all_done])
