"""A lock server, and clients that give up waiting, written with asyncio streams.

`bug="leak"`: the server keeps the lock of a client that hangs up without releasing it.
`bug="release"`: a waiter that times out releases a lock that it does not hold.
"""

import asyncio

from roamcheck import Network, Program


class Server(Program):
    def __init__(self, bug, overlaps):
        self.bug, self.overlaps = bug, overlaps

    async def main(self):
        self.lock = asyncio.Lock()
        server = await asyncio.start_server(self.serve, port=7000)
        await server.serve_forever()

    async def serve(self, reader, writer):
        holds = False
        try:
            async with asyncio.timeout(5):
                holds = await self.lock.acquire()
            writer.write(b"granted\n")
            if await reader.readline() != b"release\n" and self.bug == "leak":
                holds = False
        except TimeoutError:
            holds = self.bug == "release" and self.lock.locked()
        finally:
            if holds and self.lock.locked():
                self.lock.release()
            writer.close()


class Client(Program):
    overlaps = 0

    def __init__(self, attempts):
        self.attempts, self.inside = attempts, False

    async def main(self):
        for _ in range(self.attempts):
            reader, writer = await asyncio.open_connection("server", 7000)
            try:
                async with asyncio.timeout(1):
                    reply = await reader.readline()
                if reply == b"granted\n":
                    self.inside = True
                    await asyncio.sleep(1)
                    self.inside = False
                    return writer.write(b"release\n")
            except TimeoutError:
                pass
            finally:
                writer.close()


def exclusive(p: Client, q: Client):
    return not (p.inside and q.inside)


def unlocked(server):
    return not server.lock.locked()


def lock_service(bug="", clients=2, attempts=1, overlaps=0):
    names = [f"c{number}" for number in range(clients)]
    nodes = {"server": Server(bug, overlaps), **{name: Client(attempts) for name in names}}
    links = [(name, "server") for name in names]
    return Network(nodes, links, transport="tcp", always=[exclusive], eventually_always=[unlocked])
