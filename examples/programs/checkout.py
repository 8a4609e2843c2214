"""The client of shop.py retries with an idempotency key. Is it charged only once?

Version 1 of the service notes the key too late. `--set version=2` checks the fix.
It needs: pip install fastapi uvicorn httpx
"""

import shop
import uvicorn

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0
    dormant_timers = ("uvicorn.server.Server.main_loop",)  # it wakes ten times a second

    async def main(self):
        await uvicorn.Server(uvicorn.Config(shop.app, host="0.0.0.0")).serve()


class Client(Program):
    overlaps = 0

    def __init__(self, version):
        self.version = version

    async def main(self):
        self.reply = await shop.buy(f"http://server:8000/v{self.version}/pay")


def charged_once(server):
    return len(shop.charges) <= 1


def checkout(version=1):
    nodes = {"client": Client(version), "server": Server()}
    return Network(nodes, transport="tcp", always=[charged_once])
