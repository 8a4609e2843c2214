"""The client of bank.py repeats an order after a timeout. Is it charged only once?"""

from bank import Bank, pay

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0  # this bug needs none; see the guide

    def __init__(self):
        self.bank = Bank()

    async def main(self):
        await self.bank.serve()


class Client(Program):
    overlaps = 0  # this bug needs none; see the guide

    async def main(self):
        self.reply = await pay("server", b"order 1\n")


def charged_once(server):
    return len(server.bank.charges) <= 1


def payment():
    nodes = {"client": Client(), "server": Server()}
    return Network(nodes, transport="tcp", always=[charged_once])
