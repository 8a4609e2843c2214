"""One end of a disconnect stays unaware while the other counts the ticks of a new timer."""

import pytest

from roamcheck import LinkDown, LinkUp, Network, Node, hunt


class Server(Node):
    """Takes the lock back some ticks after it has lost the holder."""

    def __init__(self, holder, grace):
        self.holder = holder
        self.grace = grace
        self.left = None

    def link_down(self, other):
        if other == self.holder and self.left is None:
            self.left = self.grace
            self.set_timer("tick", 5)

    def timeout(self, timer):
        self.left -= 1
        if self.left:
            self.set_timer("tick", 5)
        else:
            self.holder = None


class Client(Node):
    def __init__(self, server, holds, beat):
        self.server = server
        self.holds = holds
        self.beat = beat

    def start(self):
        if self.beat:
            self.set_timer("beat", self.beat)

    def timeout(self, timer):
        self.start()

    def link_down(self, other):
        self.holds &= other != self.server


def exclusive(server: Server, client: Client):
    return not client.holds or server.holder == client.name


def lock(graph, grace=6, beat=0, fault="disconnect"):
    server = min(graph)
    holder = min(graph[server])
    nodes = {name: Client(server, name == holder, beat) for name in graph}
    nodes[server] = Server(holder, grace)
    faults = {
        "disconnect": {"disconnects": 1},
        "tcp": {"disconnects": 1, "transport": "tcp"},
        "move": {"may": [LinkDown, LinkUp], "at_most": 2},
    }
    return Network(nodes, graph, latency=0.01, always=[exclusive], **faults[fault])


@pytest.mark.parametrize(
    "params", [{}, {"beat": 1}, {"fault": "tcp"}, {"fault": "move"}, {"grace": 45}], ids=str
)
def test_a_lock_is_taken_from_a_holder_that_has_not_noticed(params):
    result = hunt(lock, nodes=2, params=params, examples=200, first=True, strategy="swarm")
    assert result["exclusive"].failed
