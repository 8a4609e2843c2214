"""A confirmable request is repeated with a doubling timeout, as in CoAP.

The server remembers each request for a while, to run it only once. The bug forgets it before the
last repetition can arrive.
"""

from __future__ import annotations

from roamcheck import ALL, Inject, Network, Node

REPEATS = 4


class Client(Node):
    def __init__(self) -> None:
        self.tries: dict[str, int] = {}

    def transmit(self, request: str) -> None:
        self.send("server", request)
        wait = 2 * 2 ** self.tries[request]
        self.set_timer(request, (wait, 1.5 * wait))

    def receive(self, sender: str | None, request: str) -> None:
        if sender is None:
            self.tries[request] = 0
            self.transmit(request)
        elif self.tries.pop(request, None) is not None:
            self.cancel_timer(request)

    def timeout(self, request: str) -> None:
        if self.tries[request] == REPEATS:
            del self.tries[request]
        else:
            self.tries[request] += 1
            self.transmit(request)


class Server(Node):
    def __init__(self, memory: float) -> None:
        self.memory = memory
        self.known: set[str] = set()
        self.done: set[str] = set()
        self.ran_twice = False

    def receive(self, client: str, request: str) -> None:
        if request not in self.known:
            self.ran_twice |= request in self.done
            self.known.add(request)
            self.done.add(request)
            self.set_timer(request, self.memory)
        self.send(client, request)

    def timeout(self, request: str) -> None:
        self.known.remove(request)


def at_most_once(server: Server) -> bool:
    return not server.ran_twice


def coap(fixed: bool = True, latency: float = 0.05) -> Network:
    nodes = {"client": Client(), "server": Server(45 + 2 * latency if fixed else 45)}
    moves = [[Inject("client", "first"), Inject("client", "second")]]
    return Network(nodes, moves=moves, losses=ALL, latency=latency, always=[at_most_once])
