"""A lock server, with a deque and dispatch by getattr."""

import collections
import roamcheck as rc


class Actor(rc.Node):
    def receive(self, sender, message):
        getattr(self, "on_" + message)(sender)


class Server(Actor):
    def __init__(self):
        super().__init__()
        self.queue = collections.deque()

    def on_acquire(self, who):
        self.queue.append(who)
        if len(self.queue) == 1:
            self.send(who, "grant")

    def on_release(self, who):
        assert self.queue.popleft() == who
        if self.queue:
            self.send(self.queue[0], "grant")


class Client(Actor):
    state = "idle"

    def actions(self):
        if self.state == "idle":
            yield "acquire"

    def act(self, action):
        self.state = "waiting"
        self.send("server", action)

    def on_grant(self, _):
        self.state = "holding"
        self.set_timer("work")

    def timeout(self, name):
        self.state = "idle"
        self.send("server", "release")


def mutex(p: Client, q: Client):
    assert (p.state, q.state) != ("holding", "holding"), f"{p.name} and {q.name}"


def waits(c1):
    return c1.state == "waiting"


def enters(c1):
    return c1.state == "holding"


def model():
    return rc.Network(
        dict(server=Server(), c1=Client(), c2=Client()), always=[mutex], leads_to=[(waits, enters)]
    )
