"""For each unstated assumption, a model whose bug it hides. `fixed` gives the correct twin.

`stated` gives the assumption's keyword the value that rules the fault out.
"""

import asyncio
import time

from roamcheck import Crash, Inject, LinkDown, LinkUp, Network, Node, Program, Restart


class Payer(Node):
    def start(self):
        self.send("bank", "pay")
        self.set_timer("bank")

    def timeout(self, name):
        self.send("bank", "pay")

    def receive(self, sender, message):
        self.cancel_timer("bank")


class Bank(Node):
    def __init__(self, fixed):
        self.fixed, self.charges = fixed, 0

    def receive(self, sender, message):
        if not (self.fixed and self.charges):
            self.charges += 1
        self.send(sender, "done")


def once(bank):
    return bank.charges <= 1


def early_timeouts(fixed=False, stated=False):
    more = {"early_timeouts": 0} if stated else {}
    return Network({"payer": Payer(), "bank": Bank(fixed)}, always=[once], **more)


class Sessions(Node):
    def __init__(self, fixed, count):
        self.fixed, self.count = fixed, count

    def link_up(self, peer):
        self.count = self.count + 1 if self.fixed else 1

    def link_down(self, peer):
        self.count = self.count - 1 if self.fixed else 0


def known(server):
    return server.count > 0


def transport(fixed=False, stated=False, losses=0):
    more = {"transport": "link"} if stated else {}
    moves = [[LinkDown("phone", "server"), LinkUp("phone", "server")]]
    nodes = {"server": Sessions(fixed, 1), "phone": Node()}
    return Network(nodes, moves=moves, eventually_always=[known], losses=losses, **more)


class Dialler(Node):
    def receive(self, sender, message):
        self.open("server")


class Pool(Node):
    def __init__(self, fixed):
        self.fixed, self.sessions = fixed, []

    def link_up(self, peer):
        if not (self.fixed and peer in self.sessions):
            self.sessions.append(peer)


def one_session(server):
    return len(server.sessions) <= 1


def connections(fixed=False, stated=False):
    more = {"connections": 1} if stated else {}
    nodes = {"client": Dialler(), "server": Pool(fixed)}
    moves = [Inject("client", 1), Inject("client", 2)]
    return Network(nodes, [], moves, transport="tcp", always=[one_session], **more)


class Voter(Node):
    durable = ("voted",)

    def __init__(self, fixed):
        self.fixed, self.voted = fixed, None

    def receive(self, sender, message):
        if self.voted is None:
            if self.fixed:
                self.voted = sender
            self.send(sender, "yes")
            self.voted = sender


class Candidate(Node):
    won = False

    def start(self):
        self.send("voter", "vote")

    def receive(self, sender, message):
        self.won = True


def one_winner(a, b):
    return not (a.won and b.won)


def atomic_handlers(fixed=False, stated=False):
    more = {"atomic_handlers": True} if stated else {}
    nodes = {"voter": Voter(fixed), "a": Candidate(), "b": Candidate()}
    return Network(nodes, crashes={"voter": 1}, always=[one_winner], **more)


class Caller(Node):
    def start(self):
        self.open("server")

    def opened(self, peer, instead_of):
        self.send("directory", "online")


class Directory(Node):
    def receive(self, sender, message):
        self.send("server", sender)


class Switch(Node):
    def __init__(self, fixed):
        self.fixed, self.peers, self.lost = fixed, set(), False

    def link_up(self, peer):
        self.peers.add(peer)

    def receive(self, sender, callee):
        self.lost = callee not in self.peers and not self.fixed


def no_lost_call(server):
    return not server.lost


def late_accepts(fixed=False, stated=False):
    more = {"late_accepts": False} if stated else {}
    nodes = {"caller": Caller(), "directory": Directory(), "server": Switch(fixed)}
    links = [("caller", "directory"), ("directory", "server")]
    return Network(nodes, links, transport="tcp", always=[no_lost_call], **more)


class Collector(Program):
    """Returns from `main` and keeps serving, which a second search must leave as it is."""

    got = False

    async def main(self):
        await asyncio.start_server(self.serve, "0.0.0.0", 80)

    async def serve(self, reader, writer):
        self.got = await reader.readline() == b"report\n"
        writer.close()


