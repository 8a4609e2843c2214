"""aiolimiter admits one of three callers a second. One can time out; the others must finish."""

import asyncio
from contextlib import suppress

from aiolimiter import AsyncLimiter

from roamcheck import Network, Program


class Client(Program):
    done = False
    admitted = None

    async def enter(self, limiter, seconds):
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds), limiter:
                now = asyncio.get_running_loop().time()
                assert self.admitted is None or now - self.admitted >= 1
                self.admitted = now

    async def main(self):
        limiter = AsyncLimiter(1, 1)
        timeouts = [None, self.choose([0.5, 1, 1.5]), None]
        await asyncio.gather(*[self.enter(limiter, seconds) for seconds in timeouts])
        self.done = True


def finishes(client):
    return client.done


def aiolimiter_cancel():
    return Network({"client": Client()}, transport="tcp", eventually_always=[finishes])
