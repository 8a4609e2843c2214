"""An asyncio client retries a payment after a timeout. Is it charged only once?"""

import bank

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    async def main(self):
        await bank.main()


class Client(Program):
    overlaps = 0
    exits_with_main = True

    async def main(self):
        self.reply = await bank.pay("server")


def charged_once(server):
    return len(bank.charges) == len(set(bank.charges))


def payment(clients=1):
    nodes = {f"client{n + 1}": Client() for n in range(clients)}
    nodes["server"] = Server()
    return Network(nodes, transport="tcp", always=[charged_once])