class Reporter(Program):
    def __init__(self, fixed, stated):
        self.fixed = fixed
        self.exits_with_main = False if stated else None

    async def main(self):
        self.report = asyncio.create_task(self.send_report())
        self.idle = asyncio.create_task(self.wait_for_ever())
        if self.fixed:
            await self.report

    async def wait_for_ever(self):
        await asyncio.Event().wait()

    async def send_report(self):
        _, writer = await asyncio.open_connection("collector", 80)
        writer.write(b"report\n")
        writer.close()
        await writer.wait_closed()


def reported(collector):
    return collector.got


def exits_with_main(fixed=False, stated=False):
    nodes = {"collector": Collector(), "reporter": Reporter(fixed, stated)}
    return Network(nodes, transport="tcp", eventually_always=[reported])


class Holder(Program):
    """Works for 2 s after a request, which a request late in its 10 s lease does not leave."""

    overlaps = 0

    def __init__(self, fixed, stated):
        self.fixed, self.expired, self.overran = fixed, False, False
        self.tick = 5 if stated else None

    async def main(self):
        asyncio.get_running_loop().call_later(10, setattr, self, "expired", True)
        await asyncio.start_server(self.serve, "0.0.0.0", 80)

    async def serve(self, reader, writer):
        if not self.expired:
            await asyncio.sleep(2)
            self.overran = self.expired and not self.fixed
        writer.close()


class Asker(Program):
    overlaps = 0

    async def main(self):
        _, writer = await asyncio.open_connection("holder", 80)
        writer.close()


def within_lease(holder):
    return not holder.overran


def tick(fixed=False, stated=False):
    nodes = {"holder": Holder(fixed, stated), "asker": Asker()}
    return Network(nodes, transport="tcp", always=[within_lease])


class Cache(Holder):
    """Is wrong only between two ages, which it counts in milliseconds."""

    async def main(self):
        self.stored = time.monotonic()
        await asyncio.start_server(self.serve, "0.0.0.0", 80)

    async def serve(self, reader, writer):
        age = (time.monotonic() - self.stored) * 1000
        self.overran = 2_000 < age < 3_000 and not self.fixed
        writer.close()


def window(fixed=False):
    nodes = {"holder": Cache(fixed, False), "asker": Asker()}
    return Network(nodes, transport="tcp", always=[within_lease])


class Shop(Program):
    durable = ("orders",)

    def __init__(self, fixed):
        self.fixed, self.orders = fixed, 0

    async def main(self):
        await asyncio.start_server(self.serve, "0.0.0.0", 80)

    async def serve(self, reader, writer):
        if self.fixed:
            self.orders = 1
        writer.write(b"saved\n")
        self.orders = 1
        writer.close()


class Buyer(Program):
    confirmed = False

    async def main(self):
        try:
            reader, writer = await asyncio.open_connection("shop", 80)
            self.confirmed = await reader.readline() == b"saved\n"
            writer.close()
        except OSError:
            pass


def kept(buyer, shop):
    return shop.orders > 0 or not buyer.confirmed


def order(fixed=False, stated=False, by_move=False):
    more = {"atomic_handlers": True} if stated else {}
    more |= {"moves": [[Crash("shop"), Restart("shop")]]} if by_move else {"crashes": {"shop": 1}}
    return Network({"shop": Shop(fixed), "buyer": Buyer()}, transport="tcp", always=[kept], **more)


class Neighbour(Node):
    """Pays each neighbour with a greater name, and retries on a timeout."""

    def __init__(self, peers, fixed):
        self.fixed, self.peers, self.paid = fixed, [*peers], []

    def start(self):
        for peer in self.peers:
            if peer > self.name:
                self.send(peer, "pay")
                self.set_timer(peer)

    def timeout(self, peer):
        self.send(peer, "pay")

    def receive(self, sender, message):
        if message == "done":
            self.cancel_timer(sender)
            return
        if not (self.fixed and sender in self.paid):
            self.paid.append(sender)
        self.send(sender, "done")


def paid_once(node: Neighbour):
    return len(node.paid) == len(set(node.paid))


def payments(graph, fixed=False):
    nodes = {name: Neighbour(peers, fixed) for name, peers in graph.items()}
    return Network(nodes, graph, always=[paid_once])


def counts_links(node: Sessions, net):
    return (node.count > 0) == any(node.name == name for name, _ in net.links)


def sessions(graph, fixed=False):
    server, *phones = graph
    nodes = {server: Sessions(fixed, len(graph[server])), **{name: Node() for name in phones}}
    moves = [[LinkDown(name, server), LinkUp(name, server)] for name in graph[server]]
    return Network(nodes, graph, moves, when_quiescent=[counts_links])
